#!/bin/bash
# health_check.sh debian|redhat [witness] [own-role] [own-port] [first-month]: installs only the health check on a lab of its own, by the
# commands of README.md and the manual, and follows what --status and --check-cluster print. HAProxy already has a write section, web
# servers and a conf.d. The cluster then goes through a failover, a reboot of all hosts, an upgrade, and --setup. As root, in a built
# checkout.
#   witness      the third node is a witness
#   own-role     before --setup, primgr gets its role by hand
#   own-port     the older section routes writes on port 5433 of one address, and the operator keeps both
#   first-month  on the hosts of `lab up --custom`. After the installation come a crash in an open transaction, the rejoin, a switchover
#                back and a reboot of each role instead, and no acknowledged commit may be lost
# play: debian
# play: redhat witness
# play: debian witness own-role
# play: redhat witness first-month
# play: redhat own-port first-month
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/../manual/player.sh"

readonly kind=$1 variant=" ${*:2} "

is() { [[ $variant == *" $1 "* ]]; }
if is own-port; then readonly write_port=5433; else readonly write_port=5000; fi

mentions_setup_once() { [[ $(grep -o -e --setup <<<"$1" | wc -l) == 1 ]] || fail "--setup is mentioned once in: $1"; }
has_all_votes() { says n3 'primgr --status' '| 3 of 3 |'; }

# Through HAProxy. Prints the name of the node that has committed.
write() {
  on lb root "psql -XAtq -h lb -p $write_port -U app -d postgres -c 'CREATE TABLE IF NOT EXISTS written ()' -c 'INSERT INTO written DEFAULT VALUES' \
    -c \"SELECT 'n' || split_part(host(inet_server_addr()), '.', 4)\" -v ON_ERROR_STOP=1"
}
writes_go_to() { [[ $(write 2>/dev/null) == "$1" ]]; }

# All that the health check must leave alone, which is all but two commands of repmgr.conf.
fingerprint() {
  local node
  for node in "${nodes[@]}"; do
    on "$node" root "find /etc/postgresql* /etc/repmgr* /etc/default/repmgrd /etc/sudoers* /var/lib/p*sql/*/* -maxdepth 3 -type f \
      \\( -path '/etc/*' -o -name '*.conf' \\) 2>/dev/null | sort | xargs grep -v -e ^follow_command -e ^failover_validation_command | cksum"
    on "$node" postgres "$pgbin/pg_dumpall -p $pgport --schema-only 2>/dev/null | grep -v 'restrict ' | cksum"
  done
}

bring_up() {
  local layout=() node
  ! is witness || layout=(--nodes 2 --witness --names "n1,n2,n3")
  ! is first-month || layout+=(--custom --ssh)
  # --status does not ask a lone standby for this setting, but doc/setup.md does, and a switchover on Red Hat needs it.
  if is first-month && is witness; then layout+=(--repmgr-set "pg_bindir = '%b'"); fi
  up --hosts "$kind" --bare "${layout[@]}" --repmgr-set 'reconnect_attempts = 2' --repmgr-set 'reconnect_interval = 2'
  # Debian's and PGDG's packages do not put pg_ctl into the PATH, but this machine may have it there.
  for node in "${nodes[@]}"; do on "$node" root 'rm -f /usr/local/bin/pg_ctl'; done
  lab/lab run-own-services conf.d
  ! is own-port || must lb root "sed -i 's/bind \*:5000/bind lb:$write_port/' /etc/haproxy/haproxy.cfg && systemctl restart haproxy"
}

web_answers() { says lb "curl -s -o /dev/null -w '%{http_code}' http://lb:8090$1" "$2"; }

check_web() {
  await 'the web application is served' web_answers / 200
  web_answers /admin 503 || fail 'the web application blocks its path'
}

count_listeners() { on lb root "ss -Hltn 'sport = :$write_port'" | wc -l; }

