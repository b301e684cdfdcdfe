# shellcheck shell=bash disable=SC2153
# Part of bench/bench: the price of the quorum. Two clients write during the same failover of a cluster that has only the health
# check: one through primgr's short sections, and one through an HAProxy that asks for pg_is_in_recovery().

readonly MAX_QUORUM_RATIO=1.10 MAX_QUORUM_ROUNDS=3
readonly PLAIN_PORT=5010 QUORUM_PACE=0.2 QUORUM_LOAD_SECONDS=3
# A failover needs an operator if primgr admits no writes for this long after the plain check has.
readonly OPERATOR_SECONDS=60
readonly FIRST_PRIMARY='host=10.99.0.1 user=app dbname=postgres sslmode=disable'

# The lab's verb for the fault, the load, and the label.
readonly QUORUM_EVENTS='
kill      pgbench  crash, pgbench
kill      bulk     crash, bulk load
poweroff  pgbench  lost host, pgbench
poweroff  bulk     lost host, bulk load'

# ---- the plain check ----------------------------------------------------------------------------

in_hex() { printf '%b' "$1" | od -An -v -t x1 | tr -d ' \n'; }

# protocol_message TYPE BODY: a message of PostgreSQL's protocol, in hexadecimal.
protocol_message() {
  local body
  body=$(in_hex "$2")
  printf '%s%08x%s' "$(in_hex "$1")" "$((${#body} / 2 + 4))" "$body"
}

# It has the intervals of the tolerant timing. HAProxy itself logs in, because a psql for each check would load the machine.
plain_check_conf() {
  local host
  cat <<CONF
listen plain
    bind *:$PLAIN_PORT
    mode tcp
    timeout connect 4s
    timeout check 2s
    timeout client 1m
    timeout server 1m
    retries 0
    option tcp-check
    tcp-check connect linger
    tcp-check send-binary $(protocol_message '' '\x00\x03\x00\x00user\x00app\x00database\x00postgres\x00\x00')
    tcp-check send-binary $(protocol_message Q "SELECT 'recovery=' || pg_is_in_recovery()\x00")
    tcp-check send-binary $(protocol_message X '')
    tcp-check expect binary $(in_hex recovery=false)
    default-server inter 500ms fastinter 40ms downinter 150ms fall 11 rise 1 on-marked-down shutdown-sessions
CONF
  for host in "${HOSTS[@]}"; do echo "    server $host 10.99.0.${host#n}:5432 check"; done
}

# ---- one failover -------------------------------------------------------------------------------

start_pgbench_load() {
  lab exec "$(postgres_bin)/pgbench" -q -i "$FIRST_PRIMARY" 2>"$TMP/load.log" || fail "pgbench: $(tail -n 1 "$TMP/load.log")"
  start load lab exec -- "$(postgres_bin)/pgbench" -n -c 4 -R 500 -T 60 "$FIRST_PRIMARY"
}

start_bulk_load() {
  start load lab exec -- "$(postgres_bin)/psql" -X "$FIRST_PRIMARY" \
    -c 'CREATE TABLE bulk AS SELECT md5(generate_series(1, 20000000)::text)'
}

# time_quorum FAULT LOAD: adds a line to $TMP/quorum.FAULT.LOAD: the downtime with the plain check and with primgr, their ratio, and
# 1 if an operator is needed. In that case, primgr's downtime is the time until the benchmark gave up.
time_quorum() {
  local began plain ours needs_operator=0
  health_check_hosts
  plain_check_conf >"$TMP/plain.cfg"
  start plain-check lab exec -- haproxy -db -f "$TMP/plain.cfg"
  start_writer "$QUORUM_PACE"
  writer=plain start_writer "$QUORUM_PACE" "$PLAIN_PORT"
  wait_for 120 'the cluster is healthy' is_healthy

  "start_$2_load"
  sleep "$QUORUM_LOAD_SECONDS"
  kill -0 "$(<"$TMP/load.pid")" 2>/dev/null || fail "quorum: the load has ended early: $(tail -n 1 "$TMP/load.log")"
  began=$EPOCHREALTIME
  lab "$1" n1
  stop load

  writer=plain wait_for 300 'repmgrd promotes a standby' has_commits_since "$began" n1
  plain=$(writer=plain longest_gap "$began")
  if succeeds_within "$OPERATOR_SECONDS" has_commits_since "$began" n1; then
    ours=$(longest_gap "$began")
  else
    ours=$(seconds_since "$began") needs_operator=1
  fi
  echo "$plain $ours $(quotient "$ours" "$plain") $needs_operator" >>"$TMP/quorum.$1.$2"
  echo "  $1, $2: $plain s with the plain check, $ours s with primgr"
  stop_all
}

part_quorum() {
  local fault load label round rounds=$((ROUNDS < MAX_QUORUM_ROUNDS ? ROUNDS : MAX_QUORUM_ROUNDS))
  ((EUID == 0)) || fail 'quorum: the hosts need namespaces: run it as root'
  "$HERE/../tools/install-packages" systemd jq
  export LAB_TIMING=tolerant
  while read -r fault load _; do
    for ((round = 0; round < rounds; round++)); do time_quorum "$fault" "$load" </dev/null; done
  done <<<"${QUORUM_EVENTS#?}"

  section quorum "Other software: HAProxy $(version_of haproxy), repmgr $(version_of repmgr-common), PostgreSQL $(postgres_version). Rounds for each row: $rounds."
  table 'write downtime in s' 'plain check' primgr ratio
  while read -r fault load label; do
    line "$label" "$(pair "quorum.$fault.$load" 1)" "$(pair "quorum.$fault.$load" 2)" "$(pair "quorum.$fault.$load" 3)"
  done <<<"${QUORUM_EVENTS#?}"
  cat "$TMP"/quorum.*.* >"$TMP/quorum"
  table 'in all rounds' measured target ''
  target 'failovers that need an operator' "$(sum quorum 4)" '==' 0 ''
  target 'primgr / plain check, maximum' "$(high quorum 3 100)" '<=' "$MAX_QUORUM_RATIO" ''
}
