# shellcheck shell=bash
# Part of bench/bench: the cost of the shortest --outage. On busy processors and a slow, lossy
# network, and through short interruptions, repmgrd must not give up a primary that is healthy, and
# replication must stay connected.
#
# NETWORK_SECONDS: for how long.

readonly LINK_DELAY_MS=20 LINK_JITTER_MS=5 LINK_LOSS_PERCENT=1
readonly INTERRUPTIONS=10 INTERRUPTION_SECONDS=2

# repmgrd_logged TEXT: how often both standbys have logged it, together.
repmgrd_logged() {
  local host
  for host in n2 n3; do lab on "$host" postgres 'cat /var/log/postgresql/repmgrd.log'; done | grep -c "$1" || true
}

wal_receiver_starts() {
  local host
  for host in n2 n3; do lab on "$host" postgres 'cat /var/log/postgresql/postgresql-*.log'; done | grep -c 'started streaming WAL' || true
}

# Failed probes, elections, promotions, and starts of a WAL receiver, so far.
network_counts() {
  echo "$(repmgrd_logged 'unable to connect to upstream node')" "$(repmgrd_logged 'active sibling nodes registered')" \
    "$(repmgrd_logged 'promoting standby to primary')" "$(wal_receiver_starts)"
}

# observe WHAT COMMAND…: a line of the table, with what happened while the command ran.
observe() {
  local before after began=$EPOCHREALTIME ticks busy counts=() i verdict
  read -r -a before < <(network_counts)
  read -r -a ticks < <(processor_ticks)
  "${@:2}"
  busy=$(busy_percent "${ticks[@]}")
  wait_for 60 'commits at the end' has_commits_since "$EPOCHREALTIME" ''
  read -r -a after < <(network_counts)
  for i in "${!before[@]}"; do counts+=($((after[i] - before[i]))); done
  judge "${counts[1]}" '==' 0 "${counts[2]}" '==' 0 "${counts[3]}" '==' 0
  line "$1" "$busy %" "${counts[@]}" "$(longest_gap "$began")" "$verdict"
}

interrupt_primary() {
  local i
  for ((i = 0; i < INTERRUPTIONS; i++)); do
    lab cut n1
    sleep "$INTERRUPTION_SECONDS"
    lab heal n1
    sleep 6.1  # the next one meets another phase of repmgrd's probes
  done
}

# How long n2 needs to open a connection to n1, in ms: the median of 21.
round_trip() {
  lab on n2 root 'for i in {1..21}; do curl -q -so /dev/null --max-time 5 -w "%{time_connect}\n" http://10.99.0.1:5999/state; done; true' |
    median | awk '{ printf "%d\n", $1 * 1000 }'
}

part_network() {
  local seconds=${NETWORK_SECONDS:-600} host trip
  [[ $seconds =~ ^[1-9][0-9]{0,4}$ ]] || fail "NETWORK_SECONDS: \"$seconds\" is not a number of seconds"
  ((EUID == 0)) || fail 'network: the hosts need namespaces: run it as root'
  "$HERE/../tools/install-packages" systemd vde-switch vde-wirefilter
  primgr_hosts 8s
  # From now on the standbys replicate with the conninfo that --setup has registered, as after a failover.
  for host in n2 n3; do on "$host" postgres 'repmgr standby follow'; done
  start_writer 0.2
  primgr_settle

  section network "Other software: repmgr $(version_of repmgr-common). In the second row, the link of each host delays packets by $LINK_DELAY_MS ± $LINK_JITTER_MS ms and loses $LINK_LOSS_PERCENT % in each direction. Busy loops started by the benchmark: $BUSY_LOOPS."
  table '' 'CPU use' 'failed probes' elections promotions 'new WAL receivers' 'longest write gap, s' ''
  observe "primary partitioned for $INTERRUPTION_SECONDS s, $INTERRUPTIONS times" interrupt_primary

  for host in "${HOSTS[@]}"; do lab degrade "$host" "$LINK_DELAY_MS" "$LINK_JITTER_MS" "$LINK_LOSS_PERCENT"; done
  start_busy_loops "$seconds"
  trip=$(round_trip)
  ((trip >= 2 * LINK_DELAY_MS)) || fail "network: the links do not delay: a round trip takes $trip ms"
  observe "$seconds s with round trips of $trip ms, and loss" sleep "$seconds"
  stop_all
}
