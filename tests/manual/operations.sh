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
has_interval() { [[ $(sql "$1" 'SHOW wal_retrieve_retry_interval') == 500ms ]]; }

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
for node in "${nodes[@]}"; do await "$node has the shorter interval" has_interval "$node"; done
await_healthy
await "$primary is still the primary" answers "$primary" 200

recipe doc/operations.md 'Switchover'
play
find_primary "$primary"
await_healthy
wait "$drill" || fail "the drill works: $(<"$LAB_DIR/drill")"
grep 'Lost: 0 of' "$LAB_DIR/drill" || fail "the drill loses no row: $(<"$LAB_DIR/drill")"

fail_over_and_count
