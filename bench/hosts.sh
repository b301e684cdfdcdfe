# shellcheck shell=bash
# Part of bench/bench: what the parts share that run on the lab's hosts, with a systemd on each.
# A client writes through HAProxy all the time, and the figures come from its acknowledged commits.

readonly HOSTS=(n1 n2 n3)
# The client to which the functions below refer. A part with a second client sets this for one call.
writer=writer
# What the daemons speak. tls.sh changes it.
scheme=http

# on HOST USER COMMAND: quietly. If it fails, so does the benchmark.
on() { lab on "$@" >"$TMP/on.log" 2>&1 || fail "$1: this failed: $3: $(tail -n 3 "$TMP/on.log")"; }

# put HOST PATH: writes standard input to that file.
put() { on "$1" root "echo $(base64 -w 0) | base64 -d >$2"; }

# sql_on HOST SQL: in the database postgres, as superuser.
sql_on() { lab on "$1" postgres "psql -XAtqc ${2@Q}" 2>/dev/null; }

# succeeds_within SECONDS COMMAND…: repeats the command until it does. A long wait tries less often, because each try takes
# processor time from what it waits for.
succeeds_within() {
  local since=$SECONDS
  until "${@:2}"; do
    ((SECONDS - since < $1)) || return 1
    if ((SECONDS - since < 10)); then sleep 0.1; else sleep 0.5; fi
  done
}

# wait_for SECONDS WHAT COMMAND…
wait_for() { succeeds_within "$1" "${@:3}" || fail "waited for $1 s in vain: $2"; }

seconds_since() { awk "BEGIN { printf \"%.2f\n\", $EPOCHREALTIME - $1 }"; }

# primgr_hosts OUTAGE [UP-ARGUMENT]…: new hosts with repmgr, primgr and HAProxy, after `--setup` with that outage, if any.
primgr_hosts() {
  local host
  cluster "primgr hosts $1 $EPOCHREALTIME" --hosts debian --ssh "${@:2}"
  for host in "${HOSTS[@]}"; do [[ -z $1 ]] || on "$host" root "primgr --setup --outage ${1/,/ --max-loss }"; done
}

