#!/bin/bash
# install_command.sh: --install on custom hosts that have only the binary. It tries the refusals, an interruption, several nodes at once,
# a host without a superuser's login, the upgrade, the removal and a new node. As root, in a built checkout.
# play in CI:
# shellcheck disable=SC2016  # the hosts' shells expand these
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/../manual/player.sh"

# What --install may change on a host.
fingerprint() {
  on "$1" root "ls /etc/systemd/system /usr/local/bin /var/lib; cat /etc/primgr.conf $conf" 2>/dev/null || true
}

# refuses HOST USER OPTIONS TEXT: --install fails with that text, and changes nothing.
refuses() {
  local before
  before=$(fingerprint "$1")
  ! said=$(on "$1" "$2" "/run/lab/primgr --install $3" 2>&1) || fail "--install $3 is refused with: $4"$'\n'"$said"
  [[ $said == *"$4"* ]] || fail "the refusal says: $4"$'\n'"$said"
  [[ $(fingerprint "$1") == "$before" ]] || fail "nothing is changed before: $4"
}

# installs HOST OPTIONS TEXT
installs() {
  must "$1" root "./primgr --install $2"
  [[ $said == *"$3"* ]] || fail "--install $2 on $1 says: $3"$'\n'"$said"
}

try_refusals() {
  step 'refusals'
  refuses n1 postgres '' 'run this command as root'
  must n1 root "mv $conf /root/"
  refuses n1 root '' 'set repmgr_conf in /etc/primgr.conf'
  must n1 root "mv /root/repmgr.conf $conf && echo 'vote_leas = 1s' >/etc/primgr.conf"
  refuses n1 root '' '/etc/primgr.conf:1: unknown key'
  must n1 root "echo 'cluster_key_file = /etc/shadow' >/etc/primgr.conf"
  refuses n1 root '' 'for the user postgres'
  must n1 root "echo 'listen = *:$pgport' >/etc/primgr.conf"
  refuses n1 root '' "another process listens on port $pgport"
  must n1 root 'rm /etc/primgr.conf && touch /var/lib/primgr-nodes'
  refuses n1 root '' 'primgr --setup'
  must n1 root 'rm /var/lib/primgr-nodes'
  lab/lab cut n1
  refuses n1 root '' 'a firewall may block TCP port 5999'
  lab/lab heal n1
}

# n3 admits only repmgr's role, which loses SUPERUSER.
withdraw_superuser() {
  sql n1 'ALTER ROLE ha_admin NOSUPERUSER REPLICATION; GRANT pg_read_all_stats TO ha_admin; GRANT USAGE ON SCHEMA repmgr TO ha_admin;
    GRANT ALL ON ALL TABLES IN SCHEMA repmgr TO ha_admin' "$repmgr_database"
  await 'n3 has the change' lacks_superuser n3
  must n3 root "sed -i '1i local all postgres reject' /etc/postgresql/*/main/pg_hba.conf && systemctl reload $unit"
}
lacks_superuser() { [[ $(sql "$1" "SELECT rolsuper FROM pg_roles WHERE rolname = 'ha_admin'") == f ]]; }

