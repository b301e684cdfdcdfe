# shellcheck shell=bash disable=SC2153,SC2154
# Part of bench/bench: whether a cluster with the tolerant timing and `--outage 15s` keeps its primary and its sessions under
# overload.
#
# SATURATION_SECONDS: the duration of each of the four rows.

readonly SATURATION_CLIENTS=16 BUSY_BACKENDS=200

saturation_hosts() {
  loaded_primgr_hosts 15s --on-disk --postgres-set "max_connections = $((BUSY_BACKENDS + 300))"
  start_writer 0.2
}

# The number of state changes that the three daemons have seen.
state_changes() {
  local host
  for host in "${HOSTS[@]}"; do ask_daemon "$host" /node; done | jq -s 'map(.history | length) | add'
}

# watch_verdicts SECONDS: asks the nodes in turn, and prints a line for each verdict.
watch_verdicts() {
  local deadline=$((SECONDS + $1)) host=n1
  while ((SECONDS < deadline)); do
    host=$(next_host "$host")
    cluster_json "$host" '"\(.verdict.health) \(.verdict.summary) \(.steps[0].why // "")"' || echo "silent $host does not answer"
    sleep 1
  done
}

# ---- the processors and the disk ----------------------------------------------------------------

# repeat_on HOST NAME COMMAND: as postgres, again and again in the unit bench-NAME, which ends if the command fails.
repeat_on() {
  on "$1" root "systemd-run --unit bench-$2 --uid postgres --working-directory /var/lib/postgresql sh -c 'while $3; do :; done'"
}

# saturate_machine SECONDS
saturate_machine() {
  start_pgbench -c "$SATURATION_CLIENTS"
  start_busy_loops
  repeat_on n1 filler 'dd if=/dev/zero of=filler bs=1M count=1024 conv=notrunc,fsync status=none'
  repeat_on n1 checkpoint 'psql -Xqc CHECKPOINT && sleep 20'
  repeat_on n2 backup 'rm -rf backup && pg_basebackup -h n1 -U repmgr -c fast -D backup'
  watch_verdicts "$1" >"$TMP/verdicts"
  stop pgbench
  stop_busy_loops
  # These fail if a unit has ended early.
  on n1 root 'systemctl stop bench-filler bench-checkpoint'
  on n2 root 'systemctl stop bench-backup'
}

# ---- busy backends ------------------------------------------------------------------------------

# pin_primary PROCESSORS: all processes of its host, including primgr. Some of them end meanwhile.
pin_primary() {
  local pid
  for pid in $(ip netns pids "$LAB-n1"); do taskset --all-tasks --cpu-list --pid "$1" "$pid" >/dev/null 2>&1 || true; done
}

has_all_backends() {
  [[ $(sql_on n1 "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'busy' AND wait_event = 'PgSleep'") == "$BUSY_BACKENDS" ]]
}

# saturate_backends SECONDS: pgbench opens all connections before its first statement. The backends then sleep for a moment, so
# that they can be counted and pinned before the overload begins.
saturate_backends() {
  local processors delay=3
  processors=$(sed -n 's/^Cpus_allowed_list:\s*//p' /proc/self/status)
  cat >"$TMP/busy.sql" <<SQL
DO 'BEGIN PERFORM pg_sleep($delay); WHILE clock_timestamp() < now() + interval ''$((delay + $1)) s'' LOOP END LOOP; END';
SQL
  start backends lab exec -- "$(postgres_bin)/pgbench" -n -c "$BUSY_BACKENDS" -t 1 -f "$TMP/busy.sql" "$FIRST_PRIMARY application_name=busy"
  wait_for 60 "$BUSY_BACKENDS backends have started" has_all_backends
  pin_primary "${processors%%[-,]*}"
  watch_verdicts "$((delay + $1))" >"$TMP/verdicts"
  pin_primary "$processors"
  wait_for 30 'all backends have completed their work' has_lines backends ".* processed: $BUSY_BACKENDS/$BUSY_BACKENDS" 1
  stop backends
}

# ---- the rows -----------------------------------------------------------------------------------

# saturation_row LABEL machine|backends SECONDS
saturation_row() {
  local changes alarms
  changes=$(state_changes)
  observe "saturate_$2" "$3"
  changes=$(($(state_changes) - changes)) alarms=$(grep -vc '^healthy' "$TMP/verdicts" || true)
  case $2 in
    machine) judge "$closed" '==' 0 "$elections" '==' 0 "$changes" '==' 0 "$alarms" '==' 0 ;;
    backends) judge "$closed" '==' 0 ;;
  esac
  line "$1" "${cells[@]}" "$changes" "$alarms of $(wc -l <"$TMP/verdicts")" "$verdict"
  grep -v '^healthy' "$TMP/verdicts" | sort | uniq -c || true
}

part_saturation() {
  local seconds=${SATURATION_SECONDS:-450} each
  [[ $seconds =~ ^[1-9][0-9]{0,4}$ ]] || fail "SATURATION_SECONDS: \"$seconds\" is not a number of seconds"
  ((EUID == 0)) || fail 'saturation: the hosts need namespaces: run it as root'
  "$HERE/../tools/install-packages" systemd jq
  export LAB_TIMING=tolerant
  end_cluster

  section saturation "Other software: HAProxy $(version_of haproxy), repmgr $(version_of repmgr-common). Each overload lasted $seconds s. Busy loops started by the benchmark: $BUSY_LOOPS."
  disturbance_table 'changes of state' 'verdicts not HEALTHY'
  for each in http https; do
    disturbance_row "$each" 'processors and disk' saturation_row machine "$seconds"
    disturbance_row "$each" "$BUSY_BACKENDS busy backends" saturation_row backends "$seconds"
  done
  end_cluster
  report_attempts
}