# refuses_second_listener FILE BIND: README's commands report a section that was left in that file, and do not restart HAProxy.
refuses_second_listener() {
  local file=/etc/haproxy/$1 before output
  before=$(on lb root 'systemctl show -P MainPID haproxy')
  on lb root "printf '%s\n' 'listen forgotten' '    bind $2' >>$file"
  ! output=$(lab/lab install-health-check 2>&1) || fail "README's commands refuse a second listener in $1"
  [[ $output == *"$file:"*"listen forgotten"* ]] || fail "README's commands say why they stop: $output"
  [[ $(on lb root 'systemctl show -P MainPID haproxy') == "$before" ]] || fail 'HAProxy is not restarted'
  on lb root "sed -i '/^listen forgotten/,\$d' $file"
}

# repmgrd connects again when a reload has changed a setting.
has_reloaded() {
  [[ $(sql "$1" "SELECT max(backend_start) > (pg_stat_file('$conf')).modification FROM pg_stat_activity WHERE application_name = 'repmgr'") == t ]]
}

install_health_check() {
  local before
  before=$(fingerprint)
  await 'the older section routes writes' says lb "psql -XAt -h lb -p $write_port -U app -d postgres -c 'SELECT 6 * 7'" 42
  check_web
  refuses_second_listener haproxy.cfg "*:$write_port"
  refuses_second_listener conf.d/forgotten.cfg ":$write_port,127.0.0.1:5432 # both"
  refuses_second_listener haproxy.cfg "*:$write_port-$((write_port + 2))"
  await '--status says that nothing uses primgr' says n2 'primgr --status' 'no load balancer has checked'
  # Neither a backup nor a comment is a listener.
  on lb root "cd /etc/haproxy && cp haproxy.cfg haproxy.cfg.bak && echo '#   bind *:$write_port' >>haproxy.cfg"
  lab/lab install-health-check >/dev/null
  [[ $(count_listeners) == 1 ]] || fail "one section listens on port $write_port"
  check_web
  await 'all nodes vote' has_all_votes
  expect_timing
  [[ $(fingerprint) == "$before" ]] || fail 'PostgreSQL, repmgr and sudo are unchanged'
  says n2 "grep ^follow_command $conf" 'primgr --prepare-follow' || fail 'follow_command has the fallback'
  says n2 "grep ^failover_validation_command $conf" 'primgr --validate-failover any' || fail 'repmgrd asks primgr before it promotes'
  await 'repmgrd has read the fallback' has_reloaded n2
  ! says lb 'haproxy -c -f /etc/haproxy/haproxy.cfg' WARNING || fail 'HAProxy has no warning'
  await 'HAProxy sends writes to n1' writes_go_to n1
  ! says n2 'primgr --status' 'no load balancer has checked' || fail '--status knows of HAProxy at once'
}

# README's line for scripts lets a job run on the primary alone.
check_once() {
  local guard user node ran
  guard=$(block README.md 'primgr' 'primgr --once')
  for user in root postgres backup; do
    ran=''
    for node in "${nodes[@]}"; do [[ -z $(on "$node" "$user" "$guard" 2>/dev/null) ]] || ran+=$node; done
    [[ $ran == "$1" ]] || fail "the job of $user runs on $1, and not on: $ran"
  done
  await "$1 is the real primary" says n3 'primgr --once real-primary' "$1"
}

starts_of_repmgrd() { sql n1 "SELECT count(*) FROM repmgr.events WHERE event = 'repmgrd_start'" "$repmgr_database"; }
has_started_after() { test "$(starts_of_repmgrd)" -gt "$1"; }

# A repmgrd counts as running before it has connected to the primary, and exits if the primary fails in between.
restart_repmgrd() {
  local before
  before=$(starts_of_repmgrd)
  lab/lab repmgrd "$1" restart
  await "repmgrd on $1 monitors the primary" has_started_after "$before"
}

add_bindir() {
  local node
  await 'the missing pg_bindir is the next step' says n1 'primgr --status | grep ^Next' 'set pg_bindir'
  for node in "${nodes[@]}"; do on "$node" root "echo \"pg_bindir = '$pgbin'\" >>$conf"; done
  for node in "${nodes[@]}"; do restart_repmgrd "$node"; done
}

