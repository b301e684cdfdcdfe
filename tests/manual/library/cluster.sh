# shellcheck shell=bash disable=SC2034,SC2154
# Part of tests/manual/player.sh: a cluster with a past, its failovers, and the ending of a player.

is_managed() { [[ $level == managed ]]; }

# find_primary [OLD]: waits for a primary with a quorum, other than OLD, and sets `primary` and `standbys`.
find_primary() {
  await "a node${1:+ other than $1} is the primary" print_primary "${1:-}"
  primary=$said
  mapfile -t standbys < <(sql "$primary" "SELECT node_name FROM repmgr.nodes WHERE type = 'standby' ORDER BY node_id" repmgr)
}

print_primary() { lab/lab states | awk -v old="$1" '$2 == 200 && $1 != old { print $1; found = 1 } END { exit !found }'; }

# The manual calls the primary n1, so these two names are swapped. Other names in `instead` stay.
call_primary_n1() {
  [[ -z ${instead[n1]:-} ]] || unset "instead[${instead[n1]}]"
  instead[n1]=$primary
  instead["$primary"]=n1
}

# Whether the cluster is HEALTHY. If not, follows the advice to restart repmgrd for two causes: any long restart of the primary can
# leave its repmgrd running but unregistered (doc/runbook.md), and only a managed node withdraws a stale notice by itself.
is_healthy_or_follow_advice() {
  local status node
  status=$(on "$primary" root 'primgr --status') || true
  printf '%s\n' "$status"
  [[ $status != HEALTHY* ]] || return 0
  if [[ $status == *"root@$primary# primgr --repair restart-repmgrd"* ]] && lab/lab register-repmgrd "$primary"; then return 1; fi
  is_managed && return 1
  node=$(sed -n 's/^Next step: .* has left a notice on \([a-z0-9]*\)\.$/\1/p' <<<"$status")
  [[ -z $node ]] || on "$node" root 'primgr --repair restart-repmgrd'
  false
}

await_healthy() { await 'the cluster is HEALTHY' is_healthy_or_follow_advice; }

# switch_over NODE
switch_over() {
  local old=$primary
  must "$1" postgres "$pgbin/repmgr -f $conf standby switchover --siblings-follow"
  find_primary "$old"
  await_healthy
}

has_replicated() { [[ $(sql "$primary" "SELECT bool_and(flush_lsn >= '$1') FROM pg_stat_replication") == t ]]; }

# Kills the primary's server, and waits for its successor. Sets `old_primary`. With asynchronous replication, the commits of the
# last moment are excused.
crash_primary() {
  local safe=''
  old_primary=$primary
  if client_runs && [[ -z $(sql "$primary" 'SHOW synchronous_standby_names') ]]; then
    safe=$(count_acknowledged)
    await 'the standbys receive the WAL' has_replicated "$(sql "$primary" 'SELECT pg_current_wal_flush_lsn()')"
  fi
  lab/lab kill "$old_primary"
  [[ -z $safe ]] || excuse_commits_after "$safe"
  find_primary "$old_primary"
  step "$primary has taken over from $old_primary"
}

# Starts the old primary as it is, so that it accepts writes beside the new one.
return_old_primary() {
  must "$old_primary" root "systemctl restart $unit"
  await "$old_primary has returned as an old primary" answers "$old_primary" 509
}

advice_for() { on "$primary" root 'primgr --status' | grep -m 1 "^    root@$1# primgr --repair"; }
has_advice_or_streams() { answers "$1" 202 || advice_for "$1"; }

# rejoin NODE: by the repairs that --status suggests.
rejoin() {
  for _ in 1 2 3; do
    await "--status suggests a repair of $1" has_advice_or_streams "$1"
    [[ $said == *"root@$1# "* ]] || break
    follow <<<"root@${said##*root@} --yes"
  done
  await "$1 is a standby" answers "$1" 202
  await_healthy
  find_primary
}

# The ending of every recipe that changes routing or replication: a failover, the return of the old primary, and the count of the
# commits. The old primary is then left as it is, for `rejoin "$old_primary"`. Starts a client unless one is running.
fail_over_and_count() {
  local rows
  step 'a failover, and the return of the old primary'
  client_runs || start_client
  await_commits
  crash_primary
  await_commits
  return_old_primary
  rows=$(sql "$old_primary" 'SELECT count(*) FROM commits')
  # Enough new sessions for some to reach the old primary, if any can.
  for _ in 1 2 3 4; do await_commits; done
  [[ $(sql "$old_primary" 'SELECT count(*) FROM commits') == "$rows" ]] || fail "the old primary $old_primary receives no write"
  count_commits
}

