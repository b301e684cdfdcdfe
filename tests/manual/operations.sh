#!/bin/bash
# operations.sh health-check|managed: routine work on a cluster, while the example `drill` measures it.
# play: health-check
# play: managed
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/nodes.sh
. tests/manual/library/nodes.sh

serves_reads() { [[ $(lab/lab http "$1" /replica) == 'HTTP/1.1 200 '* ]]; }
is_drained() { lab/lab http "$1" /replica | grep 'replacing a disk'; }
is_inactive() { [[ $(sql "$primary" "SELECT active FROM repmgr.nodes WHERE node_name = '$1'" repmgr) == f ]]; }

# What dpkg does if it upgrades PostgreSQL and repmgr in one run.
imitate_minor_upgrade() {
  lab/lab stop "$1"
  await "$1 is marked as inactive" is_inactive "$1"
  on "$1" root 'systemctl restart repmgrd' || true
  await "repmgrd has ended on $1" on "$1" root '! pgrep -x repmgrd'
  lab/lab start "$1"
  await "$1 is a standby again" answers "$1" 202
}

# is_healthy_or_repair NODE: runs the repair that --status prints for that node, if there is one.
is_healthy_or_repair() {
  local status step
  status=$(is_healthy_or_follow_advice) && return
  printf '%s\n' "$status"
  step=$(grep -m 1 "^    root@$1# primgr --repair" <<<"$status") && on "$1" root "${step#*# }"
  false
}

# The manual calls the primary n1, and its standbys n2 and n3.
name_by_role() { instead[n1]=$primary instead[n2]=${standbys[0]} instead[n3]=${standbys[1]}; }

# change_standbys VALUE: plays the next two commands, which are for n2, on each standby in turn.
change_standbys() {
  local node change restart
  take "max_connections = $1"
  change=${taken#* }
  take 'systemctl restart'
  restart=${taken#* }
  for node in "${standbys[@]}"; do
    follow <<<"postgres@$node\$ $change"
    follow <<<"root@$node# $restart"
    await "$node is a standby again" answers "$node" 202
    await_votes 3
  done
  await_healthy
}

expect_max_connections() {
  local node
  for node in "${nodes[@]}"; do
    [[ $(sql "$node" 'SHOW max_connections') == "$1" ]] || fail "$node runs with max_connections = $1"
  done
}

cluster_with_past "$1"
start_client

recipe doc/operations.md 'Test a failover'
copy_examples lb drill
take drill
on lb root "${taken#*# }" >"$LAB_DIR/drill" 2>&1 &
drill=$!
await 'the drill writes' grep -q 'Cause the failure now' "$LAB_DIR/drill"

recipe doc/operations.md 'Drain a standby'
play --drain
await 'n2 serves no reads' is_drained n2
play
await 'n2 serves reads again' serves_reads n2
expect_no_errors

recipe doc/operations.md 'Pause automatic failover'
play 'service pause'
take 'service unpause'
resume=$taken
await '--status reports the pause' says "$primary" 'primgr --status' paused
recipe doc/operations.md 'Restart PostgreSQL'
play
follow <<<"$resume"
await_healthy
await "$primary is still the primary" answers "$primary" 200

recipe doc/operations.md 'Switchover'
play
find_primary "$primary"
await_healthy
wait "$drill" || fail "the drill works: $(<"$LAB_DIR/drill")"
grep 'Lost: 0 of' "$LAB_DIR/drill" || fail "the drill loses no row: $(<"$LAB_DIR/drill")"

name_by_role
recipe doc/operations.md 'Change a setting that needs a restart'
change_standbys 200
play switchover
find_primary "$primary"
await_healthy
expect_max_connections 200
name_by_role
play unpause
await_healthy
change_standbys 100
expect_max_connections 100
await "$primary is still the primary" answers "$primary" 200

# "Minor upgrade of PostgreSQL": the steps of --status must be enough for the failover below.
for node in "${standbys[@]}"; do
  imitate_minor_upgrade "$node"
  await 'the steps of --status make the cluster HEALTHY' is_healthy_or_repair "$node"
done

fail_over_and_count