add_time_limits() {
  local screen before prompt command node
  await 'the missing timeout is the next step' says n1 'primgr --status | grep ^Next' tcp_user_timeout
  screen=$(on n1 root 'primgr --status')
  [[ $screen != *--setup* ]] || fail "--status does not recommend --setup: $screen"
  before=$(starts_of_repmgrd)
  while read -r prompt command; do
    node=${prompt#root@}
    must "${node%#}" root "$command"
  done < <(grep '^    root@' <<<"$screen")
  await 'repmgrd has started again on every node' has_started_after "$((before + ${#nodes[@]} - 1))"
  await 'the cluster is HEALTHY' says n1 'primgr --status' HEALTHY
  says n1 'primgr --status' 'not rehearsed' || fail 'the failover is said not to be rehearsed'
}

add_key() {
  commands_of doc/security.md 'Keep the key in a file' | head -n 1 | follow
  local key node
  key=$(on n1 root 'tar -C /etc -c primgr | base64 -w 0')
  for node in n2 n3; do on "$node" root "echo $key | base64 -d | tar -C /etc -x"; done
  commands_of doc/security.md 'Keep the key in a file' | tail -n +2 | follow
  await 'the key is enforced' says n1 'primgr --status' 'is enforced'
}

# The lab's hosts keep the trust rules of repmgr's quickstart, of which it rightly warns.
follow_check_cluster() {
  local findings
  findings=$(on "$1" root 'primgr --check-cluster') || fail "--check-cluster finds no problem: $findings"
  mentions_setup_once "$findings"
  lab/lab apply-changes "$1" <<<"$findings"
  findings=$(on "$1" root 'primgr --check-cluster') || fail "--check-cluster still finds no problem: $findings"
  ! grep -E '^(WARNING|UNKNOWN)' <<<"$findings" | grep -v 'trusts the superuser' || fail 'the printed changes leave no warning'
}

has_new_primary() { [[ $(write 2>/dev/null) == n[23] ]]; }

count_rows() { sql "$1" 'SELECT count(*) FROM written'; }

# fail_over COMMAND…: which makes n1 fail.
fail_over() {
  local rows
  rows=$(count_rows n1)
  "$@"
  await 'a standby takes over' has_new_primary
  primary=$(write 2>/dev/null)
  on n1 root "systemctl restart $unit"
  await 'the old primary answers 509' answers n1 509
  # The kernel would give a second section half of these clients.
  for _ in {1..12}; do writes_go_to "$primary" || fail "writes stay on $primary"; done
  on lb root 'systemctl restart haproxy'
  await "writes go to $primary after a restart of HAProxy" writes_go_to "$primary"
  [[ $(count_rows n1) == "$rows" ]] || fail 'the old primary has received no write'
  says n1 'primgr --once 2>&1 >/dev/null' 'votes' || fail '--once gives the reason for Unknown'
  check_once "$primary"
}

reboot_all() {
  local node
  for node in "${nodes[@]}"; do [[ $node == "$primary" ]] || lab/lab poweroff "$node"; done
  lab/lab reboot "$primary"
  for node in "${nodes[@]}"; do [[ $node == "$primary" ]] || lab/lab boot "$node"; done
  await "writes go to $primary again" writes_go_to "$primary"
  await 'the cluster is HEALTHY after the reboot' says n3 'primgr --status' HEALTHY
}

# A client that connects for each write, and counts in /run/writes those that succeed and those that fail.
start_writer() {
  on lb root "systemd-run -q --unit writer --property RuntimeMaxSec=600 sh -c 'while :; do
    psql -Xq -h lb -p $write_port -U app -d postgres -c \"INSERT INTO written DEFAULT VALUES\" && echo ok; sleep 0.05; done >/run/writes 2>&1'"
}

stop_writer() {
  local failed
  on lb root 'systemctl stop writer'
  failed=$(on lb root 'grep -vx ok /run/writes') || true
  [[ -z $failed ]] || fail "no write fails: $failed"
  says lb 'cat /run/writes' ok || fail 'the client has written'
  echo "$(on lb root 'wc -l </run/writes') writes, and none has failed"
}

# on_each_in_turn NODE…: the commands on its standard input, which have the prompt of all nodes.
on_each_in_turn() {
  local commands node
  commands=$(cat)
  for node; do
    follow <<<"${commands//@n1,n2,n3/@$node}"
    await 'all nodes vote again' has_all_votes
  done
}

upgrade() {
  local node
  for node in "${nodes[@]}"; do on "$node" root 'echo a later version >>primgr'; done
  commands_of doc/upgrade.md 'Upgrade the health check' | on_each_in_turn "${others[@]}" "$primary"
  for node in "${nodes[@]}"; do
    # shellcheck disable=SC2016  # for the shell there
    on "$node" root 'cmp primgr /proc/$(systemctl show -P MainPID primgr)/exe' || fail "$node runs the new program"
  done
}

create_role() {
  local writers=$primary node commands
  ! is witness || writers+=,n3
  for node in ${writers//,/ }; do on "$node" root "echo $(base64 -w 0 deploy/primgr.sql) | base64 -d >primgr.sql"; done
  commands=$(commands_of doc/health-check.md 'Log in without superuser privileges')
  head -n 1 <<<"${commands/@n1#/@$writers#}" | follow
  tail -n +2 <<<"$commands" | on_each_in_turn "${others[@]}" "$primary"
  check_own_user
  commands_of doc/monitoring.md "PostgreSQL's log" | sed "s/@n1/@$writers/" | follow
  await 'the cluster is HEALTHY with that role' says n3 'primgr --status' HEALTHY
}

check_own_user() {
  local node query="SELECT DISTINCT usename FROM pg_stat_activity WHERE application_name = 'primgr'"
  for node in "${nodes[@]}"; do
    await "primgr on $node logs in as primgr" says "$node" "runuser -u postgres -- psql -XAtc \"$query\"" primgr
  done
}

# The standbys come first, which is the wrong order, and only postgres may read the key. Neither may cost a vote.
set_up() {
  local node
  if ! is own-role; then
    for node in "${others[@]}"; do
      says "$node" 'primgr --setup' 'primgr keeps running as postgres' || fail "--setup leaves the user of primgr on $node alone"
      await 'all nodes still vote' has_all_votes
    done
    on "$primary" root 'primgr --setup' >/dev/null
    for node in "${nodes[@]}"; do on "$node" root 'chgrp primgr /etc/primgr/cluster.key'; done
  fi
  echo "    root@n1,n2,n3# primgr --setup" | on_each_in_turn "$primary" "${others[@]}"
  check_own_user
  await 'the cluster is HEALTHY and rehearsed' says n3 'primgr --status | grep -c -e ^HEALTHY -e "is not rehearsed"' 1
  await 'the cluster is HEALTHY after --setup' says n3 'primgr --status' HEALTHY
}

# leave_open STATEMENT: in a transaction of a client.
leave_open() { on lb root "setsid psql -X -h lb -p $write_port -U app postgres -c ${1@Q}'; SELECT pg_sleep(300)' &>/dev/null &"; }

holds() { [[ $(sql "$primary" "SELECT $1") == t ]]; }

# The WAL of the standbys then nearly always ends within a record. Any commit would complete it, so the client has to wait for a lock.
crash_in_bulk_load() {
  sql n1 'SET ROLE app; CREATE TABLE bulk (line text)'
  leave_open 'LOCK commits IN SHARE MODE'
  await 'the client waits' holds "granted FROM pg_locks WHERE relation = 'commits'::regclass AND mode = 'ShareLock'"
  await 'the standbys have its commits' has_replicated "$(sql n1 'SELECT pg_current_wal_flush_lsn()')"
  leave_open 'INSERT INTO bulk SELECT repeat(md5(generate_series(1, 20000)::text), 20)'
  await 'the load is under way' holds "pg_relation_size('bulk') > 5e6"
  lab/lab kill n1
}

# Unlike `rejoin`, this adds no --yes. A repair that needs consent refuses, and is then printed with it.
rejoin_as_printed() {
  local command
  await '--status suggests to stop n1' says "$primary" 'primgr --status' 'root@n1# primgr --repair stop'
  advice_for n1 | follow
  await '--status suggests the rejoin' says "$primary" 'primgr --status' 'root@n1# primgr --repair rejoin'
  command=$(advice_for n1)
  step "$command"
  said=$(on n1 root "${command#*# }" 2>&1) && return
  [[ $said == *--yes* ]] || fail "the printed rejoin works: $said"
  await '--status asks for consent' says "$primary" 'primgr --status' "$command --yes"
  follow <<<"$command --yes"
}

# The manual has Debian's paths.
switch_back() {
  lab/lab follow-check-cluster
  await_healthy
  said=$(lab/lab type n1 postgres "$(commands_of doc/operations.md 'Switchover' | cut -d ' ' -f 2-)" 2>&1) || fail "the switchover works: $said"
  primary=n1
}

# As "Reboot a host" in doc/operations.md says.
reboot_primary() {
  must "$primary" postgres "$pgbin/repmgr -f $conf service pause"
  lab/lab reboot "$primary"
  await "writes go to $primary again" writes_go_to "$primary"
  must "$primary" postgres "$pgbin/repmgr -f $conf service unpause"
}

# live_through WHAT COMMAND…
live_through() {
  step "$1"
  "${@:2}"
  await_commits
  await_healthy
  count_commits
}

boot_id_of_daemon() { on "$1" root "cat /proc/\$(systemctl show -P MainPID primgr)/root/proc/sys/kernel/random/boot_id"; }

reboot_follower() {
  local before
  before=$(boot_id_of_daemon "$1")
  lab/lab reboot "$1"
  await "$1 knows the primary again" says "$1" 'primgr --once real-primary' "$primary"
  [[ $(boot_id_of_daemon "$1") != "$before" ]] || fail "the daemon on $1 sees a new boot ID"
}

live_first_month() {
  level=health-check primary=n1
  start_client "host=lb port=$write_port"
  step 'a crash in an open transaction, and the return of the old primary'
  fail_over crash_in_bulk_load
  live_through 'the rejoin' rejoin_as_printed
  live_through 'a switchover back' switch_back
  live_through 'a reboot of a standby' reboot_follower n2
  ! is witness || live_through 'a reboot of the witness' reboot_follower n3
  live_through 'a reboot of the primary' reboot_primary
  check_once n1
}

step "$kind hosts with repmgr and HAProxy"
bring_up
step 'the health check'
install_health_check
check_once n1
step 'the changes that --status asks for'
is witness || add_bindir
add_time_limits
if is first-month; then
  live_first_month
  exit
fi
step 'a key, and the changes that --check-cluster asks for'
add_key
checks=()
for node in "${nodes[@]}"; do
  follow_check_cluster "$node" &
  checks+=($!)
done
for check in "${checks[@]}"; do wait "$check"; done
await 'the cluster is still HEALTHY' says n1 'primgr --status' HEALTHY
step 'a failover, and the return of the old primary'
fail_over lab/lab kill n1

mapfile -t others < <(printf '%s\n' "${nodes[@]}" | grep -vx "$primary")
step 'a rejoin'
rejoin n1
step 'a reboot of all hosts'
before=$(fingerprint)
reboot_all
check_once "$primary"
step 'an upgrade'
start_writer
upgrade
[[ $(fingerprint) == "$before" ]] || fail 'PostgreSQL, repmgr and sudo are still unchanged'
if is own-role; then
  step 'a role by hand'
  create_role
fi
step '--setup'
set_up
stop_writer
