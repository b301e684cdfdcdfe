# shellcheck shell=bash disable=SC2153
# Part of bench/bench: a switchover, a restart, a crash and a lost host while pgbench runs at a steady rate, with the data on
# a disk. The systems are those of patroni.sh. Both systems bring the old primary back by themselves.

readonly LOAD_SCALE=100 LOAD_RATE=500 LOAD_CLIENTS=8 LOAD_SECONDS=15 MAX_LOAD_ROUNDS=5
readonly LOAD_SETTINGS=(shared_buffers=2GB max_wal_size=4GB wal_keep_size=1GB fsync=on ssl=off wal_log_hints=on archive_mode=on archive_command=/bin/true)
# A limit against regressions: check_delay is about half of the downtime of a switchover or a crash, and crash recovery and
# pg_rewind set the time of a rejoin.
readonly MAX_LOAD_RATIO=1.5
readonly MAX_LOST_HOST_RATIO=0.42

# The names differ from those in patroni.sh, because both parts collect their figures in the same directory.
# shellcheck disable=SC2016  # Markdown
readonly LOAD_CONTENDERS='
primgr-usual   primgr, `--outage 15s`
primgr-async   primgr, `--outage 8s`
patroni-async  Patroni, shortest
primgr-sync    primgr, `--outage 8s --max-loss 0`
patroni-sync   Patroni, shortest, `synchronous_mode`'

# ---- pgbench ------------------------------------------------------------------------------------

readonly PGBENCH_LOGIN='host=10.99.0.254 port=5000 user=app dbname=postgres sslmode=disable connect_timeout=2'

# pgbench's own transaction, but the row in the history has a name by which it can be found.
pgbench_script() {
  cat <<'SQL'
\set number :number + 1
\set aid random(1, 100000 * :scale)
\set bid random(1, :scale)
\set tid random(1, 10 * :scale)
\set delta random(-5000, 5000)
BEGIN;
UPDATE pgbench_accounts SET abalance = abalance + :delta WHERE aid = :aid;
SELECT abalance FROM pgbench_accounts WHERE aid = :aid;
UPDATE pgbench_tellers SET tbalance = tbalance + :delta WHERE tid = :tid;
UPDATE pgbench_branches SET bbalance = bbalance + :delta WHERE bid = :bid;
INSERT INTO pgbench_history VALUES (:tid, :bid, :aid, :delta, now(), concat_ws('-', :run, :client_id, :number));
END;
SQL
}

# pgbench_forever DIRECTORY COMMAND…: pgbench ends when it loses its server. Each run logs its acknowledged commits.
pgbench_forever() {
  local run
  trap 'kill $! 2>/dev/null; exit' TERM
  for ((run = 1; ; run++)); do
    "${@:2}" -D run="$run" -D number=0 --log --log-prefix="$1/$run" &
    wait $!
    sleep 0.2
  done
}

fill_database() {
  wait_for 60 'HAProxy lets clients write' lab write 'SELECT 1' >/dev/null 2>"$TMP/write.log"
  lab exec "$(postgres_bin)/pgbench" -q -i -I dtGvp -s "$LOAD_SCALE" "$PGBENCH_LOGIN" 2>"$TMP/write.log" ||
    fail "pgbench cannot fill the database: $(tail -n 1 "$TMP/write.log")"
}

# start_load PGBENCH-OPTION…: pgbench and the writer, until stop_load.
start_load() {
  rm -rf "$TMP/acknowledged.d"
  mkdir "$TMP/acknowledged.d"
  pgbench_script >"$TMP/transaction.sql"
  start_writer 0.05
  lab write 'TRUNCATE pgbench_history' >/dev/null
  wait_for 600 'the standbys have caught up' have_replayed_all
  sql_on "$(current_primary)" CHECKPOINT
  start pgbench lab exec -- bash -c "$(declare -f pgbench_forever); pgbench_forever \"\$@\"" - "$TMP/acknowledged.d" \
    "$(postgres_bin)/pgbench" -n -s "$LOAD_SCALE" -T 86400 -f "$TMP/transaction.sql" "$@" "$PGBENCH_LOGIN"
}