# edit_haproxy PROGRAM: edits haproxy.cfg on lb with a Perl program, which gets the whole file and must change it.
edit_haproxy() {
  on lb root 'cat /etc/haproxy/haproxy.cfg' >"$LAB_DIR/before.cfg"
  perl -0777 -pe "$1" "$LAB_DIR/before.cfg" >"$LAB_DIR/after.cfg"
  ! cmp -s "$LAB_DIR"/{before,after}.cfg || fail "this changes haproxy.cfg: $1"
  put lb /etc/haproxy/haproxy.cfg <"$LAB_DIR/after.cfg"
}

# restart_haproxy [HOST]: after an edit that takes primgr's sections out, or while the nodes may not answer.
# shellcheck disable=SC2120  # players pass it
restart_haproxy() { must "${1:-lb}" root 'systemctl restart haproxy'; }

# follow_for_haproxy HEADING [HOST [OPTIONS]]: the command of that section of doc/loadbalancer.md, which asks the primary.
follow_for_haproxy() {
  follow < <(lab/commands doc/loadbalancer.md "$1" | sed "s/^root@lb#/root@${2:-lb}#/; s/--haproxy n1/--haproxy $primary ${3:-}/")
}

# apply_change [HOST]
# shellcheck disable=SC2120  # players pass it
apply_change() { follow_for_haproxy 'Apply a change' "$@"; }

# The section of haproxy.cfg from "Remove" in doc/setup.md. `instead` must call the primary n2, at 10.0.0.2.
route_without_primgr() {
  local section
  # shellcheck disable=SC2079  # `instead` is associative
  instead[10.0.0.9]=lb
  section=$(block doc/setup.md 'Remove' 'listen postgres_write')
  on lb root 'cat /etc/haproxy/haproxy.cfg' | SECTION=$section awk '
    /^[a-z]/ { is_replaced = /^listen postgres_(write|read)/ }
    /^listen postgres_write/ { print ENVIRON["SECTION"] }
    !is_replaced' >"$LAB_DIR/without.cfg"
  put lb /etc/haproxy/haproxy.cfg <"$LAB_DIR/without.cfg"
  restart_haproxy
  await_commits
  forget_errors
}

# remove_health_check NODE: "Remove the health check" in doc/setup.md, and then the commands that --remove leaves to the operator.
# The failover, which that turns off, is turned on again for the rest of the test.
remove_health_check() {
  follow < <(lab/commands doc/setup.md 'Remove the health check' | sed "s/^root@[^#]*/root@$1/")
  sed -n '/^To do/,$ { s/apt-get purge/& -y/; p }' <<<"$said" | follow
  must "$1" root "grep -E '^failover *= *.?manual' $conf && sed -i '/^failover *=/s/manual/automatic/' $conf"
  must "$1" postgres 'pkill -HUP -x repmgrd'
}

# raise_lease LEASE DELAY: the first two steps of "Change the timing" in doc/loadbalancer.md, with these lines of primgr.conf.
raise_lease() {
  local line node
  for line; do
    for node in "${standbys[@]}" "$primary"; do
      must "$node" root "echo '$line' >>/etc/primgr.conf && systemctl restart primgr"
      await 'all nodes vote again' says "$primary" 'primgr --status' "| ${#nodes[@]} of ${#nodes[@]} |"
    done
  done
}

# Each node has the timing of the lab, now and after its next restart.
expect_timing() {
  local node lease=4
  [[ $timing == fast ]] || lease=14
  for node in "${nodes[@]}"; do
    says "$node" 'primgr --check-config' "vote_lease = '${lease}s'" || fail "$node is configured with the $timing timing"
    await "$node runs with the $timing timing" says "$node" 'curl -s localhost:5999/node' "\"voteLeaseSeconds\":$lease"
  done
}

# start_pgbouncer HOST CONNINFO [SETTING]…: on port 6432, for that server.
start_pgbouncer() {
  printf '"%s" ""\n' app primgr | put "$1" /etc/pgbouncer/userlist.txt
  printf '%s\n' '[databases]' "* = $2" '[pgbouncer]' 'listen_addr = *' 'listen_port = 6432' 'auth_type = trust' \
    'auth_file = /etc/pgbouncer/userlist.txt' "${@:3}" | put "$1" /etc/pgbouncer/pgbouncer.ini
  must "$1" root 'systemctl restart pgbouncer'
}

# change_servers: for the nodes that are registered now.
change_servers() { follow_for_haproxy 'Change the list of servers'; }

