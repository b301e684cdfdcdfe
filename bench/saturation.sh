# shellcheck shell=bash disable=SC2153
# Part of bench/bench: whether a cluster with `--outage 15s` keeps its primary, and stays HEALTHY,
# while its processors and its disk are saturated.
#
# SATURATION_SECONDS: for how long.

readonly SATURATION_CLIENTS=16

# repeat_on NAME HOST COMMAND: as postgres, again and again, until `stop NAME`. $TMP/NAME.log gets a line for each success.
repeat_on() {
  start "$1" -- bash -c 'while :; do "$@" && echo done; done' - "$HERE/../lab/lab" on "$2" postgres "$3"
}

successes_of() { grep -cx 'done' "$TMP/$1.log" || true; }

# The number of state changes that the three daemons have seen.
state_changes() {
  local host
  for host in "${HOSTS[@]}"; do lab exec curl -q -fs --max-time 10 "http://10.99.0.${host#n}:5999/node"; done |
    jq -s 'map(.history | length) | add'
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

part_saturation() {
  local seconds=${SATURATION_SECONDS:-1800} changes ticks began before counts
  [[ $seconds =~ ^[1-9][0-9]{0,4}$ ]] || fail "SATURATION_SECONDS: \"$seconds\" is not a number of seconds"
  ((EUID == 0)) || fail 'saturation: the hosts need namespaces: run it as root'
  "$HERE/../tools/install-packages" systemd jq
  loaded_primgr_hosts 15s
  start_load -c "$SATURATION_CLIENTS"
  wait_for 120 'the cluster is healthy' is_healthy

  changes=$(state_changes) before=$(transactions_so_far) began=$EPOCHREALTIME
  read -r -a ticks < <(processor_ticks)
  start_busy_loops "$seconds"
  repeat_on filler n1 'dd if=/dev/zero of=filler bs=1M count=1024 conv=notrunc,fsync status=none'
  repeat_on checkpoint n1 'psql -Xqc CHECKPOINT && sleep 20'
  repeat_on backup n2 'rm -rf backup && pg_basebackup -h n1 -U repmgr -c fast -D backup'
  watch_verdicts "$seconds" >"$TMP/verdicts"

  section saturation "The run lasted $seconds s, with $(fixed 0 "$(quotient "$(transactions_so_far) - $before" "$(seconds_since "$began")")") transactions a second, $(successes_of checkpoint) forced checkpoints, $(successes_of backup) base backups and $(successes_of filler) GB of other writes. The processors were $(busy_percent "${ticks[@]}") % busy. Busy loops started by the benchmark: $BUSY_LOOPS."
  read -r -a counts < <(network_counts)
  table '' measured target ''
  target 'changes of state, on any node' "$(($(state_changes) - changes))" '==' 0 ''
  target elections "${counts[1]}" '==' 0 ''
  target promotions "${counts[2]}" '==' 0 ''
  target "verdicts other than HEALTHY, of $(wc -l <"$TMP/verdicts")" "$(grep -vc '^healthy' "$TMP/verdicts" || true)" '==' 0 ''
  line 'failed probes of repmgrd' "${counts[0]}" '' ''
  line 'longest write gap' "$(longest_gap "$began") s" '' ''
  grep -v '^healthy' "$TMP/verdicts" | sort | uniq -c || true
  stop_all
  lab down
  # shellcheck disable=SC2034  # read by cluster
  is_up=''
}