# health_check_hosts [UP-ARGUMENT]…: new hosts with README's installation, and with the settings for which primgr asks after repmgr's
# quickstart.
health_check_hosts() {
  local limits='connect_timeout=2 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=3000' versions
  versions=(/usr/lib/postgresql/*/bin/repmgr)
  LAB_CACHE=${LAB_CACHE:-$TMP/cache} cluster "health check hosts $EPOCHREALTIME" --hosts debian --no-setup \
    --postgres-set 'wal_keep_size = 1GB' --repmgr-set "pg_bindir = '${versions[-1]%/*}'" \
    --repmgr-set "conninfo = 'host=%n user=repmgr dbname=repmgr $limits'" "$@"
}

# The directory of PostgreSQL's programs.
# shellcheck disable=SC2154  # set by cluster
postgres_bin() { sed -n 's/^PGBIN=//p' <<<"$lab_env"; }

# write_forever PSQL PACE PORT: starts a new client every PACE seconds, whatever became of the earlier ones. For each commit, it
# prints the time, the row and the address of the server. The time is the client's, because a commit may wait for a standby.
write_forever() {
  local row
  while :; do
    row=$(exec timeout 2 "$1" -XAtq -F ' ' "host=10.99.0.254 port=$3 user=app dbname=postgres sslmode=disable" \
      -c 'INSERT INTO written VALUES (extract(epoch FROM clock_timestamp())) RETURNING at, host(inet_server_addr())' 2>/dev/null) &&
      echo "$EPOCHREALTIME $row" &
    sleep "$2"
  done
}

# start_writer PACE [PORT]: returns after its first commits. They are in $TMP/$writer.log, until `stop $writer`.
start_writer() {
  wait_for 60 'HAProxy lets clients write' lab write 'CREATE TABLE IF NOT EXISTS written (at numeric)' >/dev/null 2>"$TMP/write.log"
  start "$writer" lab exec -- bash -c "$(declare -f write_forever); write_forever $(postgres_bin)/psql $1 ${2:-5000}"
  wait_for 60 'the first commits' has_commits_since 0 ''
}

# commits_since TIME: those lines in order, beginning with the last one before TIME.
commits_since() {
  sort -n "$TMP/$writer.log" | awk -v since="$1" '$1 < since { last = $0; next } last { print last; last = "" } 1; END { if (last) print last }'
}

# longest_gap TIME: the longest time without a commit since then, in seconds.
longest_gap() { commits_since "$1" | awk 'NR > 1 && $1 - last > most { most = $1 - last } { last = $1 } END { printf "%.2f\n", most }'; }

# count_lost_commits: how many of the acknowledged ones the primary lacks, and how many there are. The writer
# must still run, because its end adds a message to its log.
count_lost_commits() {
  cut -d ' ' -f 2 "$TMP/$writer.log" | sort >"$TMP/acknowledged"
  echo "$(lab psql "$(current_primary)" -d postgres -Atc 'TABLE written' | sort | comm -23 "$TMP/acknowledged" - | wc -l) $(wc -l <"$TMP/acknowledged")"
}

# The host that acknowledged the last commit.
current_primary() { tail -n 1 "$TMP/$writer.log" | sed 's/.*\./n/'; }

# has_commits_since TIME [HOST]: whether there are 20 of them, on another host than that one.
has_commits_since() {
  awk -v since="$1" -v old="10.99.0.${2#n}" '$1 > since && $3 != old { n++ } END { exit n < 20 }' "$TMP/$writer.log"
}

# pg_basebackup streams too, under its own name.
both_standbys_stream() {
  [[ $(sql_on "$(current_primary)" "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND application_name ~ '^n.\$'") == 2 ]]
}

have_replayed_all() {
  [[ $(sql_on "$(current_primary)" "SELECT count(*) FROM pg_stat_replication WHERE pg_current_wal_lsn() - replay_lsn < 1e6") == 2 ]]
}

# time_until_streaming NAME COMMAND…: adds the time from the start of the command to the file of that name.
time_until_streaming() {
  local began=$EPOCHREALTIME
  "${@:2}" &
  wait_for 300 "$1: both standbys stream" both_standbys_stream
  seconds_since "$began" >>"$TMP/$1"
  wait $! || exit
}

next_host() { echo "n$((${1#n} % 3 + 1))"; }

# lose_host HOST UNITS: it loses its network, and those units are killed. The server comes first, or systemd would restart it.
lose_host() {
  lab cut "$1"
  lab kill "$1"
  on "$1" root "systemctl kill -s KILL ${2% *.timer}; systemctl stop $2"
}

# cgroup_of HOST: its directory in the hierarchy of cgroup v2.
cgroup_of() { echo "$(findmnt -nf -t cgroup2 -o TARGET)/$LAB-$1"; }

# silence link|host HOST SECONDS: its link passes nothing for that time. With `host`, its processes stand still too, as in a
# live migration. One real-time shell does this, because `lab cut` and `lab heal` would add their own time on a busy machine.
silence() {
  local freezer=/dev/null
  [[ $1 == link ]] || freezer=$(cgroup_of "$2")/cgroup.freeze
  lab exec chrt --rr 3 bash -ec "
    trap 'bridge link set dev v${2#n} state 3; echo 0 >$freezer' EXIT
    echo 1 >$freezer
    bridge link set dev v${2#n} state 0
    sleep $3"
}

# ask_daemon HOST PATH
ask_daemon() {
  local tls=()
  [[ $scheme == http ]] || tls=(--cacert "$TMP/ca.crt" --cert "$TMP/lb.crt" --key "$TMP/lb.key")
  lab exec curl -q -fs --max-time 10 --noproxy '*' "${tls[@]}" --resolve "$1:5999:10.99.0.${1#n}" "$scheme://$1:5999$2"
}

# cluster_json HOST FILTER: that part of /cluster there, by jq.
cluster_json() { ask_daemon "$1" /cluster | jq -r "$2"; }

is_healthy() { [[ $(cluster_json "$(current_primary)" .verdict.health) == healthy ]]; }

# A voter whose primgr has just started may abstain for one vote_lease.
has_all_votes() { [[ $(ask_daemon "$(current_primary)" /metrics | sed -n 's/^primgr_votes //p') == "${#HOSTS[@]}" ]]; }

is_ready() { has_all_votes && is_healthy; }

# BUSY_LOOPS processes that spin until they are stopped, or the benchmark is gone.
start_busy_loops() {
  local i
  for ((i = 0; i < BUSY_LOOPS; i++)); do start "busy$i" -- bash -c "while kill -0 $$; do :; done"; done
}

stop_busy_loops() {
  local i
  for ((i = 0; i < BUSY_LOOPS; i++)); do stop "busy$i"; done
}

# The ticks of all processors so far: those in which they worked, and all of them.
processor_ticks() { awk '$1 == "cpu" { for (i = 2; i <= 9; i++) all += $i; print all - $5 - $6, all }' /proc/stat; }

# busy_percent WORKED ALL: how busy the processors have been since those ticks.
busy_percent() { processor_ticks | awk -v worked="$1" -v all="$2" '{ printf "%d\n", ($1 - worked) / ($2 - all) * 100 + 0.5 }'; }

# ---- measurements that may fail -----------------------------------------------------------------

# keep_host_logs LABEL
keep_host_logs() {
  local host kept=$TOOLS/logs-${part:?}-${1//[^[:alnum:]]/-}
  mkdir -p "$kept"
  for host in "${HOSTS[@]}" lb; do
    lab on "$host" root 'primgr --status; journalctl -o short-precise; tail -n 2000 /var/log/postgresql/*.log' >"$kept/$host" 2>&1 || true
  done
  cp "$TMP"/*.log "$kept" || true
  echo "  the logs are in $kept"
}

# attempt LABEL COMMAND…: runs it in a subshell. If it fails, its cluster is removed, but the part goes on and keeps its other
# figures. It runs in the background, because bash would ignore `set -e` in a condition.
attempt() {
  "${@:2}" &
  if wait $!; then return; fi
  printf '\nMISSED: the measurement "%s" failed before its end.\n' "$1" >>"$TMP/failed-attempts"
  keep_host_logs "$1"
  end_cluster
}

# Adds the failed attempts to the part's results. A subshell cannot set `missed`, so that is done here.
# shellcheck disable=SC2034
report_attempts() {
  [[ ! -e $TMP/failed-attempts ]] || tee -a "$TMP/section.md" <"$TMP/failed-attempts"
  rm -f "$TMP/failed-attempts"
  ! grep -q MISSED "$TMP/section.md" || missed=1
}
