#!/bin/bash
# timing.sh health-check|managed: changes a running cluster to the tolerant timing as doc/loadbalancer.md says, interrupts its network
# under open sessions, and changes it back.
# play in CI: health-check
# play: managed
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/sessions.sh
. tests/manual/library/sessions.sh

readonly page=doc/loadbalancer.md

count_timeouts() { on lb root "journalctl -u haproxy | grep -c 'postgres_write/$primary is DOWN, reason: Layer7 timeout' || true"; }

# play_node_by_node TEXT: the next command, which must fail no write. The exception is that of doc/operations.md: on a busy machine,
# the primary's daemon can be silent for longer than the fast checks bear.
play_node_by_node() {
  local hosts node timeouts
  take "$1"
  hosts=${taken%%#*}
  hosts=${hosts#root@}
  for node in ${hosts//,/ }; do
    timeouts=$(count_timeouts)
    follow <<<"root@$node# umask 077; ${taken#* }"
    await 'all nodes vote again' says "$primary" 'primgr --status' '| 3 of 3 |'
    await_commits
    if (($(count_timeouts) > timeouts)); then
      step "  the checks of $primary have timed out, so failed writes are excused"
      await_reconnection
    fi
    expect_no_errors
  done
  await_healthy
}

# expect_checks TEXT: each daemon has a timing for which it generates these checks.
expect_checks() {
  local node
  for node in "${nodes[@]}"; do
    says lb "curl -fsS http://$node:5999/haproxy.cfg" "$1" || fail "$node generates: $1"
  done
}

# After HAProxy has closed the client's session.
await_reconnection() {
  await_commits
  await_healthy
  forget_errors
}

install_current_sections() {
  local sections
  sections=$({ block README.md 'The health check' 'listen postgres_write' && block $page 'A minimal configuration' 'listen postgres_read'; })
  # shellcheck disable=SC2016  # for perl
  SECTIONS=$sections edit_haproxy 's/^((listen|backend) postgres_\w+\n([ #].*\n)+)+/$ENV{SECTIONS}\n/m'
  change_servers
}

play_to_tolerant() {
  recipe $page 'To the tolerant timing'
  # The recipe must not set a key twice.
  must "${standbys[0]}" root "printf 'check_delay=1s\n vote_lease = 4s' >>/etc/primgr.conf"
  play_node_by_node vote_lease
  play_node_by_node check_delay
  expect_checks 'inter 500ms fastinter 40ms fall 11'
  if is_managed; then change_servers; else install_current_sections; fi
  await_reconnection
}

play_interruption() {
  local port
  step 'all nodes are silent for 4 s'
  for port in 5000 5001; do open_session $port; done
  # shellcheck disable=SC2016  # for the shell there
  lab/lab exec bash -ec 'links() { for link in v1 v2 v3; do bridge link set dev $link state $1; done; }; links 0; sleep 4; links 3'
  await_commits
  await_healthy
  for port in 5000 5001; do await_answer $port; done
}

play_to_fast() {
  local checks
  recipe $page 'To the fast timing'
  checks=$(quoted $page 'To the fast timing' fastinter)
  edit_haproxy "s/^ *default-server port \\d+ \\Kinter .* fall \\d+/$checks/mg"
  apply_change
  await_reconnection
  play_node_by_node _delay
  play_node_by_node vote_lease
  expect_checks "$checks"
}

cluster_with_past "$1"
start_client
play_to_tolerant
play_interruption
play_to_fast
fail_over_and_count
