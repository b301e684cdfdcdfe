#!/bin/bash
# loaded_failovers.sh debian|redhat fast|tolerant servers|witness managed|health-check: without --max-loss, no failover is vetoed while the
# standbys keep up: neither after a crash nor after the loss of the host, idle, under pgbench or in a bulk load. It prints the write downtime of
# each. Then the standbys fall behind: the failover is vetoed, and the printed step keeps every commit.
# play: debian fast servers managed
# play: debian tolerant witness health-check
# play: redhat fast witness managed
# play: redhat tolerant servers health-check
# play: debian tolerant servers managed
# play: debian fast witness health-check
# play: redhat tolerant witness managed
# play: redhat fast servers health-check
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/../manual/player.sh"

readonly through_haproxy='-h lb -p 5000 -U app postgres'

start_load() {
  local bulk="SET statement_timeout = '1min'; TRUNCATE bulk; INSERT INTO bulk SELECT repeat('x', 1000) FROM generate_series(1, 20000)"
  local command="pgbench -n -c 4 -T 60 $through_haproxy" start
  [[ $1 == pgbench ]] || command="for _ in {1..20}; do psql -Xq -c \"$bulk\" $through_haproxy || break; done"
  start=$(sql "$primary" 'SELECT pg_current_wal_lsn()')
  put lb /root/load <<<"$command"
  must lb root 'systemd-run --collect --unit load bash /root/load'
  await 'the load is under way' has_written "$start" "$([[ $1 == pgbench ]] && echo 1 || echo 50)"
}

# has_written POSITION MEGABYTES
has_written() { [[ $(sql "$primary" "SELECT pg_current_wal_lsn() - '$1' > $2e6") == t ]]; }

# With only the health check, repmgrd may have no log file.
vetoes_for_loss() {
  local node
  for node in "${standbys[@]}"; do
    on "$node" root 'cat /var/log/postgresql/repmgrd.log /var/log/repmgr/*.log /run/primgr-veto/*/*.json 2>/dev/null || true'
  done | grep -E '(primgr vetoes|"reason").* lacks .* of WAL'
}

# fail_over kill|poweroff idle|pgbench|bulk
fail_over() {
  local old=$primary began safe
  safe=$(count_acknowledged)
  await 'the standbys receive the WAL' has_replicated "$(sql "$primary" 'SELECT pg_current_wal_flush_lsn()')"
  [[ $2 == idle ]] || start_load "$2"
  began=${EPOCHREALTIME/./}
  lab/lab "$1" "$old"
  excuse_commits_after "$safe"
  find_primary "$old"
  step "$1, $2: $primary has a quorum after $(((${EPOCHREALTIME/./} - began) / 1000)) ms"
  on lb root 'systemctl stop load 2>/dev/null' || true
  ! said=$(vetoes_for_loss) || fail "no veto: $said"
  await_commits
  count_commits
  [[ $1 == kill ]] || lab/lab boot "$old"
  rejoin "$old"
}

fail_with_lag() {
  local old=$primary
  lab/lab throttle "$old" 100
  sql "$old" "SELECT pg_logical_emit_message(true, 'x', repeat('x', 20000000))" >/dev/null
  await '--status foresees the veto' says "$old" 'primgr --status' 'primgr would veto it'
  await_commits
  lab/lab kill "$old"
  lab/lab throttle "$old" off
  await 'repmgrd is vetoed' vetoes_for_loss
  await '--status offers the start first' says "$old" "primgr --status | grep -m 1 '^    root@'" "root@$old# primgr --repair start"
  must "$old" root 'primgr --repair start'
  await_commits
  find_primary
  [[ $primary == "$old" ]] || fail "$old is still the primary"
  count_commits
}

choose_level "$4"
[[ $3 == servers ]] || options+=(--nodes 2 --witness)
up "${options[@]}" --hosts "$1" --timing "$2" --wal-segsize 16 --postgres-set 'shared_buffers = 128MB' --postgres-set 'wal_keep_size = 512MB'
if is_managed; then
  for node in "${nodes[@]}"; do must "$node" root 'primgr --setup --outage 15s'; done
fi
find_primary
await_healthy
must lb root "pgbench -q -i $through_haproxy && psql -Xq -c 'CREATE TABLE bulk (line text)' $through_haproxy"
start_client
for fault in kill poweroff; do
  for load in idle pgbench bulk; do fail_over $fault $load; done
done
fail_with_lag
