#!/bin/bash
# haproxy_command.sh: `primgr --haproxy` with a real HAProxy and systemd: a start that fails, the file's attributes, sections that were
# pasted, the generated file, and the package. As root, in a built checkout.
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/../manual/player.sh"

readonly file=/etc/haproxy/haproxy.cfg

main_pid() { on lb root 'systemctl show -P MainPID haproxy'; }
checksum() { on lb root "cksum <$file"; }
reaches() { on lb root "PGCONNECT_TIMEOUT=3 psql -XAt -h lb -p $1 -U app -d postgres -c 'SELECT 1'"; }

# refuses TEXT ARGUMENTS: the command fails with that text, and leaves the file as it is.
refuses() {
  local before
  before=$(checksum)
  ! said=$(on lb root "./primgr --haproxy $2" 2>&1) || fail "--haproxy $2 fails: $said"
  [[ $said == *"$1"* && $(checksum) == "$before" ]] || fail "--haproxy $2 says \"$1\", and changes nothing: $said"
}

# has_running COUNT PATTERN: that many servers of the running process match.
has_running() { [[ $(on lb root "echo '@1 show servers state' | socat - /run/haproxy-master.sock | grep -cE '$2'") == "$1" ]]; }

play_refusals() {
  step 'what stops the first run'
  refuses "--bind '*:5000'" n1
  must lb root "sed -i '/^listen old_write/,\$d' $file"
  refuses 'no answer from http://n1:5998' n1:5998
  refuses 'location north' "'n1?site=north'"
  must lb root 'systemd-run --unit other socat TCP-LISTEN:5001,fork /dev/null'
  await 'another program listens' says lb 'ss -Hltn' :5001
  refuses 'in use by socat' n1
  must lb root 'systemctl stop other'
}

play_failed_start() {
  local drop_in=/etc/systemd/system/haproxy.service.d/test.conf
  step 'HAProxy does not start with the new file'
  printf '%s\n' '[Service]' "ExecStartPre=/bin/sh -c '! grep -q postgres_write $file'" | put lb $drop_in
  must lb root 'systemctl daemon-reload'
  refuses 'HAProxy is running' n1
  must lb root "curl -fsS http://lb:8080 && rm $drop_in $file.~1~ && systemctl daemon-reload"
}

play_first_run() {
  local before
  step 'the first run, through a link'
  must lb root "mv $file /etc/real.cfg && ln -s /etc/real.cfg $file && chown haproxy: $file && chmod 640 $file"
  before=$(checksum)
  must lb root './primgr --haproxy n1'
  [[ $(on lb root "cksum <$file.~1~") == "$before" ]] || fail 'the old file is kept'
  must lb root "test -L $file && stat -Lc '%U %a' $file $file.~1~ | uniq && ! ls -A /etc/haproxy | grep primgr"
  [[ $said == 'haproxy 640' ]] || fail "both files have the owner and the mode: $said"
  await 'clients can write' reaches 5000
}

# Without a `stats socket`, only the master process's socket leads to HAProxy.
play_pasted_sections() {
  local before
  step 'sections that were pasted, and are out of date'
  must lb root "curl -fsS http://n1:5999/haproxy.cfg?sections >$file && sed -i 's| -f /run/lab/[a-z.-]*||' /etc/default/haproxy &&
    sed -i 's/postgres_/pg_/g; s/server n2 .*/server n2 127.0.0.2:5432 check/; s/server n3 .*/server gone 127.0.0.3:5432 check/' $file &&
    systemctl reset-failed haproxy && systemctl restart haproxy"
  before=$(main_pid)
  must lb root './primgr --haproxy n1'
  has_running 0 ' gone ' || fail "the removed node is gone: $said"
  await 'the moved and the added node serve reads' has_running 2 'pg_read [0-9]+ n[23] 10[.0-9]+ 2 0 '
  [[ $(main_pid) == "$before" ]] || fail 'HAProxy is not restarted'
}

play_generated_file() {
  step 'the generated file, for a stopped HAProxy'
  must lb root 'systemctl stop haproxy && ./primgr --haproxy n1 --dedicated haproxy --bind \*:5432'
  await 'clients can read' reaches 5433
  must lb root './primgr --haproxy n2 --dedicated haproxy | grep "Nothing was changed"'
}

play_package() {
  step 'the package'
  VERSION=$(./primgr --version | cut -d ' ' -f 2) OUT=$LAB_DIR DPKG_DEB_COMPRESSOR_LEVEL=1 \
    tools/make-package deb primgr "$(dpkg --print-architecture)" >/dev/null
  must lb root 'dpkg -i /run/lab/primgr_*.deb && dpkg -i /run/lab/primgr_*.deb && primgr --haproxy n1'
  must lb root '! systemctl -q is-active primgr && ! systemctl -q is-enabled primgr'
}

up --hosts debian --bare
lab/lab run-own-services
for node in "${nodes[@]}"; do must "$node" root 'cp /run/lab/primgr . && ./primgr --install --timing fast'; done
play_refusals
play_failed_start
play_first_run
play_pasted_sections
play_generated_file
play_package
