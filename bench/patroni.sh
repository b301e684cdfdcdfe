# shellcheck shell=bash disable=SC2153,SC2034
# Part of bench/bench: primgr with repmgr beside Patroni with etcd, both from the same kind of hosts
# and behind HAProxy. Each system has these functions, where SYSTEM is primgr or patroni:
#
#   SYSTEM_hosts SETTINGS      new hosts that run it
#   SYSTEM_settle              waits until it is ready for the next event
#   SYSTEM_switchover OLD
#   SYSTEM_restart HOST        restarts PostgreSQL after a checkpoint, as its manual says
#   SYSTEM_units               the systemd units that run it on a database host
#   SYSTEM_rejoin OLD          what an operator has to do after the host of the old primary has booted

readonly PATRONI_DEFAULTS=30,10,10 PATRONI_SHORTEST=20,1,3
# A name, the system, its settings, and the row's label. Patroni's settings are ttl, loop_wait and retry_timeout. primgr's are
# --outage, and then --max-loss.
readonly CONTENDERS="
primgr-default   primgr   -                  primgr, \`--setup\`
patroni-default  patroni  $PATRONI_DEFAULTS  Patroni"
readonly MAX_PATRONI_ROUNDS=5 MAX_VETO_RATIO=0.04

# ---- primgr -------------------------------------------------------------------------------------

postgres_version() { sed -n 's|^PGBIN=.*/\([^/]*\)/bin$|\1|p' <<<"${lab_env:?}"; }

primgr_units() { echo "postgresql@$(postgres_version)-main repmgrd primgr primgr-watch"; }

primgr_setup() {
  local host
  for host in "${HOSTS[@]}"; do on "$host" root "primgr --setup $1"; done
}

watches_primary() {
  [[ $(lab psql "$1" -Atc "SELECT repmgr.get_upstream_node_id() = ${2#n} AND repmgr.get_upstream_last_seen() BETWEEN 0 AND 2") == t ]]
}

primgr_settle() {
  local host primary
  primary=$(current_primary)
  for host in "${HOSTS[@]}"; do on "$host" root 'systemctl restart repmgrd'; done
  for host in "${HOSTS[@]}"; do
    [[ $host == "$primary" ]] || wait_for 60 "repmgrd on $host watches $primary" watches_primary "$host" "$primary"
  done
  wait_for 60 'all nodes vote' has_all_votes
}

primgr_switchover() { on "$(next_host "$1")" postgres 'repmgr standby switchover --siblings-follow'; }

primgr_restart() { on "$1" postgres 'repmgr node service --action=restart --checkpoint'; }

primgr_rejoin() {
  local primary
  primary=$(current_primary)
  sql_on "$primary" CHECKPOINT  # pg_rewind reads the timeline from the last checkpoint
  on "$1" postgres "repmgr node service --action=stop &&
    repmgr node rejoin -d 'host=$primary user=repmgr dbname=repmgr' --force-rewind --config-files=postgresql.auto.conf"
}

# ---- Patroni ------------------------------------------------------------------------------------

readonly PATRONI_PACKAGE=$TOOLS/patroni/patroni.deb

# This machine's package brings the unit and the libraries. On the hosts, the newest one replaces its program.
need_patroni() {
  "$HERE/../tools/install-packages" systemd patroni python3-etcd etcd-server jq
  [[ -e $PATRONI_PACKAGE ]] || "$HERE/../tools/fetch-patroni" "${PATRONI_PACKAGE%/*}"
}

patroni_version() { dpkg-deb -f "$PATRONI_PACKAGE" Version; }

# install_newest_patroni HOST
install_newest_patroni() {
  cp "$PATRONI_PACKAGE" "$(conf dir)/.."
  on "$1" root 'rm -r /usr/lib/python3/dist-packages/patroni* &&
    dpkg-deb --fsys-tarfile /run/lab/patroni.deb | tar -xC / ./usr/bin ./usr/lib/python3 &&
    /usr/bin/python3 -m compileall -q /usr/lib/python3/dist-packages/patroni'
}

patroni_units() { echo 'etcd patroni'; }

etcd_environment() {
  local address=10.99.0.${1#n}
  cat <<CONF
ETCD_LISTEN_PEER_URLS=http://$address:2380
ETCD_LISTEN_CLIENT_URLS=http://$address:2379
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://$address:2380
ETCD_ADVERTISE_CLIENT_URLS=http://$address:2379
ETCD_INITIAL_CLUSTER=n1=http://10.99.0.1:2380,n2=http://10.99.0.2:2380,n3=http://10.99.0.3:2380
CONF
}

# patroni_yaml HOST PARAMETERS TTL LOOP_WAIT RETRY_TIMEOUT
patroni_yaml() {
  cat <<CONF
scope: bench
name: $1
restapi: {listen: "0.0.0.0:8008", connect_address: "$1:8008"}
etcd3: {hosts: ["n1:2379", "n2:2379", "n3:2379"]}
bootstrap:
  dcs:
    ttl: $3
    loop_wait: $4
    retry_timeout: $5
    postgresql: {use_pg_rewind: true, parameters: {$2}}
postgresql:
  listen: "0.0.0.0:5432"
  connect_address: "$1:5432"
  data_dir: /var/lib/postgresql/patroni
  bin_dir: /usr/lib/postgresql/$(postgres_version)/bin
  parameters: {unix_socket_directories: /var/run/postgresql}
  basebackup: {checkpoint: fast}
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}
  pg_hba: [local all all peer, host all all samenet trust, host replication all samenet trust]
CONF
}

# The example of Patroni's package, with our servers and the lab's statistics. Its limits on connections would make the writer's
# clients queue.
patroni_own_checks() {
  local host
  sed '/^listen stats/,/^$/d; /^ *server /d; /^ *maxconn /s/100$/1000/' /usr/share/doc/patroni/examples/haproxy.cfg
  for host in "${HOSTS[@]}"; do echo "    server $host 10.99.0.${host#n}:5432 check port 8008"; done
}

# The checks of the fast timing. Only their port and path are Patroni's.
patroni_fast_checks() {
  sed -e 's/ port 5999 / port 8008 /; s|OPTIONS /state$|OPTIONS /primary|; s/&delay=.*//; s/ 10\.0\.0\./ 10.99.0./' \
    -e 's/bind 127\.0\.0\.1:/bind *:/' "$HERE/../deploy/haproxy.cfg"
}

# Patroni's own checks keep a server that is no primary in use for some seconds, also after a start of HAProxy.
routes_to_one_server() {
  lab exec curl -q -fs --max-time 5 --unix-socket "$(conf dir)/../haproxy.stats" 'http://haproxy/;csv' |
    awk -F , '$1 != "postgres_read" && $2 ~ /^n[1-3]$/ && $18 ~ /^UP/ { states = states $18 } END { exit states != "UP" }'
}

patroni_is_primary() { lab exec curl -q -fso /dev/null --max-time 2 "http://10.99.0.${1#n}:8008/primary"; }

# patroni_hosts SETTINGS [PARAMETERS [UP-ARGUMENT]…]: PARAMETERS are PostgreSQL's, as the entries of a YAML map.
patroni_hosts() {
  local host times
  IFS=, read -r -a times <<<"$1"
  cluster "patroni hosts $1" --hosts debian --bare "${@:3}"
  for host in "${HOSTS[@]}"; do
    on "$host" root "systemctl stop postgresql@$(postgres_version)-main"
    install_newest_patroni "$host"
    etcd_environment "$host" | put "$host" /etc/default/etcd
    patroni_yaml "$host" "${2:-}" "${times[@]}" | put "$host" /etc/patroni/config.yml
    on "$host" root 'rm -rf /var/lib/etcd/default && systemctl start --no-block etcd'
  done
  on n1 root 'systemctl start etcd patroni'
  wait_for 120 'Patroni on n1 is the primary' patroni_is_primary n1
  on n1 postgres 'psql -Xq -f /run/lab/clients.sql'
  for host in n2 n3; do on "$host" root 'systemctl start patroni'; done
  wait_for 120 'Patroni has cloned both standbys' patroni_has_two_replicas
  if [[ $1 == "$PATRONI_DEFAULTS" ]]; then patroni_own_checks; else patroni_fast_checks; fi | put lb /etc/haproxy/haproxy.cfg
  on lb root 'systemctl restart haproxy'
  wait_for 60 'HAProxy uses only the primary' routes_to_one_server
}

patroni_has_two_replicas() {
  [[ $(lab on n1 root 'patronictl -c /etc/patroni/config.yml list -f tsv' 2>/dev/null |
    awk -F '\t' '$5 == "running" || $5 == "streaming" { timelines[$6]++ } END { for (t in timelines) print timelines[t] }') == 3 ]]
}

patroni_make_synchronous() { on n1 root 'patronictl -c /etc/patroni/config.yml edit-config --force -s synchronous_mode=true'; }

patroni_is_synchronous() { lab on n1 root 'patronictl -c /etc/patroni/config.yml show-config | grep -qx "synchronous_mode: true"'; }

# Prints only the name of a host, because it becomes part of a command of root.
patroni_synchronous_standby() {
  sql_on "$(current_primary)" "SELECT application_name FROM pg_stat_replication WHERE sync_state = 'sync'" | sed -n '/^n[1-3]$/p'
}

patroni_has_synchronous_standby() { [[ -n $(patroni_synchronous_standby) ]]; }

patroni_settle() {
  wait_for 120 'all members of Patroni are on one timeline' patroni_has_two_replicas
  ! patroni_is_synchronous || wait_for 60 'Patroni has a synchronous standby' patroni_has_synchronous_standby
}

# With synchronous_mode, Patroni refuses any other candidate than the synchronous standby.
patroni_switchover() {
  local new
  new=$(patroni_synchronous_standby)
  new=${new:-$(next_host "$1")}
  on "$new" root "patronictl -c /etc/patroni/config.yml switchover --force --leader $1 --candidate $new"
}

patroni_restart() { on "$1" root "patronictl -c /etc/patroni/config.yml restart --force bench $1"; }

# Patroni rewinds an old primary by itself.
patroni_rejoin() { :; }

# ---- the events ---------------------------------------------------------------------------------

# Other work on this machine is to delay neither the cluster, nor HAProxy, nor the client.
prefer_lab() {
  local pid
  lab prefer
  for pid in $(ip netns pids "$LAB-hub"); do chrt --all-tasks --rr --pid 1 "$pid" 2>/dev/null || true; done
}

# before_event SYSTEM SECONDS: waits for a healthy cluster, and then for that time.
before_event() {
  wait_for 180 'both standbys stream' both_standbys_stream
  "$1_settle"
  prefer_lab
  sleep "$2"
}

misses_a_node() { [[ $(ask_daemon "$1" /node | jq '.unanswered != []') == true ]]; }

# time_veto ROUNDS: prints a line for each round, with the duration of the veto for 0 and for a size while the primary's host is lost.
# repmgrd is stopped, so that no promotion ends that state. It would hold its election only after the winner's daemon has given up
# on the primary, and until then the veto would wait for that node's answer. The pause lets the daemon's cache of /cluster expire.
time_veto() {
  local old winner host round
  old=$(current_primary) winner=$(next_host "$old")
  for host in "${HOSTS[@]}"; do on "$host" root 'systemctl stop repmgrd'; done
  lose_host "$old" "$(primgr_units)"
  wait_for 10 "the daemon on $winner misses the primary" misses_a_node "$winner"
  for ((round = 0; round < $1; round++)); do
    # shellcheck disable=SC2016  # for the shell there
    lab on "$winner" postgres 'TIMEFORMAT=%R; for limit in 0 16MB; do sleep 0.3; time primgr --validate-failover $limit >/dev/null; done 2>&1 | xargs'
  done
}

# contender_round NAME SYSTEM PAUSE: adds a line to each of $TMP/NAME.EVENT.
contender_round() {
  local file=$TMP/$1 system=$2 pause=$3 old began units
  units=$("${system}_units")

  before_event "$system" "$pause"
  old=$(current_primary) began=$EPOCHREALTIME
  lab crash "$old"
  wait_for 180 'commits after the crash' has_commits_since "$EPOCHREALTIME" ''
  longest_gap "$began" >>"$file.crash"
  [[ $(current_primary) == "$old" ]] || "${system}_rejoin" "$old"

  before_event "$system" "$pause"
  old=$(current_primary) began=$EPOCHREALTIME
  lose_host "$old" "$units"
  wait_for 180 'commits after the loss of the host' has_commits_since "$began" "$old"
  longest_gap "$began" >>"$file.lost"

  began=$EPOCHREALTIME
  lab heal "$old"
  on "$old" root "systemctl start $units"
  "${system}_rejoin" "$old"
  wait_for 180 "$old is a standby again" both_standbys_stream
  longest_gap "$began" >>"$file.back-gap"
  commits_since "$began" | grep -c " 10\.99\.0\.${old#n}\$" >>"$file.astray" || true
}

# daemons_on HOST UNIT…: how many daemons run beside PostgreSQL, and their proportional set size in kB.
daemons_on() {
  local host=$1 unit pid daemons=0 memory=0
  for unit in "${@:2}"; do
    [[ $unit != postgresql@* ]] || continue
    pid=$(lab on "$host" root "pgrep -ox $unit") || fail "$unit does not run on $host"
    ((daemons += 1, memory += $(lab on "$host" root "awk '\$1 == \"Pss:\" { print \$2 }' /proc/$pid/smaps_rollup")))
  done
  echo "$daemons $memory"
}

# measure_contender NAME SYSTEM SETTINGS ROUNDS
measure_contender() {
  local name=$1 system=$2 settings=${3#-} round period=2 units
  # The rounds are to meet every phase of the loop that watches the primary.
  [[ $system != patroni ]] || period=$(cut -d , -f 2 <<<"$settings")
  "${system}_hosts" "$settings"
  start_writer 0.05
  for ((round = 0; round < $4; round++)); do
    contender_round "$name" "$system" "$(awk "BEGIN { print 1 + $period * ($round + 0.5) / $4 }")"
    echo "  $name: crash, lost host: $(tail -qn 1 "$TMP/$name".{crash,lost} | xargs)"
  done
  before_event "$system" 0
  read -r -a units < <("${system}_units")
  daemons_on "$(current_primary)" "${units[@]}" >"$TMP/$name.daemons"
  count_lost_commits >"$TMP/$name.commits"
  [[ $name != primgr-no-loss ]] || time_veto "$4" >"$TMP/$name.veto"
  stop writer
}

median_and_longest() { printf '%.1f (%.1f)' "$(column "$1" 1)" "$(high "$1" 1 100)"; }

part_patroni() {
  local name system settings label ticks daemons memory
  local rounds=$((ROUNDS < MAX_PATRONI_ROUNDS ? ROUNDS : MAX_PATRONI_ROUNDS))
  ((EUID == 0)) || fail 'patroni: the hosts need namespaces: run it as root'
  need_patroni
  read -r -a ticks < <(processor_ticks)
  while read -r name system settings _; do
    LAB_TIMING=tolerant measure_contender "$name" "$system" "$settings" "$rounds" </dev/null
  done <<<"${CONTENDERS#?}"
  # For the time of the veto, which matters most with the shortest timeouts.
  measure_contender primgr-no-loss primgr 8s,0 "$rounds" </dev/null

  section patroni "Other software: Patroni $(patroni_version), etcd $(version_of etcd-server), repmgr $(version_of repmgr-common), HAProxy $(version_of haproxy). Each configuration has $rounds rounds. The processors were $(busy_percent "${ticks[@]}") % busy, and the hosts had real-time priority." \
    'tolerant, but fast in the last table'
  table 'write downtime in s: median (longest)' crash 'lost host' 'old primary returns' 'commits lost'
  while read -r name _ _ label; do
    line "$label" "$(median_and_longest "$name.crash")" "$(median_and_longest "$name.lost")" \
      "$(median_and_longest "$name.back-gap")" "$(sed 's/ / of /' "$TMP/$name.commits")"
  done <<<"${CONTENDERS#?}"

  table 'old primary and daemons' 'commits on it' 'daemons per host' 'memory (PSS), MB'
  while read -r name _ _ label; do
    read -r daemons memory <"$TMP/$name.daemons"
    line "$label" "$(sum "$name.astray" 1)" "$daemons" "$(megabytes "$memory")"
  done <<<"${CONTENDERS#?}"

  table 'with --outage 8s --max-loss 0' measured target ''
  line 'the veto, for 0 and for a size' "$(fixed 2 "$(column primgr-no-loss.veto 1)") s, $(fixed 2 "$(column primgr-no-loss.veto 2)") s" '' ''
  target 'the veto for 0 / the downtime' "$(ratio_of primgr-no-loss.veto primgr-no-loss.lost)" '<=' "$MAX_VETO_RATIO" ''
  target 'the veto for a size / the downtime' "$(quotient "$(column primgr-no-loss.veto 2)" "$(column primgr-no-loss.lost 1)")" '<=' "$MAX_VETO_RATIO" ''
  target 'commits lost' "$(sum primgr-no-loss.commits 1)" '==' 0 ''
  target 'commits on the old primary' "$(sum primgr-no-loss.astray 1)" '==' 0 ''
}
