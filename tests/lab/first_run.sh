#!/bin/bash
# first_run.sh: installs only the health check by hand on a lab of its own, on hosts for which primgr's guesses are wrong. It follows
# what --status and doc/health-check.md print, and then adds a second cluster. As root, in a built checkout.
# play:
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/../manual/player.sh"

readonly second='primgr --config /etc/primgr/second.conf'

# expect HOST COMMAND TEXT: waits until the output of root's command has that text, and leaves the output in `said`.
expect() {
  local end=$((SECONDS + patience))
  until said=$(on "$1" root "$2" 2>&1) || true; [[ $said == *"$3"* ]]; do
    ((SECONDS < end)) || fail "on $1, $2 prints: $3"$'\n'"$said"
    sleep 0.5
  done
}

# expect_guess HOST PRIMGR TEXT: the next step has that text, and no command is suggested.
expect_guess() {
  expect "$1" "$2 --status | grep '^Next step'" "$3"
  said=$(on "$1" root "$2 --status") || true
  echo "$said"
  ! grep -q -e '^    [a-z]*@' -e 'is not running' <<<"$said" || fail 'no repair is suggested, and no server is called stopped'
}

# n1 has its repmgr.conf beside postgresql.conf, n2 asks for passwords, and n3 has its socket in /tmp.
make_guesses_wrong() {
  on n1 root "mv /etc/repmgr.conf $settings/ && hostname db-n1"
  on n1 postgres "psql -Xqc \"ALTER ROLE postgres PASSWORD 'secret'\""
  on n2 postgres "umask 077; echo 'localhost:*:*:postgres:secret' >.pgpass &&
    sed -i -E '/^local/s/(peer|trust)\$/scram-sha-256/' $settings/pg_hba.conf && psql -XAtqc 'SELECT pg_reload_conf()'" >/dev/null
  on n3 root "echo \"unix_socket_directories = '/tmp'\" >>$settings/postgresql.conf && systemctl restart $unit"
}

# No daemon finds a primary yet, so primgr's checks would stop all writes. --install lets the daemon of n3 see /tmp.
install_without_switching() {
  local before
  before=$(on lb root 'systemctl show -P MainPID haproxy')
  lab/lab install-health-check &>/dev/null || fail 'the daemons are installed'
  [[ $(on lb root 'systemctl show -P MainPID haproxy') == "$before" ]] || fail "README's commands stop before they restart HAProxy"
}

follow_status() {
  local setting host
  expect_guess n1 primgr "has found no repmgr.conf"
  [[ $said == *"$settings/repmgr.conf"* ]] || fail 'the file is listed as a candidate'

  expect_guess n2 primgr 'Set conninfo in /etc/primgr.conf'
  setting=$(grep '^Next step' <<<"$said" | cut -d '`' -f 2)
  on n2 root "echo \"$setting\" >>/etc/primgr.conf && systemctl restart primgr"

  expect_guess n2 primgr 'primgr on n1 has found no repmgr.conf'
  on n1 root "echo 'repmgr_conf = $settings/repmgr.conf' >>/etc/primgr.conf && systemctl restart primgr"
  expect n3 'primgr --status' '| 3 of 3 |'
  for host in n2 n3; do expect "$host" 'primgr --check-cluster | grep ^ok' 'primgr can open a new connection'; done
}

# With the PATH of Debian's cron.
check_cron_job() {
  local job host ran=''
  job=$(block doc/command-line.md 'Use in shell scripts' PATH=)$'\necho ran'
  for host in "${nodes[@]}"; do ran+=$host:$(on "$host" postgres "PATH=/usr/bin:/bin; $job"); done
  [[ $ran == n1:rann2:n3: ]] || fail "the job runs only on n1: $ran"
  ! on n1 postgres "${job/primgr --once/missing-primgr}" 2>/dev/null || fail 'the job fails if primgr is missing'
}

# Its primary is n2.
create_second_cluster() {
  local id host data=/var/lib/postgresql/second repmgr='repmgr -q -f /etc/repmgr-second.conf'
  local start="$pgbin/pg_ctl -s -D $data -l second.log start"
  for id in 1 2 3; do
    on "n$id" root "printf '%s\n' node_id=$id node_name=n$id \"conninfo='host=n$id port=5433 user=repmgr dbname=repmgr'\" \
      \"data_directory='$data'\" \"pg_bindir='$pgbin'\" >/etc/repmgr-second.conf"
  done
  on n2 postgres "$pgbin/initdb -N -A trust -D $data -E UTF8 &&
    printf '%s\n' port=5433 \"listen_addresses='*'\" wal_keep_size=128MB >>$data/postgresql.conf &&
    echo 'host repmgr,replication repmgr samenet trust' >>$data/pg_hba.conf && $start &&
    createuser -p 5433 -s repmgr && createdb -p 5433 repmgr && $repmgr primary register" >/dev/null
  for host in n1 n3; do
    on "$host" postgres "$repmgr -h n2 -p 5433 -U repmgr -d repmgr standby clone -c && $start && $repmgr standby register" >/dev/null
  done
}

# The sections of both clusters share a file.
route_both_clusters() {
  must lb root "printf 'global\\n    user haproxy\\n' >/etc/haproxy/haproxy.cfg && ./primgr --haproxy n1"
  must lb root "$(quoted doc/health-check.md 'A second cluster on the same hosts' --haproxy)"
  [[ $(on lb root "ss -Hltn 'sport = :5000 or sport = :7000'" | wc -l) == 2 ]] || fail 'the clusters have different ports'
}

forget_peer_port() {
  local host
  for host in "${nodes[@]}"; do
    on "$host" root 'sed -i s/^peer_port/#peer_port/ /etc/primgr/second.conf && systemctl stop primgr@second &&
      rm -r /var/lib/primgr/second /run/primgr/second && systemctl start primgr@second'
  done
  for host in n2 n3; do
    expect_guess "$host" "$second" 'Set peer_port in /etc/primgr/second.conf'
    said=$(on "$host" root "$second --once real-primary" 2>&1) && fail 'no primary is named'
    [[ $said == *peer_port* ]] || fail '--once names peer_port'
  done
  for host in "${nodes[@]}"; do
    on "$host" root 'sed -i s/^#peer_port/peer_port/ /etc/primgr/second.conf && systemctl reload primgr@second'
  done
  expect n3 "$second --status" '| 3 of 3 |'
}

step 'hosts that differ from the guesses'
# The fast timing needs no primgr.conf, without which the daemon does not try ~/.pgpass.
up --hosts debian --bare --timing fast
lab/lab run-own-services
settings=/etc/postgresql/$(basename "${pgbin%/bin}")/main
make_guesses_wrong
lab/lab install-by-hand
expect_guess n3 primgr 'PrivateTmp=no'
install_without_switching
step 'the steps of --status'
follow_status
check_cron_job
step 'a second cluster'
create_second_cluster
recipe doc/health-check.md 'A second cluster on the same hosts'
for node in "${nodes[@]}"; do block doc/health-check.md 'A second cluster on the same hosts' listen | put "$node" /etc/primgr/second.conf; done
must n1 root 'cp /run/lab/primgr .'
play --install
expect n1 "$second --status" 'Primary: '
play
expect n1 "$second --status" '| 3 of 3 |'
expect n1 "$second --once real-primary" n2
expect n1 "$second --check-config" "vote_lease = '14s'"
expect n2 'primgr --once real-primary' n1
route_both_clusters
step 'the same without peer_port'
forget_peer_port