install_everywhere() {
  local n2
  step 'an interruption, and two nodes at once'
  put n1 /root/killer/systemctl <<'END'
#!/bin/sh
[ "$1" != enable ] || exec kill -9 $PPID
exec /usr/bin/systemctl "$@"
END
  ! on n1 root 'chmod 755 killer/systemctl && PATH=/root/killer:$PATH ./primgr --install --timing fast' &>/dev/null || fail 'the run is killed'
  on n2 root './primgr --install --timing fast' >"$LAB_DIR/n2.out" 2>&1 &
  n2=$!
  installs n1 '--timing fast' 'timeouts in conninfo'
  wait "$n2" || fail "--install works on n2: $(<"$LAB_DIR/n2.out")"

  step 'a host without a superuser'
  withdraw_superuser
  installs n3 '--timing fast' 'primgr does not work here yet'
  [[ $said == *'GRANT EXECUTE'* && $said == *'kill -HUP'* ]] || fail "the grants are named, and repmgrd is reloaded: $said"
  put n3 /etc/primgr.conf <<<"conninfo = 'host=/run/postgresql port=$pgport user=ha_admin dbname=$repmgr_database passfile=/var/lib/postgresql/.pgpass'"
  must n3 root 'systemctl restart primgr'
  await 'all nodes vote' says n1 'primgr --status' '| 3 of 3 |'
  installs n1 --json '"changed":false'
  refuses n1 root '--timing tolerant' 'Change the timing'
  says n1 'primgr --repair register' "nothing was changed: conninfo in $conf lacks" || fail 'the timeouts are registered only after the edit'
}

upgrade_primary() {
  step 'an upgrade'
  must n1 root 'echo newer >>primgr'
  installs n1 '' 'systemctl restart primgr'
  must n1 root 'cmp primgr "/proc/$(systemctl show -P MainPID primgr)/exe" && test ! -e /etc/primgr.conf'
  await 'n1 is the primary' answers n1 200
}

# Without the other nodes, it would get the tolerant timing.
replace_standby() {
  step 'a removal, and a new node'
  installs n2 --remove 'kill -HUP'
  must n2 root "grep -E '^failover *= *.?manual' $conf"
  said=$(diff <(grep -v '^failover *=' <<<"$untouched") <(fingerprint n2 | grep -v '^failover *=')) || fail "n2 is otherwise as before: $said"
  installs n2 --json '"source":"cluster"'
  [[ $said == *'"voteLeaseSeconds":4.0'* ]] || fail "n2 gets the fast timing: $said"
  await 'all nodes vote' says n1 'primgr --status' '| 3 of 3 |'
}

# The user primgr exists, but the server has no such role.
upgrade_after_make_install() {
  step 'an upgrade and a removal after make install'
  # The hosts cannot see a checkout below /root.
  mkdir "$LAB_DIR/source"
  cp -r --parents tools/install-files deploy doc ./*.md primgr.conf.example {lab,tests,node/peers}/README.md bench/results.* "$LAB_DIR/source"
  installs n2 --remove 'Done on n2'
  must n2 root "useradd --system primgr && /run/lab/source/tools/install-files install /run/lab/primgr /usr/local /usr/local && systemctl daemon-reload"
  must n2 root 'echo newer >>primgr'
  installs n2 '' 'Install this program'
  must n2 root 'cmp primgr /usr/local/bin/primgr && pgrep -u postgres -x primgr'
  installs n2 '--remove --dry-run' 'make uninstall'
  must n2 root "/run/lab/source/tools/install-files uninstall /usr/local && ! systemctl is-active primgr"
  installs n2 '' 'Done on n2'
  await 'all nodes vote' says n1 'primgr --status' '| 3 of 3 |'
}

# The restart would put the file's timing into force, and nobody can tell whether it is that of the cluster.
lose_timing() {
  step 'an upgrade after the timing was deleted from the file'
  must n2 root "echo 'vote_lease = 5s' >/etc/primgr.conf && systemctl restart primgr && : >/etc/primgr.conf"
  await 'n2 answers' answers n2 202
  must n3 root 'systemctl stop primgr'
  refuses n2 root '' 'vote_lease = 5s'
}

up --hosts debian --custom --bare
lab/lab run-own-services
for node in "${nodes[@]}"; do must "$node" root 'cp /run/lab/primgr .'; done
untouched=$(fingerprint n2)
installs n2 --dry-run 'This was a dry run'
[[ $(fingerprint n2) == "$untouched" ]] || fail 'a dry run changes nothing'
try_refusals
install_everywhere
upgrade_primary
replace_standby
upgrade_after_make_install
lose_timing
