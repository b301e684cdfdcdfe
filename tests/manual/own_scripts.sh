#!/bin/bash
# own_scripts.sh: the health check beside the operator's own scripts, on hosts where only postgres can read repmgr.conf. Each kind of
# user runs --once, and follow_command takes several forms, the last being a script as doc/failover.md shows it.
# play:
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"

readonly script=/usr/local/bin/follow.sh program=/usr/local/bin/primgr

on_all() {
  local node
  for node in "${nodes[@]}"; do must "$node" root "$1"; done
}

once_gives() { [[ $(on "$1" "$2" "primgr --once $3 2>&1; echo \$?") == "$4"$'\n'"$5" ]]; }

check_once() {
  local user
  step '--once for each user'
  on_all 'useradd --no-create-home --home-dir /var/tmp alice'
  for user in root postgres alice; do
    await "n1 is Primary for $user" once_gives n1 $user state Primary 0
    await "n2 is Standby for $user" once_gives n2 $user state Standby 1
    await "$user gets the primary" once_gives n2 $user primary n1 0
    await "$user gets the real primary" once_gives n2 $user real-primary n1 0
  done
}

check_once_without_daemon() {
  local subject
  must n3 root 'systemctl stop primgr'
  await 'the owner needs no daemon' once_gives n3 postgres state Standby 1
  for subject in state primary real-primary; do
    said=$(on n3 alice "primgr --once $subject" 2>&1) || true
    [[ $said == *"$conf: cannot read it"* ]] || fail "--once $subject gives its reason: $said"
  done
  said=$(on n3 alice 'primgr --status' 2>&1) || true
  [[ $said == *'systemctl restart primgr'* ]] || fail "--status knows that this is a database host: $said"
  must n3 root 'systemctl start primgr'
}

set_follow_command() { on_all "sed -i \"s#^follow_command.*#follow_command='$1'#\" $conf"; }

check_password() {
  step 'a password before a plain command'
  set_follow_command "PGPASSWORD=sesame repmgr standby follow -f $conf --upstream-node-id=%n"
  await '--status asks for the fallback' says n2 'primgr --status' 'follow_command on n1, n2 and n3 needs'
  said=$(on n2 root 'primgr --check-cluster; primgr --status --json') || true
  [[ $said != *sesame* ]] || fail "the password is not shown: $said"
  [[ $(grep -c '^WARNING.*bulk load' <<<"$said") == 1 ]] || fail "--check-cluster warns once: $said"
}

use_script() {
  local node calls
  step 'a script that always exits with 0'
  set_follow_command "$program --prepare-follow %n; $script %n || $program --repair follow --unattended"
  await 'the forecast names the exit status' says n1 'primgr --status' 'exit status'
  calls=$(block doc/failover.md 'A failure in the middle of a WAL record' --prepare-follow)
  for node in "${nodes[@]}"; do printf '%s\n' '#!/bin/sh' "$calls" 'exit 0' | put "$node" $script; done
  on_all "chmod 755 $script"
  set_follow_command "$script %n"
}

# With node_name and conninfo, the daemon needs no repmgr.conf.
move_repmgr_conf() {
  local node database role=primary moved=/etc/postgresql/repmgr.conf
  step 'repmgr.conf in an unusual place'
  database=$(on n1 root "grep ^conninfo $conf | grep -oE '(port|dbname)=\\w+' | xargs")
  on_all "mv $conf $moved && sed -i 's|$conf|$moved|' $moved $script /etc/default/repmgrd && systemctl restart primgr"
  await '--once names the wrong guess' says n1 'primgr --once' 'has found no repmgr.conf'
  for node in "${nodes[@]}"; do
    must "$node" postgres "repmgr -f $moved $role register --force"
    role=standby
    printf '%s\n' "node_name = $node" "conninfo = 'host=/var/run/postgresql $database user=postgres'" | put "$node" /etc/primgr.conf
  done
  on_all 'systemctl restart repmgrd primgr'
  await '--status asks for repmgr_conf' says n1 'primgr --status' 'On n1, n2 and n3, only the daemon finds'
  on_all "echo 'repmgr_conf = $moved' >>/etc/primgr.conf && systemctl restart primgr"
  await_healthy
  ! says n1 'primgr --status' Warning || fail 'no warning is left'
}

# The record is larger than the buffers of the connections, so the stopped WAL receivers get only its beginning.
crash_within_record() {
  local node
  step 'a crash within a WAL record'
  for node in n2 n3; do must $node root "pkill -STOP -f ': [w]alreceiver'"; done
  sql n1 "SELECT pg_logical_emit_message(true, 'x', repeat('x', 30000000))" >/dev/null
  lab/lab kill n1
  for node in n2 n3; do must $node root "pkill -CONT -f ': [w]alreceiver'"; done
  await 'the other standby follows, so that the new primary has a quorum' print_primary n1
}

level=health-check
up --hosts debian --custom --no-setup --postgres-set 'wal_keep_size = 1GB' \
  --repmgr-set 'reconnect_attempts = 3' --repmgr-set 'reconnect_interval = 1' \
  --repmgr-set "pg_bindir = '$(dirname "$(printf '%s\n' /usr/lib/postgresql/*/bin/repmgr | sort -V | tail -n 1)")'" \
  --repmgr-set "conninfo = 'host=%n user=repmgr dbname=repmgr connect_timeout=2 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=3000'"
primary=n1
check_once
check_once_without_daemon
check_password
use_script
move_repmgr_conf
crash_within_record