# As count_lost_commits, for pgbench. It must have ended, and may not have logged its last commits.
count_lost_transactions() {
  awk 'FNR == 1 { run = FILENAME; gsub(/.*\/|\..*/, "", run) } NF > 5 { print run "-" $1 "-" ++number[run, $1] }' \
    "$TMP"/acknowledged.d/* | sort >"$TMP/acknowledged"
  echo "$(sql_on "$(current_primary)" 'SELECT filler::text FROM pgbench_history' | sort | comm -23 "$TMP/acknowledged" - | wc -l) $(wc -l <"$TMP/acknowledged")"
}

# stop_load: prints how many acknowledged commits were lost, and how many there were.
stop_load() {
  stop pgbench
  { count_lost_commits; count_lost_transactions; } | awk '{ lost += $1; all += $2 } END { print lost, all }'
  stop writer
}

# ---- the systems --------------------------------------------------------------------------------

# loaded_primgr_hosts OUTAGE
loaded_primgr_hosts() {
  local up=(--on-disk) setting
  for setting in "${LOAD_SETTINGS[@]}"; do up+=(--postgres-set "${setting%=*} = '${setting#*=}'"); done
  primgr_hosts "$1" "${up[@]}"
  fill_database
}

loaded_patroni_hosts() {
  patroni_hosts 20,1,3 "$(printf '%s\n' "${LOAD_SETTINGS[@]}" | sed 's/=\(.*\)/: "\1"/' | paste -s -d ,)" --on-disk
  fill_database
}

# ---- the events ---------------------------------------------------------------------------------

transactions_so_far() { sql_on "$(current_primary)" 'SELECT count(*) FROM pgbench_history'; }

# run_load NAME PAUSE: waits for a healthy cluster, lets the load run, and adds its rate to $TMP/NAME.rate.
run_load() {
  local before began
  wait_for 300 'both standbys stream' both_standbys_stream
  wait_for 300 'the standbys have caught up' have_replayed_all
  [[ $1 != primgr-* ]] || wait_for 120 'the cluster is healthy' is_healthy
  [[ $1 != patroni-* ]] || patroni_settle
  # So that a recovery has as much to do in both systems.
  sql_on "$(current_primary)" CHECKPOINT
  before=$(transactions_so_far) began=$EPOCHREALTIME
  sleep "$2"
  quotient "$(transactions_so_far) - $before" "$(seconds_since "$began")" >>"$TMP/$1.rate"
}

# note_estimate NAME EVENT FIELD: adds that estimate of primgr to $TMP/NAME.EVENT-estimate.
note_estimate() {
  [[ $1 != primgr-* ]] || cluster_json "$(current_primary)" ".sites[0].failover.$3" >>"$TMP/$1.$2-estimate"
}

# load_round NAME PAUSE: adds a line to each of $TMP/NAME.EVENT.
load_round() {
  local name=$1 system=${1%-*} old began units
  units=$("${system}_units")
  [[ $system != primgr ]] || units+=' primgr-rejoin.timer'

  run_load "$name" "$2"
  old=$(current_primary) began=$EPOCHREALTIME
  "${system}_switchover" "$old"
  wait_for 120 'commits after the switchover' has_commits_since "$began" "$old"
  longest_gap "$began" >>"$TMP/$name.switchover"

  if [[ $system == primgr ]]; then
    switchover_phases "$began" "$old" >>"$TMP/primgr.phases"
    run_load "$name" "$2"
    time_restart "$name" primgr_restart
  fi

  run_load "$name" "$2"
  note_estimate "$name" crash promotionSeconds
  old=$(current_primary) began=$EPOCHREALTIME
  lab kill "$old"
  wait_for 180 'commits after the crash' has_commits_since "$EPOCHREALTIME" ''
  longest_gap "$began" >>"$TMP/$name.crash"

  run_load "$name" "$2"
  note_estimate "$name" lost lostHostSeconds
  old=$(current_primary) began=$EPOCHREALTIME
  lose_host "$old" "$units"
  wait_for 180 'commits after the loss of the host' has_commits_since "$began" "$old"
  longest_gap "$began" >>"$TMP/$name.lost"

  sleep "$LOAD_SECONDS"
  lab heal "$old"
  time_until_streaming "$name.boot" on "$old" root "systemctl start --no-block $units"
  echo "  $name: switchover, crash, lost host, boot: $(tail -qn 1 "$TMP/$name".{switchover,crash,lost,boot} | xargs)"
}

# measure_under_load NAME ROUNDS: the rounds are to meet every phase of the loop that watches the primary.
measure_under_load() {
  local round
  start_load -c "$LOAD_CLIENTS" -R "$LOAD_RATE"
  for ((round = 0; round < $2; round++)); do load_round "$1" "$(awk "BEGIN { print $LOAD_SECONDS + ($round + 0.5) / $2 }")"; done
  run_load "$1" 1
  sed -i '$d' "$TMP/$1.rate"
  stop_load >"$TMP/$1.commits"
}

# The greatest error of an estimate, as a share of its tolerance: a third of the measured time and one second.
estimate_error() {
  local name event
  for name in primgr-usual primgr-async primgr-sync; do
    for event in crash lost; do paste "$TMP/$name.$event" "$TMP/$name.$event-estimate"; done
  done | awk '{ error = ($1 > $2 ? $1 - $2 : $2 - $1) / ($1 / 3 + 1); if (error > most) most = error } END { print most + 0 }'
}

load_results() {
  local name label mode
  table 'write downtime in s: median (longest)' switchover crash 'lost host' 'boot to streaming' 'commits lost' 'transactions/s'
  while read -r name label; do
    line "$label" "$(median_and_longest "$name.switchover")" "$(median_and_longest "$name.crash")" \
      "$(median_and_longest "$name.lost")" "$(median_and_longest "$name.boot")" \
      "$(sed 's/ / of /' "$TMP/$name.commits")" "$(fixed 0 "$(column "$name.rate" 1)")"
  done <<<"${LOAD_CONTENDERS#?}"

  switchover_results
  table 'primgr / Patroni, medians' measured target ''
  for mode in async:asynchronous 'sync:no loss'; do
    label=${mode#*:} mode=${mode%:*}
    target "$label: switchover" "$(ratio_of {primgr,patroni}-"$mode".switchover)" '<=' "$MAX_LOAD_RATIO" ''
    target "$label: crash" "$(ratio_of {primgr,patroni}-"$mode".crash)" '<=' "$MAX_LOAD_RATIO" ''
    target "$label: lost host" "$(ratio_of {primgr,patroni}-"$mode".lost)" '<=' "$MAX_LOST_HOST_RATIO" ''
    target "$label: boot to streaming" "$(ratio_of {primgr,patroni}-"$mode".boot)" '<=' "$MAX_LOAD_RATIO" ''
  done
  table primgr measured target ''
  target 'commits lost with --max-loss 0' "$(cut -d ' ' -f 1 "$TMP/primgr-sync.commits")" '==' 0 ''
  target 'failovers after a restart' "$(count_failovers primgr-{usual,async,sync})" '==' 0 ''
  target 'error of the estimate / its tolerance' "$(estimate_error)" '<=' 1 ''
}

part_load() {
  local ticks rounds=$((ROUNDS < MAX_LOAD_ROUNDS ? ROUNDS : MAX_LOAD_ROUNDS))
  ((EUID == 0)) || fail 'load: the hosts need namespaces: run it as root'
  "$HERE/../tools/install-packages" systemd patroni python3-etcd etcd-server jq
  read -r -a ticks < <(processor_ticks)

  loaded_primgr_hosts 15s
  primgr_setup --auto-rejoin
  measure_under_load primgr-usual "$rounds"
  primgr_setup '--outage 8s'
  measure_under_load primgr-async "$rounds"
  primgr_setup '--max-loss 0'
  measure_under_load primgr-sync "$rounds"

  loaded_patroni_hosts
  measure_under_load patroni-async "$rounds"
  patroni_make_synchronous
  measure_under_load patroni-sync "$rounds"

  section load "Other software: Patroni $(version_of patroni), etcd $(version_of etcd-server), repmgr $(version_of repmgr-common), PostgreSQL $(postgres_version). Each configuration has $rounds rounds. The processors were $(busy_percent "${ticks[@]}") % busy."
  load_results
}
