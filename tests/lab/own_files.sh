#!/bin/bash
# own_files.sh: --install, --setup and --check-cluster on custom hosts whose repmgr.conf, follow_command and unit are not the usual ones.
# As root, in a built checkout.
# play:
# shellcheck disable=SC2016  # the hosts' shells expand these
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/../manual/player.sh"

readonly service=/etc/systemd/system/primgr.service

fingerprint() { on "$1" root 'find /etc/repmgr.conf /etc/postgresql /etc/primgr.conf /etc/systemd/system /usr/local/bin/primgr /home /var/local -type f | sort | xargs cksum' 2>/dev/null || true; }

# refuses HOST OPTIONS TEXT: the command fails with that text, and changes nothing.
refuses() {
  local before
  before=$(fingerprint "$1")
  ! said=$(on "$1" root "./primgr $2" 2>&1) || fail "$2 is refused with: $3"$'\n'"$said"
  [[ $said == *"$3"* ]] || fail "the refusal says: $3"$'\n'"$said"
  [[ $(fingerprint "$1") == "$before" ]] || fail "nothing is changed before: $3"
}

# prints HOST OPTIONS TEXT
prints() {
  must "$1" root "./primgr $2"
  [[ $said == *"$3"* ]] || fail "$2 on $1 says: $3"$'\n'"$said"
}

has_registered_repmgrd() { [[ $(sql "$1" 'SELECT repmgr.repmgrd_is_running()' "$repmgr_database") == t ]]; }

# run_repmgrd_with NODE FILE
run_repmgrd_with() {
  must "$1" root "systemctl stop repmgrd && sed -i 's|^REPMGRD_CONF=.*|REPMGRD_CONF=$2|' /etc/default/repmgrd && systemctl start repmgrd"
  await "repmgrd runs on $1" has_registered_repmgrd "$1"
}

find_file_of_repmgrd() {
  step 'repmgrd reads another file'
  must n3 root "cp -p $conf /etc/postgresql/repmgr.conf && cp -p $conf /var/local/other.conf && chmod 644 /var/local/other.conf && cp /bin/sh /var/local/repmgrd"
  on n3 root 'setsid runuser -u nobody -- /var/local/repmgrd -c "sleep 300; :" -f /var/local/other.conf </dev/null &>/dev/null &'
  await 'another user runs a process of that name' on n3 root 'pgrep -u nobody -x repmgrd'
  prints n3 '--install --dry-run' 'This was a dry run'
  run_repmgrd_with n3 /etc/postgresql/repmgr.conf
  refuses n3 --install "repmgrd reads /etc/postgresql/repmgr.conf, but primgr uses $conf. Set repmgr_conf"
  refuses n3 --setup 'repmgrd reads /etc/postgresql/repmgr.conf'
  must n3 root "ln -f /etc/postgresql/repmgr.conf $conf"
  refuses n3 --install 'repmgrd reads /etc/postgresql/repmgr.conf'
  must n3 root "rm $conf"
  refuses n3 --install 'repmgrd runs with /etc/postgresql/repmgr.conf (as postgres): set repmgr_conf'
  must n3 root "ln -s /etc/postgresql/repmgr.conf $conf"
}

# n2 has a password in follow_command, and its repmgr.conf in /home.
prepare_home_and_password() {
  password=$(on n2 postgres 'grep ha_admin ~/.pgpass | head -n 1 | cut -d: -f5')
  must n2 root "install -d -m 700 -o postgres /home/postgres && mv $conf /home/postgres && ln -s /home/postgres/repmgr.conf $conf"
  must n2 root "sed -i --follow-symlinks \"s/^follow_command *= *'/&PGPASSWORD=$password /\" $conf"
  run_repmgrd_with n2 /home/postgres/repmgr.conf
}

check_cluster() { on "$1" root 'primgr --check-cluster' >"$LAB_DIR/$1.out" 2>&1 || true; }
expect_finding() { grep -qE "$2" "$LAB_DIR/$1.out" || fail "--check-cluster on $1 says: $2"$'\n'"$(<"$LAB_DIR/$1.out")"; }

