# shellcheck shell=bash disable=SC2153
# Part of bench/bench: a switchover and a lost host while pgbench runs at a steady rate.
# The systems are those of patroni.sh. Both systems bring the old primary back by themselves.

readonly LOAD_SCALE=10 LOAD_RATE=500 LOAD_CLIENTS=8 LOAD_SECONDS=3 MAX_LOAD_ROUNDS=5
readonly LOAD_SETTINGS=(shared_buffers=256MB max_wal_size=4GB wal_keep_size=1GB fsync=on ssl=off wal_log_hints=on archive_mode=on archive_command=/bin/true)
# The tolerant timing in relation to the fast one.
readonly MAX_SWITCHOVER_RATIO=1.2 MAX_LOST_HOST_RATIO=1.1
readonly SILENCES=(0.3 1 5 9)

# The names differ from those in patroni.sh, because both parts collect their figures in the same directory.
readonly LOAD_CONTENDERS='
primgr-tolerant   primgr, tolerant timing
primgr-fast       primgr, fast timing
patroni-shipped   Patroni as it ships
patroni-shortest  Patroni at its shortest'

# ---- pgbench ------------------------------------------------------------------------------------

readonly PGBENCH_LOGIN="$CLIENT_LOGIN port=$WRITE_PORT connect_timeout=2"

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

# pgbench_forever DIRECTORY COMMAND…: pgbench ends when it loses its server. Each run logs its acknowledged commits, under a
# number that no earlier log has.
pgbench_forever() {
  local run
  trap 'kill $! 2>/dev/null; exit' TERM
  while :; do
    run=$(find "$1" | wc -l)
    "${@:2}" -D run="$run" -D number=0 --log --log-prefix="$1/$run" &
    wait $!
    sleep 0.2
  done
}

fill_database() {
  rm -rf "$TMP/acknowledged.d"
  mkdir "$TMP/acknowledged.d"
  lab exec "$(postgres_bin)/pgbench" -q -i -I dtGvp -s "$LOAD_SCALE" "$FIRST_PRIMARY" 2>"$TMP/write.log" ||
    fail "pgbench cannot fill the database: $(tail -n 1 "$TMP/write.log")"
}

# start_pgbench OPTION…: until `stop pgbench`.
start_pgbench() {
  pgbench_script >"$TMP/transaction.sql"
  start pgbench lab exec -- bash -c "$(declare -f pgbench_forever); pgbench_forever \"\$@\"" - "$TMP/acknowledged.d" \
    "$(postgres_bin)/pgbench" -n -s "$LOAD_SCALE" -T 86400 -f "$TMP/transaction.sql" "$@" "$PGBENCH_LOGIN"
}

