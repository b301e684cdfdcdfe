#!/bin/bash
# troubleshooting.sh health-check|managed: the commands of doc/runbook.md, on three nodes and a witness. It ends with the loss of all
# nodes but one.
# play: health-check
# play: managed
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"

# plays_and_says PAGE HEADING TEXT: the last command of that section prints the text.
plays_and_says() {
  recipe "$1" "$2"
  play
  [[ $said == *"$3"* ]] || fail "the command prints \"$3\": $said"
}

look_around() {
  plays_and_says doc/runbook.md 'Start here' "Primary: $primary"
  plays_and_says doc/runbook.md 'Clients cannot write' '{"state":"Primary"}'
  plays_and_says doc/runbook.md 'Replication lag' '"replayLagBytes"'
  plays_and_says doc/runbook.md 'A standby is not synchronous' '"reason"'
  plays_and_says doc/runbook.md 'primgr does not answer' 'answers for node'
}

drop_slot() {
  sql "$primary" "SELECT pg_create_physical_replication_slot('repmgr_slot_9', true)" >/dev/null
  instead[repmgr_slot_3]=repmgr_slot_9
  recipe doc/runbook.md 'The disk fills with WAL'
  play
  [[ -z $(sql "$primary" "SELECT 1 FROM pg_replication_slots WHERE slot_name = 'repmgr_slot_9'") ]] || fail 'the slot is gone'
}

# name_nodes N1 N2 N3: the nodes that the manual calls so.
name_nodes() { instead=([n1]=$1 [n2]=$2 [n3]=${3:-}); }

# rejoin_by PAGE HEADING
rejoin_by() {
  name_nodes "$old_primary" "$primary"
  recipe "$1" "$2"
  play
  await "$old_primary is a standby" answers "$old_primary" 202
  await_healthy
  find_primary
}

# The lab's hosts are Debian's, so Red Hat's command gets their data directory.
stop_loser_by_hand() {
  local data version user
  local -A text=([root]=pg_ctlcluster [postgres]='kill -QUIT')
  data=$(sql "$old_primary" 'SHOW data_directory') version=$(cut -d / -f 5 <<<"$data")
  instead=([/var/lib/pgsql/15/data]=$data [15]=$version)
  for user in root postgres; do
    must "$old_primary" "$user" "$(quoted doc/runbook.md 'Split brain' "${text[$user]}")"
    await "$old_primary has stopped" on "$old_primary" root "! systemctl is-active postgresql@$version-main && test ! -e $data/postmaster.pid"
    says "$old_primary" "/usr/lib/postgresql/$version/bin/pg_controldata $data" 'in production' ||
      fail 'the stop writes no shutdown checkpoint'
    return_old_primary
  done
}

print_next_command() { on "$primary" root 'primgr --status' | grep -m 1 "^    root@$primary# "; }
count_registered() { sql "$primary" 'SELECT count(*) FROM repmgr.nodes' repmgr; }

# The client pauses, because the page promises nothing for the commits that the last node has not received.
lose_quorum_for_good() {
  await_commits
  stop_client
  await 'the standbys receive the WAL' has_replicated "$(sql "$primary" 'SELECT pg_current_wal_flush_lsn()')"
  name_nodes "$primary" "${standbys[@]}"
  lab/lab poweroff "$primary" "${standbys[0]}" w
  nodes=("${standbys[1]}")
  recipe doc/runbook.md 'Quorum is lost for good'
  play 'standby promote'
  take 'primgr --lost'
  follow <<<"$taken w"
  find_primary "$primary"
  for _ in {1..6}; do
    [[ $(count_registered) != 1 ]] || break
    await '--status suggests a command' print_next_command
    follow <<<"$said"
  done
  [[ $(count_registered) == 1 ]] || fail 'the steps of --status unregister the lost nodes'
  start_client
  count_commits
  must "$primary" postgres 'pgbackrest --stanza=main backup'
}

cluster_with_past "$1" --nodes 3 --witness --names n1,n2,n3,w
start_client
look_around
drop_slot
fail_over_and_count
stop_loser_by_hand
rejoin_by doc/runbook.md 'After a failover'
fail_over_and_count
rejoin_by doc/repair.md 'Repairs'
lose_quorum_for_good
