#!/bin/bash
# timing.sh health-check|managed: changes a running cluster to the tolerant timing as doc/loadbalancer.md says, interrupts its network
# under open sessions, and changes it back. Nodes are upgraded in the middle of both changes.
# play: health-check
# play: managed
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/sections.sh
. tests/manual/library/sections.sh
# shellcheck source=tests/manual/library/sessions.sh
. tests/manual/library/sessions.sh

readonly page=doc/loadbalancer.md

count_timeouts() { on lb root "journalctl -u haproxy | grep -c 'postgres_write/$primary is DOWN, reason: Layer7 timeout' || true"; }

# restart_by NODE COMMAND: the command restarts primgr there, which must fail no write. The exception is that of doc/operations.md: on a
# busy machine, the primary's daemon can be silent for longer than the fast checks bear.
restart_by() {
  local timeouts
  timeouts=$(count_timeouts)
  follow <<<"root@$1# $2"
  await 'all nodes vote again' says "$primary" 'primgr --status' '| 3 of 3 |'
  await_commits
  if (($(count_timeouts) > timeouts)); then
    step "  the checks of $primary have timed out, so failed writes are excused"
    await_reconnection
  fi
  expect_no_errors
}

# edit_nodes COMMAND NODE…: after that edit, the restart of "Change the timing".
edit_nodes() {
  local node
  recipe $page 'Change the timing'
  take 'systemctl restart'
  for node in "${@:2}"; do
    must "$node" root "$1"
    restart_by "$node" "${taken#* }"
  done
}

# upgrade NODE LEASE: afterwards it runs with that vote_lease.
upgrade() {
  local command=--install
  ! is_managed || command=--setup
  must "$1" root 'cp /usr/local/bin/primgr . && echo newer >>primgr'
  restart_by "$1" "./primgr $command"
  says "$1" 'curl -s localhost:5999/node' "\"voteLeaseSeconds\":$2." || fail "after the upgrade, $1 has a vote_lease of $2 s"
}

# setting KEY…: prints the edit that sets the lines which "To the tolerant timing" quotes for these keys.
setting() {
  local key lines='' script=''
  for key; do
    lines+=$(quoted $page 'To the tolerant timing' "$key = ")$'\n'
    script+="/^$key /d;"
  done
  echo "echo >>/etc/primgr.conf && sed -i '$script' /etc/primgr.conf && echo '$lines' >>/etc/primgr.conf"
}

# removal KEY…: prints the edit that removes them. "To the fast timing" must name these keys.
removal() {
  local key script=''
  for key; do script+="/^$(quoted $page 'To the fast timing' "$key") /d;"; done
  echo "sed -i '$script' /etc/primgr.conf"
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
  local edit
  recipe $page 'To the tolerant timing'
  edit=$(setting vote_lease)
  edit_nodes "$edit" "${standbys[0]}"
  upgrade "${standbys[1]}" 4
  edit_nodes "$edit" "${standbys[1]}"
  upgrade "$primary" 14
  edit_nodes "$edit" "$primary"
  edit=$(setting check_delay switchover_delay)
  edit_nodes "$edit" "${standbys[@]}" "$primary"
  await_healthy
  expect_checks 'inter 500ms fastinter 40ms fall 11'
  renew_configuration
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
  local checks edit node
  recipe $page 'To the fast timing'
  checks=$(quoted $page 'To the fast timing' fastinter)
  edit_haproxy "s/^ *default-server port \\d+ \\Kinter .* fall \\d+/$checks/mg"
  apply_change
  await_reconnection
  edit=$(removal check_delay switchover_delay)
  edit_nodes "$edit" "${standbys[@]}" "$primary"
  edit=$(removal vote_lease)
  edit_nodes "$edit" "${standbys[0]}"
  upgrade "${standbys[0]}" 14
  edit_nodes "$edit" "${standbys[@]}"
  upgrade "${standbys[1]}" 4
  edit_nodes "$edit" "$primary"
  step 'a rolling upgrade of the fast cluster'
  for node in "${standbys[@]}" "$primary"; do upgrade "$node" 4; done
  await_healthy
  expect_checks "$checks"
  renew_configuration
  await_reconnection
}

cluster_with_past "$1"
start_client
play_to_tolerant
play_lost_timing
play_interruption
play_to_fast
fail_over_and_count
