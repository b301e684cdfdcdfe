#!/bin/bash
# nodes.sh health-check|managed fast|tolerant: adds, reinstalls, renames, moves and removes nodes while a client writes.
# play: health-check fast
# play: managed tolerant
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/nodes.sh
. tests/manual/library/nodes.sh
# shellcheck source=tests/manual/library/sessions.sh
. tests/manual/library/sessions.sh

# Opens a session on each port, and forgets the client's earlier errors.
open_sessions() {
  local port
  for port in 5000 5001; do open_session $port; done
  forget_errors
}

expect_undisturbed() {
  local port
  for port in 5000 5001; do await_answer $port; done
  expect_no_errors
  must lb root 'systemctl stop session-5000 session-5001'
}

# after_change [COMMAND…]: the command updates HAProxy, and must disturb no client. Without it, clients may have had errors.
after_change() {
  "${@:-change_servers}"
  recipe doc/nodes.md 'After each change'
  take 'primgr --setup'
  if is_managed; then follow <<<"root@$primary$(printf ',%s' "${nodes[@]}" | sed "s/,$primary//")# ${taken#*# }"; fi
  await_healthy
  await_commits
  (($#)) || forget_errors
}

# register_again NODE: after a change of its repmgr.conf.
register_again() {
  recipe doc/nodes.md 'Rename or move a node'
  while ((${#pending[@]})); do
    take ''
    follow <<<"${taken/@$(replaced <<<n3)/@$1}"
  done
}

# Each host can get a second address, which stands for the network that it moves to, and later leaves.
other_address_of() { address_of "$1" | sed 's/[0-9]*$/2&/'; }

# change_address add|del NODE ADDRESS: gives or takes that second address, and enters ADDRESS in the node's conninfo.
change_address() {
  must "$2" root "ip addr $1 $(other_address_of "$2")/24 dev \$(ip -o -4 addr show scope global | awk '{ print \$2; exit }')"
  must "$2" root "sed -i '/^conninfo/s/host=[^ ]*/host=$3/' $conf"
}

move_standby() {
  change_address add "$1" "$(other_address_of "$1")"
  register_again "$1"
  after_change
}

LAB_TIMING=$2 cluster_with_past "$1"
start_client
open_sessions

recipe doc/nodes.md 'Add a node'
lab/lab add-host n4
prepare_host n4 4
data=$(sql "$primary" 'SHOW data_directory')
must n4 postgres "rm -r $data/*"
play 'systemctl restart'
take --install
install_on n4
nodes+=(n4)
await_votes 4
expect_timing
expect_no_errors
find_primary
after_change change_servers
expect_undisturbed

step "doc/nodes.md: 'Replace a node'"
must n4 root "systemctl stop repmgrd primgr $unit && rm -r /var/lib/primgr/* $data/* ~postgres/space/*"
recipe doc/nodes.md 'Add a node'
play 'systemctl start'
take 'standby register'
follow <<<"$taken $(quoted doc/nodes.md 'Replace a node' --force)"
play 'systemctl restart'
take --install
install_on n4
await_votes 4
await_healthy

step 'a rename'
set_in_repmgr_conf n4 "node_name = 'renamed'"
register_again n4
after_change
[[ $(sql "$primary" "SELECT count(*) FROM pg_stat_replication WHERE application_name = 'renamed'") == 1 ]] || fail 'n4 has its new name'

step "doc/nodes.md: 'A delayed standby'"
mapfile -t settings < <(block doc/nodes.md 'A delayed standby' location | grep -v '^#')
set_in_repmgr_conf n4 "${settings[@]}" "node_name = 'n4'"
register_again n4
await_votes 3
sql n4 "ALTER SYSTEM SET recovery_min_apply_delay = '1h'"
after_change
sql n4 'ALTER SYSTEM RESET recovery_min_apply_delay'
must n4 root "systemctl reload $unit"
set_in_repmgr_conf n4 "location = 'default'" 'priority = 100'
register_again n4
await_votes 4
after_change

must n4 root 'primgr --drain to be removed'
await 'n4 gets no new readers' says lb "echo 'show stat' | socat - /run/lab/haproxy.admin | grep ^postgres_read,n4," NOLB
open_sessions
recipe doc/nodes.md 'Remove a node'
play unregister
await_votes 3
expect_no_errors
play
must n4 root "! systemctl list-unit-files --state=enabled 'primgr*' | grep ^primgr && ! systemctl start $unit 2>&1"
await_commits
expect_no_errors
unset 'nodes[-1]'
find_primary
after_change change_servers
expect_undisturbed

step 'a move of the primary, by a switchover'
moved=$primary
move_standby "${standbys[0]}"
switch_over "${standbys[0]}"
call_primary_n1
move_standby "$moved"

recipe doc/nodes.md 'Move all hosts'
play 'stop repmgrd'
for node in "${nodes[@]}"; do must "$node" root '! systemctl -q is-active repmgrd'; done
change_address del "$primary" "$(address_of "$primary")"
change_address del "$moved" "$(address_of "$moved")"
must n2 root "sed -i '/^conninfo/s/host=[^ ]*/host=$(address_of n2)/' $conf"
play_at_level
after_change

fail_over_and_count
