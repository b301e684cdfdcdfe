#!/bin/bash
# timing.sh health-check|managed: changes a running cluster to the tolerant timing as doc/loadbalancer.md says, interrupts its network
# under open sessions, and changes it back.
# play in CI: health-check
# play: managed
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/sections.sh
. tests/manual/library/sections.sh
# shellcheck source=tests/manual/library/sessions.sh
. tests/manual/library/sessions.sh

readonly page=doc/loadbalancer.md

count_timeouts() { on lb root "journalctl -u haproxy | grep -c 'postgres_write/$primary is DOWN, reason: Layer7 timeout' || true"; }

# edit_node_by_node COMMAND: after that edit, the restart of "Change the timing", which must fail no write. The exception is that of
# doc/operations.md: on a busy machine, the primary's daemon can be silent for longer than the fast checks bear.
edit_node_by_node() {
  local node timeouts
  recipe $page 'Change the timing'
  take 'systemctl restart'
  for node in "${standbys[@]}" "$primary"; do
    timeouts=$(count_timeouts)
    must "$node" root "$1"
    follow <<<"root@$node# ${taken#* }"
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

# set_lines KEY…: the lines that "To the tolerant timing" quotes for these keys.
set_lines() {
  local key lines='' script=''
  for key; do
    lines+=$(quoted $page 'To the tolerant timing' "$key = ")$'\n'
    script+="/^$key /d;"
  done
  edit_node_by_node "echo >>/etc/primgr.conf && sed -i '$script' /etc/primgr.conf && echo '$lines' >>/etc/primgr.conf"
}

# remove_lines KEY…: "To the fast timing" must name these keys.
remove_lines() {
  local key script=''
  for key; do script+="/^$(quoted $page 'To the fast timing' "$key") /d;"; done
  edit_node_by_node "sed -i '$script' /etc/primgr.conf"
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

play_to_tolerant() {
  recipe $page 'To the tolerant timing'
  set_lines vote_lease
  set_lines check_delay switchover_delay
  expect_checks 'inter 500ms fastinter 40ms fall 11'
  fetch_configuration
  await_reconnection
}

# The example configuration replaces the file of a standby, and with it the timing.
play_lost_timing() {
  local node=${standbys[0]}
  step "a reload on $node reads a file without the timing"
  says "$primary" 'primgr --status' 'The cluster has the tolerant timing.' || fail '--status names the timing'
  must "$node" root 'cp /etc/primgr.conf . && primgr --example-config >/etc/primgr.conf && systemctl reload primgr'
  await '--status warns' says "$primary" 'primgr --status' "The next restart of primgr on $node would change its timing"
  must "$node" root 'cp primgr.conf /etc && systemctl reload primgr'
  await_healthy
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
  remove_lines check_delay switchover_delay
  remove_lines vote_lease
  expect_checks "$checks"
  fetch_configuration
  await_reconnection
}

cluster_with_past "$1"
start_client
play_to_tolerant
play_lost_timing
play_interruption
play_to_fast
fail_over_and_count
