# shellcheck shell=bash disable=SC2153,SC2154
# Part of bench/bench: short interruptions, pauses of the primary's host, and a slow, lossy network must neither close a session
# nor make repmgrd give up the primary.
#
# ROUNDS: the number of interruptions. NETWORK_SECONDS: the duration of each row with loss.
# NETWORK_TIMING=fast: tests `--outage 8s` with the fast timing, which may close sessions, and only prints the figures.

readonly LINK_DELAY_MS=20 LINK_JITTER_MS=5 LINK_LOSS_PERCENT=1 MAX_PAUSES=3
declare -rA NETWORK_OUTAGE=([tolerant]=15s [fast]=8s) INTERRUPTION_SECONDS=([tolerant]=5 [fast]=2)

network_hosts() {
  local host
  primgr_hosts "${NETWORK_OUTAGE[$LAB_TIMING]}"
  # From now on the standbys replicate with the conninfo that --setup has registered, as after a failover.
  for host in n2 n3; do on "$host" postgres 'repmgr standby follow'; done
  start_writer 0.2
  primgr_settle
  start_busy_loops
}

count_wal_receivers() { standbys_logged 'postgresql-*.log' 'started streaming WAL'; }

# repeat_silence COUNT link|host
repeat_silence() {
  local i
  for ((i = 0; i < $1; i++)); do
    wait_for 60 'both standbys stream' both_standbys_stream
    silence "$2" n1 "${INTERRUPTION_SECONDS[$LAB_TIMING]}"
    sleep 4.1  # the next one meets another phase of the probes and checks
  done
}

# silence_row LABEL COUNT link|host: 5 s exceed the tcp_user_timeout of replication, so it may reconnect after those.
silence_row() {
  local receivers
  receivers=$(count_wal_receivers)
  observe repeat_silence "$2" "$3"
  receivers=$(($(count_wal_receivers) - receivers))
  case $LAB_TIMING in
    tolerant) judge "$elections" '==' 0 "$closed" '==' 0 ;;
    fast) judge "$elections" '==' 0 "$receivers" '==' 0 ;;
  esac
  line "$1" "${cells[@]}" "$receivers" "$verdict"
}

# How long n2 needs to open a connection to n1, in ms: the median of 5.
round_trip() {
  lab on n2 root 'for i in {1..5}; do curl -q -so /dev/null --max-time 5 -w "%{time_connect}\n" http://10.99.0.1:5999/state; done; true' |
    median | awk '{ printf "%d\n", $1 * 1000 }'
}

# The links stay degraded until the lab is down.
degrade_links() {
  local host trip
  for host in "${HOSTS[@]}"; do
    [[ -e $(conf dir)/../switch-$host ]] || lab degrade "$host" "$LINK_DELAY_MS" "$LINK_JITTER_MS" "$LINK_LOSS_PERCENT"
  done
  trip=$(round_trip)
  ((trip >= 2 * LINK_DELAY_MS)) || fail "network: the links do not delay: a round trip takes $trip ms"
}

# loss_row LABEL SECONDS
loss_row() {
  local receivers
  degrade_links
  receivers=$(count_wal_receivers)
  observe sleep "$2"
  receivers=$(($(count_wal_receivers) - receivers))
  case $LAB_TIMING in
    tolerant) judge "$elections" '==' 0 "$receivers" '==' 0 "$closed" '==' 0 "$failed" '==' 0 ;;
    fast) judge "$elections" '==' 0 "$receivers" '==' 0 ;;
  esac
  line "$1" "${cells[@]}" "$receivers" "$verdict"
}

part_network() {
  local seconds=${NETWORK_SECONDS:-300} pauses=$((ROUNDS < MAX_PAUSES ? ROUNDS : MAX_PAUSES)) schemes=(http https) each
  [[ $seconds =~ ^[1-9][0-9]{0,4}$ ]] || fail "NETWORK_SECONDS: \"$seconds\" is not a number of seconds"
  LAB_TIMING=${NETWORK_TIMING:-tolerant}
  case $LAB_TIMING in
    tolerant) ;;
    fast) schemes=(http) ;;  # on these links, a handshake takes longer than a fast check may
    *) fail "NETWORK_TIMING: \"$LAB_TIMING\" is neither tolerant nor fast" ;;
  esac
  ((EUID == 0)) || fail 'network: the hosts need namespaces: run it as root'
  "$HERE/../tools/install-packages" systemd jq vde-switch vde-wirefilter
  end_cluster

  section network "Other software: HAProxy $(version_of haproxy), repmgr $(version_of repmgr-common). In the rows with loss, the link of each host delays packets by $LINK_DELAY_MS ± $LINK_JITTER_MS ms and loses $LINK_LOSS_PERCENT % in each direction. Busy loops started by the benchmark: $BUSY_LOOPS."
  disturbance_table 'new WAL receivers'
  for each in "${schemes[@]}"; do
    disturbance_row "$each" "$ROUNDS interruptions of ${INTERRUPTION_SECONDS[$LAB_TIMING]} s" silence_row "$ROUNDS" link
    disturbance_row "$each" "$pauses pauses of ${INTERRUPTION_SECONDS[$LAB_TIMING]} s" silence_row "$pauses" host
  done
  for each in "${schemes[@]}"; do disturbance_row "$each" "$seconds s with loss" loss_row "$seconds"; done
  end_cluster
  report_attempts
  [[ $LAB_TIMING == tolerant ]] || rm "$TMP/section.md"
}
