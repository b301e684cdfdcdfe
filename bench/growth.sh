# shellcheck shell=bash disable=SC2153
# Part of bench/bench: what the daemon and the commands cost on an empty cluster, and on a large one.

readonly GROWTH_SESSIONS=1000 GROWTH_DATABASES=100 GROWTH_TABLES=710 GROWTH_SECONDS=30 GROWTH_RUNS=9
readonly MAX_CPU_RATIO=2 MAX_MEMORY_RATIO=1.5 MAX_REHEARSAL_RATIO=1.5 MAX_STATUS_SCANS=0.1 MAX_PLAN_SCANS=5

# time_runs HOST COMMAND: the seconds of its fastest run, for root. Work that grows slows every run. The kernel's own work for a
# thousand processes slows only some.
time_runs() {
  lab on "$1" root "TIMEFORMAT=%R; for i in \$(seq $GROWTH_RUNS); do time $2 >/dev/null 2>&1 || exit; done" 2>"$TMP/runs" ||
    fail "$1: this failed: $2"
  percentile 0 <"$TMP/runs"
}

# measure_size NAME: writes $TMP/NAME.FIGURE. The primary is killed, and rejoins.
measure_size() {
  local old pid ticks began data
  data=/var/lib/postgresql/$(postgres_version)/main
  wait_for 120 'the cluster is healthy' is_healthy
  old=$(current_primary)
  pid=$(pgrep --ns "$(<"$(sed -n 's/^LAB_DIR=//p' <<<"${lab_env:?}")/hosts/$old.pid")" --nslist pid -ox primgr)
  ticks=$(cpu_ticks "$pid")
  sleep "$GROWTH_SECONDS"
  quotient "($(cpu_ticks "$pid") - $ticks) * 100" "$(getconf CLK_TCK) * $GROWTH_SECONDS" >"$TMP/$1.cpu"
  megabytes "$(of_process "$pid" VmRSS)" >"$TMP/$1.rss"
  megabytes "$(of_process "$pid" RssAnon)" >"$TMP/$1.memory"
  sql_on "$old" "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'" >"$TMP/$1.sessions"
  sql_on "$old" 'SELECT count(*) FROM pg_database' >"$TMP/$1.databases"
  lab on "$old" postgres "find $data -type f | wc -l" >"$TMP/$1.files"
  time_runs "$old" 'primgr --status' >"$TMP/$1.status"
  time_runs "$old" 'primgr --rehearse' >"$TMP/$1.rehearsal"

  began=$EPOCHREALTIME
  lab kill "$old"
  wait_for 180 'commits after the crash' has_commits_since "$began" "$old"
  time_runs "$old" "du -s $data" >"$TMP/$1.scan"
  time_runs "$old" "primgr --repair rejoin $(current_primary) --dry-run" >"$TMP/$1.plan"
  time_until_streaming "$1.rejoin" rejoin_by_primgr "$old"
}

has_all_sessions() {
  (($(sql_on "$(current_primary)" "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench'") == GROWTH_SESSIONS))
}

grow_cluster() {
  local primary
  primary=$(current_primary)
  sql_on "$primary" 'CREATE DATABASE pattern'
  on "$primary" postgres "seq -f 'CREATE TABLE t%g (n int);' $GROWTH_TABLES | psql -Xq1 -f - pattern &&
    seq -f 'CREATE DATABASE d%g TEMPLATE pattern STRATEGY file_copy;' $((GROWTH_DATABASES - 1)) | psql -Xq -v ON_ERROR_STOP=1"
  wait_for 300 'the standbys have caught up' have_replayed_all
  printf '%s\n' 'SELECT 1;' '\sleep 10 s' >"$TMP/idle.sql"
  # Not through HAProxy, whose configuration admits fewer.
  start sessions lab exec -- prlimit --nofile=4096 "$(postgres_bin)/pgbench" -n -c "$GROWTH_SESSIONS" -T 600 -f "$TMP/idle.sql" \
    "host=10.99.0.${primary#n} user=app dbname=postgres sslmode=disable"
  wait_for 120 'all sessions are open' has_all_sessions
}

# growth_line WHAT FIGURE DIGITS
growth_line() { line "$1" "$(fixed "$3" "$(column "usual.$2" 1)")" "$(fixed "$3" "$(column "large.$2" 1)")"; }

# added_scans FIGURE: how much longer that takes on the large cluster, in scans of its data directory.
added_scans() { quotient "$(column "large.$1" 1) - $(column "usual.$1" 1)" "$(column large.scan 1)"; }

part_growth() {
  ((EUID == 0)) || fail 'growth: the hosts need namespaces: run it as root'
  "$HERE/../tools/install-packages" systemd jq
  primgr_hosts 8s --postgres-set "max_connections = $((GROWTH_SESSIONS + 100))"
  start_writer 0.2
  measure_size usual
  grow_cluster
  measure_size large
  stop_all

  section growth "The daemon was observed for $GROWTH_SECONDS s, and the time of a command is that of the fastest of $GROWTH_RUNS runs."
  table 'on the primary' usual large
  growth_line sessions sessions 0
  growth_line databases databases 0
  growth_line files files 0
  growth_line 'daemon: RSS, MB' rss 1
  growth_line 'daemon: anonymous memory, MB' memory 1
  growth_line '--status, s' status 3
  growth_line '--rehearse, s' rehearsal 3
  growth_line 'plan of a rejoin, s' plan 3
  growth_line 'du of the data directory, s' scan 3
  growth_line 'the rejoin itself, once, s' rejoin 1
  table 'on the large cluster' measured target ''
  target 'daemon: CPU / the usual CPU' "$(ratio_of {large,usual}.cpu)" '<=' "$MAX_CPU_RATIO" ''
  target 'daemon: anonymous memory / usual' "$(ratio_of {large,usual}.memory)" '<=' "$MAX_MEMORY_RATIO" ''
  target 'added time of --status / du' "$(added_scans status)" '<=' "$MAX_STATUS_SCANS" ''
  target '--rehearse / the usual time' "$(ratio_of {large,usual}.rehearsal)" '<=' "$MAX_REHEARSAL_RATIO" ''
  target 'added time of the plan / du' "$(added_scans plan)" '<=' "$MAX_PLAN_SCANS" ''
}