# The table `spaced` has 1000 rows, in the tablespace `space` at ~postgres/space.
add_tablespace() {
  local node
  for node in "$primary" "${standbys[@]}"; do must "$node" postgres 'mkdir -m 700 space'; done
  # shellcheck disable=SC2016  # for the shell there
  must "$primary" postgres 'psql -Xq -v ON_ERROR_STOP=1 -c "CREATE TABLESPACE space OWNER app LOCATION '\''$HOME/space'\''" \
    -c "SET ROLE app" -c "CREATE TABLE spaced TABLESPACE space AS SELECT generate_series(1, 1000) AS n"'
}

# As repmgr's manual advises. Without these commands, a switchover cannot start a server of Debian's packages.
add_service_commands() {
  local node action
  for node in "${nodes[@]}"; do
    for action in start stop restart reload; do
      must "$node" root "echo \"service_${action}_command = 'sudo systemctl $action $unit'\" >>$conf &&
        echo 'postgres ALL = NOPASSWD: /usr/bin/systemctl $action $unit' >>/etc/sudoers.d/repmgr"
    done
    lab/lab repmgrd "$node" restart
  done
}

make_past() {
  local node limit='' last
  find_primary
  last=${standbys[-1]}
  if is_managed; then
    ((${#standbys[@]} < 2)) || limit='--max-loss 0'
    for node in "${nodes[@]}"; do must "$node" root "primgr --setup --outage 15s $limit"; done
  else
    add_service_commands
  fi
  add_tablespace
  lab/lab pgbackrest
  await_healthy
  for _ in 1 2; do
    crash_primary
    rejoin "$old_primary"
  done
  [[ $primary == "$last" ]] || switch_over "$last"
}

# save_past DIRECTORY OPTION…
save_past() {
  step "making a cluster with a past: $level"
  LAB_CACHE='' up "${@:2}"
  make_past
  rm -rf "$1.new"
  lab/lab save "$1.new" 2> >(grep -v 'socket ignored' >&2)
  cp -a "$LAB_DIR/repository" "$1.new"
  lab/lab down
  mv -T "$1.new" "$1"
}

# choose_level health-check|managed: sets `level`, and the `options` of `lab/lab up` for it.
choose_level() {
  options=(--hosts debian --ssh --no-wait --timing "${LAB_TIMING:-fast}" --wal-segsize 1 --postgres-set 'shared_buffers = 16MB')
  level=$1
  case $level in
    managed) ;;
    # With what --status and --check-cluster ask for after repmgr's quickstart.
    health-check)
      options+=(--no-setup --postgres-set 'wal_keep_size = 64MB' --repmgr-set "pg_bindir = '%b'"
        --repmgr-set 'reconnect_attempts = 3' --repmgr-set 'reconnect_interval = 2' --repmgr-set 'monitor_interval_secs = 1'
        --repmgr-set "conninfo = 'host=%n user=repmgr dbname=repmgr connect_timeout=2 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=3000'")
      ;;
    *) fail "the level is health-check or managed, and not: $level" ;;
  esac
}

# cluster_with_past health-check|managed [OPTION…]: brings up Debian hosts at that level, with SSH, a tablespace, and pgBackRest with
# a backup in the stanza `main`. After two failovers, the primary is the last database node, and `instead` calls it n1. A managed
# cluster has the generated haproxy.cfg, and --max-loss 0 if it has three database nodes. The options are those of `lab/lab up`, such as
# `--nodes 2 --witness --names n1,n2,w`. The timing is LAB_TIMING, or else fast.
cluster_with_past() {
  local options saved lock
  choose_level "$1"
  options+=("${@:2}")
  if [[ ${LAB_CACHE:-} ]]; then
    saved=$LAB_CACHE/past-$({ echo "${options[*]}" "${LAB_PGBIN:-}" && declare -f make_past add_tablespace add_service_commands && cat "${PRIMGR:-primgr}"; } | cksum | tr ' ' -)
    mkdir -p "$LAB_CACHE"
    exec {lock}>"$saved.lock"
    flock "$lock"
    [[ -d $saved ]] || save_past "$saved" "${options[@]}"
    exec {lock}>&-
    restore_past "$saved" "${options[@]}"
  else
    up "${options[@]}"
    make_past
  fi
  call_primary_n1
  step "a cluster with a past, $level: the primary is $primary"
}

# restore_past DIRECTORY OPTION…
restore_past() {
  local node
  LAB_CACHE='' LAB_SAVED=$1 up "${@:2}"
  cp -a "$1/repository" "$LAB_DIR"
  find_primary
  if is_managed; then
    for node in "${nodes[@]}"; do must "$node" root 'systemctl start multi-user.target'; done
  fi
  await_healthy
}
