# shellcheck shell=bash
# Part of bench/bench: what the parts share that run on the lab's hosts, with a systemd on each.
# A client writes through HAProxy all the time, and the figures come from its acknowledged commits.

readonly HOSTS=(n1 n2 n3)
# The client to which the functions below refer. A part with a second client sets this for one call.
writer=writer

# on HOST USER COMMAND: quietly. If it fails, so does the benchmark.
on() { lab on "$@" >"$TMP/on.log" 2>&1 || fail "$1: this failed: $3: $(tail -n 3 "$TMP/on.log")"; }

# sql_on HOST SQL: in the database postgres, as superuser.
sql_on() { lab on "$1" postgres "psql -XAtqc ${2@Q}" 2>/dev/null; }

# wait_for SECONDS WHAT COMMAND…: until the command succeeds. A long wait tries less often, because each try takes processor
# time from what it waits for.
wait_for() {
  local since=$SECONDS
  until "${@:3}"; do
    ((SECONDS - since < $1)) || fail "waited for $1 s in vain: $2"
    if ((SECONDS - since < 10)); then sleep 0.1; else sleep 0.5; fi
  done
}

seconds_since() { awk "BEGIN { printf \"%.2f\n\", $EPOCHREALTIME - $1 }"; }

# primgr_hosts OUTAGE [UP-ARGUMENT]…: new hosts with repmgr, primgr and HAProxy, after `--setup` with that outage, if any.
primgr_hosts() {
  local host
  cluster "primgr hosts $1 $EPOCHREALTIME" --hosts debian --ssh "${@:2}"
  for host in "${HOSTS[@]}"; do [[ -z $1 ]] || on "$host" root "primgr --setup --outage ${1/,/ --max-loss }"; done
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

# lose_host HOST UNITS: it loses its network, and those units are killed.
lose_host() {
  lab cut "$1"
  on "$1" root "systemctl kill -s KILL ${2% *.timer}; systemctl stop $2"
  lab kill "$1"
}

# cluster_json HOST FILTER: that part of /cluster there, by jq.
cluster_json() { lab exec curl -q -fs --max-time 10 "http://10.99.0.${1#n}:5999/cluster" | jq -r "$2"; }

is_healthy() { [[ $(cluster_json "$(current_primary)" .verdict.health) == healthy ]]; }

# start_busy_loops SECONDS: BUSY_LOOPS processes that spin, until stop_all or a while after that time.
start_busy_loops() {
  local i
  for ((i = 0; i < BUSY_LOOPS; i++)); do start "busy$i" -- timeout "$(($1 + 120))" bash -c 'while :; do :; done'; done
}

# The ticks of all processors so far: those in which they worked, and all of them.
processor_ticks() { awk '$1 == "cpu" { for (i = 2; i <= 9; i++) all += $i; print all - $5 - $6, all }' /proc/stat; }

# busy_percent WORKED ALL: how busy the processors have been since those ticks.
busy_percent() { processor_ticks | awk -v worked="$1" -v all="$2" '{ printf "%d\n", ($1 - worked) / ($2 - all) * 100 + 0.5 }'; }