check_each_host() {
  local node
  step '--check-cluster with a script, a password in follow_command, and a file that repmgrd does not read'
  put n1 /usr/local/bin/follow <<<$'#!/bin/sh\nexec repmgr standby follow --upstream-node-id=$1'
  must n1 root "chmod 755 /usr/local/bin/follow && sed -i \"s,^follow_command.*,follow_command='/usr/local/bin/follow %n',\" $conf"
  # This leaves the password for all logins but those for replication.
  must n2 postgres "sed -i 's/^\([^:]*:[^:]*\):[^:]*:ha_admin:/\1:$repmgr_database:ha_admin:/' .pgpass"
  must n3 root "rm $conf && cp -p /etc/postgresql/repmgr.conf $conf"
  for node in "${nodes[@]}"; do check_cluster "$node" & done
  wait
  expect_finding n1 '^WARNING +n1: .*--prepare-follow'
  expect_finding n2 '^PROBLEM +n2: The WAL receiver could not log in to n3'
  ! grep -F -e "$password" -e 'could not follow' "$LAB_DIR/n2.out" || fail 'repmgr logs in with the password, which is not shown'
  expect_finding n3 '^WARNING +n3: repmgrd reads /etc/postgresql/repmgr.conf'
  refuses n3 --install 'to the file of repmgrd and restart primgr'
  must n3 root "echo 'repmgr_conf = /etc/postgresql/repmgr.conf' >>/etc/primgr.conf && systemctl restart primgr"
  prints n3 --install 'Nothing is missing'

  step 'the WAL receiver gets the password from repmgr.nodes'
  sql n1 "UPDATE repmgr.nodes SET conninfo = conninfo || ' password=$password'" "$repmgr_database"
  await 'n2 has the change' says n2 "runuser -u postgres -- psql -XAt -p $pgport -c 'TABLE repmgr.nodes' $repmgr_database" password=
  check_cluster n2
  expect_finding n2 '^ok +n2: repmgr can log in to every other node'
}

runs_with() { [[ $(on "$1" root 'ps -o args= -p "$(systemctl show -P MainPID primgr)"') == "/usr/local/bin/primgr $2" ]]; }

keep_arguments() {
  local arguments='--config /var/local/primgr.conf --log-format json'
  step 'an upgrade of a unit with arguments'
  must n3 root "mv /etc/primgr.conf /var/local && sed -i 's|^ExecStart=.*|& $arguments\nNice=1|' $service && systemctl daemon-reload && systemctl restart primgr"
  refuses n3 --install 'Run this command with --config /var/local/primgr.conf'
  prints n3 '--install --config /var/local/primgr.conf' 'by a unit without Nice=1'
  runs_with n3 "$arguments" || fail "the daemon keeps its arguments: $said"
  must n3 root 'systemctl reload primgr'
  prints n3 '--install --config /var/local/primgr.conf --json' '"changed":false'

  step 'a drop-in for the JSON log'
  block doc/monitoring.md "The log" ExecStart | put n1 "$service.d/override.conf"
  must n1 root "sed -i 's|^ExecStart=.*|& \$OPTIONS|' $service && systemctl daemon-reload"
  prints n1 --install 'systemctl restart primgr'
  runs_with n1 '--log-format json' || fail 'the drop-in stays in force'
}

remove_from_home() {
  step 'a removal'
  await 'the removal warns of the primary' says n1 './primgr --install --remove --dry-run' 'all writes through it stop'
  await 'it warns of a standby' says n2 './primgr --install --remove --dry-run --json' 'a load balancer checks n2'
  prints n2 '--install --remove' 'Done on n2'
  [[ $said == 'Warning: a load balancer checks n2.'* ]] || fail "the warning comes first: $said"
  must n2 root 'rm /etc/primgr.conf'
  must n2 root "grep \"^failover.*'manual'\" $conf && sed -i --follow-symlinks \"/^failover/s/'manual'/automatic/\" $conf"
  diff <(echo "$untouched") <(fingerprint n2) || fail 'n2 is as before, but for the manual failover'
}

up --hosts debian --custom --bare --repmgr-set "pg_bindir = '%b'" \
  --repmgr-set "conninfo = 'host=%n user=repmgr dbname=repmgr connect_timeout=2 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=3000'"
lab/lab run-own-services
for node in "${nodes[@]}"; do must "$node" root 'cp /run/lab/primgr .'; done
find_file_of_repmgrd
prepare_home_and_password
untouched=$(fingerprint n2)
lab/lab install-health-check >/dev/null
await 'the cluster is HEALTHY' says n1 'primgr --status' HEALTHY
must n3 root "test ! -e $service.d/home.conf"
prints n2 '--install --json' '"changed":false'
check_each_host
keep_arguments
await 'all nodes vote' says n1 'primgr --status' '| 3 of 3 |'
remove_from_home
