#!/bin/bash
# backups.sh health-check|managed xid|lsn: restores a standby, and then the whole cluster to that kind of target. The backup is from n1,
# and another node was the primary at the target. The cluster has a witness, which 'Add a witness' in doc/nodes.md adds.
# play: health-check lsn
# play: managed xid
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/nodes.sh
. tests/manual/library/nodes.sh

is_promoted() { [[ $(sql n1 'SELECT pg_is_in_recovery()') == f ]]; }
has_spaced_rows() { [[ $(sql "$1" 'SELECT count(*) FROM spaced') == 1000 ]]; }

cluster_with_past "$1"
start_client
add_witness

recipe doc/backups.md 'Restore a standby'
play_at_level
await_healthy
await 'the restored standby has the tablespace' has_spaced_rows n2
expect_no_errors

before_target=$(count_acknowledged)
case $2 in
  xid) target=$(sql "$primary" 'DROP TABLE spaced; SELECT txid_current()') ;;
  lsn) target=$(sql "$primary" 'SELECT pg_current_wal_insert_lsn()') && sql "$primary" 'DROP TABLE spaced' ;;
esac
must "$primary" postgres 'pgbackrest --stanza=main check'

primary=n1
call_primary_n1
recipe doc/backups.md 'Stop the cluster'
play
excuse_commits_after "$before_target"
must n1 postgres "pgbackrest --stanza=main --delta --type=$2 --target=$target --target-exclusive --target-action=promote restore"
must n1 root "systemctl start $unit"
await 'n1 has reached its target' is_promoted

recipe doc/backups.md 'Rebuild the standbys'
play_at_level
recipe doc/backups.md 'Register a witness again'
play
find_primary
await_votes 4
await_healthy
for node in n1 n2 n3; do await "$node has the table that was dropped" has_spaced_rows "$node"; done

fail_over_and_count
