#!/bin/bash
# multisite.sh health-check|managed: the first of two data centres is lost, and comes back.
# play in CI: health-check
# play: managed
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/nodes.sh
. tests/manual/library/nodes.sh

# Replaces the usual past, which has a single site. e2 is the first node, and e1 has taken over from it.
make_past() {
  local node settings
  find_primary
  mapfile -t settings < <(block doc/multisite.md 'Two data centres' "location = 'west'" | grep -v '^#')
  for node in w1 w2; do
    set_in_repmgr_conf "$node" "${settings[@]}"
    must "$node" postgres 'repmgr standby register --force'
    lab/lab repmgrd "$node" restart
  done
  if is_managed; then
    for node in "${nodes[@]}"; do must "$node" root 'primgr --setup --outage 15s'; done
  else
    add_service_commands
  fi
  add_tablespace
  lab/lab pgbackrest
  await_healthy
  crash_primary
  rejoin e2
}

has_received() { [[ $(sql w1 "SELECT pg_last_wal_receive_lsn() >= '$1'") == t ]]; }
is_refused() { ! lab/lab write 'SELECT 1'; }

# The failback comes so soon that repmgrd in west still waits for an election, or exits, and the witness can miss it.
# --status must print the repair of each.
is_healthy_after_failback() {
  local advice
  if ! is_managed && advice=$(advice_for 'w[12]') && [[ $advice == *' restart-repmgrd' ]]; then (follow <<<"$advice") || true; fi
  if ! is_managed && advice=$(advice_for e3) && [[ $advice == *' register e1' ]]; then (follow <<<"$advice") || true; fi
  is_healthy_or_follow_advice
}

LAB_CACHE='' cluster_with_past "$1" --site east:2 --site west:2 --witness east --names e2,e1,w1,w2,e3
instead=()
start_client

recipe doc/multisite.md 'East is lost'
# The page promotes the standby with the highest position. That is w1, if w2 is cut off first.
lab/lab partition e1 / w2
in_west=$(count_acknowledged)
await 'w1 receives the WAL' has_received "$(sql e1 "SELECT pg_logical_emit_message(true, '', '')")"
lab/lab partition e1,e2,e3 / w1,w2 --hub second
excuse_commits_after "$in_west"
play 'standby follow'
take 'primgr --status'
await 'w1 is the primary' says w1 "${taken#*# }" 'Primary: w1 (seen from w1 at '
primary=w1
await_commits

recipe doc/multisite.md 'East is back'
lab/lab heal
await 'HAProxy refuses new write connections' is_refused
play 'root@e2#'
# repmgrd on the witness may be faster.
take 'root@e3#'
said=$(on e3 root "${taken#*# }" 2>&1) || [[ $said == *'does not need this repair'* ]] || fail "e3 is registered: $said"
take 'primgr --status'
await 'east follows w1' says e1 "${taken#*# }" 'Primary: w1 (seen from e1 at '
await_commits
count_commits

step 'the failback'
must e1 postgres 'repmgr standby switchover --siblings-follow'
find_primary w1
await 'the cluster is HEALTHY' is_healthy_after_failback
fail_over_and_count