# As count_lost_commits, for pgbench. It must have ended, and may not have logged its last commits.
count_lost_transactions() {
  awk 'FNR == 1 { run = FILENAME; gsub(/.*\/|\..*/, "", run) } NF > 5 { print run "-" $1 "-" ++number[run, $1] }' \
    "$TMP"/acknowledged.d/* | sort >"$TMP/acknowledged"
  echo "$(sql_on "$(current_primary)" 'SELECT filler::text FROM pgbench_history' | sort | comm -23 "$TMP/acknowledged" - | wc -l) $(wc -l <"$TMP/acknowledged")"
}

count_all_lost() { { count_lost_commits; count_lost_transactions; } | awk '{ lost += $1; all += $2 } END { print lost, all }'; }

# stop_load: prints how many acknowledged commits were lost, and how many there were.
stop_load() {
  stop pgbench
  count_all_lost
  stop writer
}

# ---- the systems --------------------------------------------------------------------------------

# with_load_settings FUNCTION [ARGUMENT]…: that function makes hosts with primgr, and takes further arguments of `lab up`.
with_load_settings() {
  local up=() setting
  for setting in "${LOAD_SETTINGS[@]}"; do up+=(--postgres-set "${setting%=*} = '${setting#*=}'"); done
  "$@" "${up[@]}"
  fill_database
}

# loaded_primgr_hosts OUTAGE [UP-ARGUMENT]…
loaded_primgr_hosts() { with_load_settings primgr_hosts "$@"; }

# loaded_patroni_hosts SETTINGS
loaded_patroni_hosts() {
  patroni_hosts "$1" "$(printf '%s\n' "${LOAD_SETTINGS[@]}" | sed 's/=\(.*\)/: "\1"/' | paste -s -d ,)"
  fill_database
}

contender_hosts() {
  case $1 in
    primgr-readme) LAB_TIMING=tolerant with_load_settings health_check_hosts ;;
    primgr-*) LAB_TIMING=${1#*-} loaded_primgr_hosts '15s --auto-rejoin' ;;
    patroni-shipped) loaded_patroni_hosts "$PATRONI_DEFAULTS" ;;
    patroni-shortest) loaded_patroni_hosts "$PATRONI_SHORTEST" ;;
  esac
}

# settle_contender NAME
settle_contender() {
  wait_for 180 'both standbys stream' both_standbys_stream
  wait_for 60 'the standbys have caught up' have_replayed_all
  case $1 in
    primgr-*) wait_for 60 'the cluster is healthy' is_ready ;;
    patroni-*) patroni_settle ;;
  esac
  wait_for 60 'HAProxy uses only the primary' routes_to_one_server
}

# ---- the events ---------------------------------------------------------------------------------

# longest_survived_silence NAME: interrupts the primary's link for longer and longer, until that closes a session.
longest_survived_silence() {
  local seconds survived="less than ${SILENCES[0]}"
  settle_contender "$1"
  for seconds in "${SILENCES[@]}"; do
    wait_for 60 'both standbys stream' both_standbys_stream
    wait_for 60 'HAProxy uses only the primary' routes_to_one_server
    open_sessions "$WRITE_PORT"
    silence link "$(current_primary)" "$seconds"
    sleep 2  # a check or a demotion may still be under way
    wait_for 90 'commits after the silence' has_commits_since "$EPOCHREALTIME" ''
    if [[ $(count_closed_sessions) != '0 of '* ]]; then
      echo "$survived"
      return
    fi
    survived=$seconds
  done
  echo "$survived or more"
}

transactions_so_far() { sql_on "$(current_primary)" 'SELECT count(*) FROM pgbench_history'; }

# run_load NAME PAUSE: waits for a healthy cluster, lets the load run, and adds its rate to $TMP/NAME.rate.
run_load() {
  local before began
  stop pgbench  # it would only slow down the rejoin after the previous event
  settle_contender "$1"
  # So that a recovery has as much to do in both systems.
  sql_on "$(current_primary)" CHECKPOINT
  start_pgbench -c "$LOAD_CLIENTS" -R "$LOAD_RATE"
  before=$(transactions_so_far) began=$EPOCHREALTIME
  sleep "$2"
  quotient "$(transactions_so_far) - $before" "$(seconds_since "$began")" >>"$TMP/$1.rate"
}

# note_estimate NAME EVENT FIELD: adds that estimate of primgr to $TMP/NAME.EVENT-estimate.
note_estimate() {
  [[ $1 != primgr-* ]] || cluster_json "$(current_primary)" ".sites[0].failover.$3" >>"$TMP/$1.$2-estimate"
}

contender_units() { if [[ $1 == primgr-* ]]; then echo "$(primgr_units) primgr-rejoin.timer"; else patroni_units; fi; }

# load_round NAME PAUSE: adds a line to each of $TMP/NAME.EVENT, and sets lost_host to the host that it leaves down.
load_round() {
  local name=$1 system=${1%-*} old began

  run_load "$name" "$2"
  old=$(current_primary) began=$EPOCHREALTIME
  "${system}_switchover" "$old"
  wait_for 60 'commits after the switchover' has_commits_since "$began" "$old"
  longest_gap "$began" >>"$TMP/$name.switchover"

  run_load "$name" "$2"
  note_estimate "$name" lost lostHostSeconds
  old=$(current_primary) began=$EPOCHREALTIME
  lose_host "$old" "$(contender_units "$name")"
  wait_for 90 'commits after the loss of the host' has_commits_since "$began" "$old"
  longest_gap "$began" >>"$TMP/$name.lost"

  lost_host=$old
  echo "  $name, at $SECONDS s: switchover, lost host: $(tail -qn 1 "$TMP/$name".{switchover,lost} | xargs)"
}

# pause_in_round NAME ROUND ROUNDS: the rounds are to meet every phase of the loop that watches the primary.
pause_in_round() {
  local period=1
  [[ $1 != patroni-shipped ]] || period=10
  awk "BEGIN { print $LOAD_SECONDS + $period * $2 / $3 }"
}

# measure_under_load NAME ROUNDS
measure_under_load() {
  local round lost_host
  contender_hosts "$1"
  start_writer 0.05
  longest_survived_silence "$1" >"$TMP/$1.silence"
  echo "  $1, at $SECONDS s: silence: $(<"$TMP/$1.silence")"
  for ((round = 0; round < $2; round++)); do
    if ((round > 0)); then
      lab heal "$lost_host"
      on "$lost_host" root "systemctl start --no-block $(contender_units "$1")"
    fi
    load_round "$1" "$(pause_in_round "$1" "$round" "$2")"
  done
  stop_load | sed 's/ / of /' >"$TMP/$1.commits"
}

# ---- the results --------------------------------------------------------------------------------

# estimate_error EVENT: the greatest error of an estimate, as a share of its tolerance: a third of the measured time and one second.
estimate_error() {
  local name
  for name in primgr-tolerant primgr-fast; do
    paste "$TMP/$name.$1" "$TMP/$name.$1-estimate"
  done | awk 'NF == 2 { error = ($1 > $2 ? $1 - $2 : $2 - $1) / ($1 / 3 + 1); if (error > most) most = error } END { print most + 0 }'
}

# A contender that has failed keeps the rounds that it has completed.
load_results() {
  local name label commits
  table 'write downtime in s: median (longest)' switchover 'lost host' 'silence survived, s' 'commits lost' 'transactions/s'
  while read -r name label; do
    [[ -s $TMP/$name.lost ]] || continue
    commits=unknown
    [[ ! -s $TMP/$name.commits ]] || commits=$(<"$TMP/$name.commits")
    line "$label" "$(median_and_longest "$name.switchover")" "$(median_and_longest "$name.lost")" \
      "$(<"$TMP/$name.silence")" "$commits" "$(fixed 0 "$(column "$name.rate" 1)")"
  done <<<"${LOAD_CONTENDERS#?}"

  [[ -s $TMP/primgr-tolerant.lost && -s $TMP/primgr-fast.lost ]] || return 0
  table primgr measured target ''
  target 'tolerant / fast: switchover' "$(ratio_of primgr-{tolerant,fast}.switchover)" '<=' "$MAX_SWITCHOVER_RATIO" ''
  target 'tolerant / fast: lost host' "$(ratio_of primgr-{tolerant,fast}.lost)" '<=' "$MAX_LOST_HOST_RATIO" ''
  target 'error of the estimate / its tolerance' "$(estimate_error lost)" '<=' 1 ''
}

# measure_contenders PART FUNCTION [CONDITIONS]: calls FUNCTION NAME ROUNDS for each, and begins the part's results.
measure_contenders() {
  local name label ticks contenders=${4:-$LOAD_CONTENDERS} rounds=$((ROUNDS < MAX_LOAD_ROUNDS ? ROUNDS : MAX_LOAD_ROUNDS))
  ((EUID == 0)) || fail "$1: the hosts need namespaces: run it as root"
  need_patroni
  rm -f "$TMP"/*.rate
  read -r -a ticks < <(processor_ticks)
  while read -r name label; do
    # shellcheck disable=SC2034  # tells end_cluster of the hosts that the subshell makes
    is_up=$name
    attempt "$label" "$2" "$name" "$rounds" </dev/null
    end_cluster </dev/null
  done <<<"${contenders#?}"

  section "$1" "Other software: Patroni $(patroni_version), etcd $(version_of etcd-server), repmgr $(version_of repmgr-common), HAProxy $(version_of haproxy), PostgreSQL $(server_version). Each configuration has $rounds rounds. The processors were $(busy_percent "${ticks[@]}") % busy.${3:-}" both
}

part_load() {
  measure_contenders load measure_under_load
  load_results
  report_attempts
}
