#!/bin/bash
# virtual_ip.sh health-check|managed fast|tolerant: lets keepalived hold an address on the primary, with a PgBouncer in front of that address, as
# doc/other-load-balancers.md says.
# play: health-check tolerant
# play in CI: managed fast
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/options.sh
. tests/manual/library/options.sh

readonly page=doc/other-load-balancers.md heading='A virtual IP with keepalived' address=10.99.0.100

has_address() { [[ $(on "$1" root "ip -o address show to $address") ]]; }

# prepare NODE OTHER OTHER
prepare() {
  instead+=([10.0.0.1]=$(address_of "$1") [10.0.0.2]=$(address_of "$2") [10.0.0.3]=$(address_of "$3"))
  copy_examples "$1" keepalived-check
  replaced <deploy/examples/keepalived.conf | put "$1" keepalived.conf
}

# The check gives up after 0.5 s, so that on a busy machine no node would keep the address.
prefer_checks() {
  local node
  for node in "${nodes[@]}"; do
    must "$node" root 'pgrep -x "keepalived|primgr" | xargs -n 1 chrt --all-tasks --rr --pid 1 || true'
  done
}

raise_delays() {
  local settings
  if [[ $timing == tolerant ]]; then
    play_in_turn switchover_delay
  else
    take switchover_delay
    mapfile -t settings < <(block $page "$heading" vote_lease | grep -v '^#')
    raise_lease "${settings[@]}"
  fi
  says "$primary" 'curl -s localhost:5999/node' '"switchoverDelaySeconds":1.5' || fail 'a switchover waits for keepalived'
}

play_keepalived() {
  local node
  recipe $page "$heading"
  raise_delays
  prepare n1 n2 n3
  prepare n2 n1 n3
  prepare n3 n1 n2
  take_installation keepalived
  for node in "${nodes[@]}"; do await "$node knows the primary" on "$node" root 'primgr --once real-primary'; done
  play
  prefer_checks
  await 'the address leads to the primary' writes_to "$primary" "host=$address"
}

# Without its check, keepalived would take the address.
fails_closed() {
  local check=/usr/local/lib/primgr/keepalived-check
  step 'the check is missing on the primary'
  must "$primary" root "mv $check $check.away && systemctl restart keepalived"
  prefer_checks
  await 'keepalived takes a missing check for a failed one' says "$primary" 'journalctl -u keepalived' 'now returning 127'
  ! has_address "$primary" || fail 'a node without its check has no address'
  must "$primary" root "mv $check.away $check"
  await 'the address returns with the check' has_address "$primary"
}

# The settings in the comment of the hook that begin with one of these words.
settings_of_hook() { sed -nE "s/^# {5}(($1).*)/\\1/p" deploy/examples/pgbouncer | replaced; }

play_pgbouncer() {
  local node
  recipe $page 'In front of a virtual IP'
  instead+=([10.0.0.11]=lb [10.0.0.12]=lb)
  start_pgbouncer lb "$(settings_of_hook '\*' | cut -c 5-)" "$(settings_of_hook admin_users)" 'server_login_retry = 1'
  for node in "${nodes[@]}"; do
    replaced <deploy/examples/pgbouncer | put "$node" pgbouncer
    must "$node" root "install -D -m 755 pgbouncer /usr/local/lib/primgr/pgbouncer &&
      echo '$(settings_of_hook on_change)' >>/etc/primgr.conf && systemctl reload primgr"
  done
  await 'the hook has run on the primary' says "$primary" 'journalctl -u primgr' '(none, Primary) finished'
  await 'PgBouncer leads to the primary' writes_to "$primary" 'host=lb port=6432'
}

# After a switchover, the address may still be on the old primary, which is a standby by then.
hook_waits_for_primary() {
  must "$primary" root "sed 's/address=$address/address=${standbys[0]}/' pgbouncer >on-standby"
  says "$primary" 'timeout 3 sh on-standby Standby Primary; echo status $?' 'status 124' ||
    fail 'the hook waits while the address leads to a standby'
}

LAB_TIMING=$2 cluster_with_past "$1"
must lb root 'systemctl stop haproxy'
# As --status advises for an HAProxy that was removed on purpose.
for node in "${nodes[@]}"; do
  must "$node" root 'rm -f /var/lib/primgr/routed && systemctl restart primgr'
  await 'all nodes vote' says "$primary" 'primgr --status' '| 3 of 3 |'
done
instead[10.0.0.100]=$address
play_keepalived
fails_closed
play_pgbouncer
hook_waits_for_primary
start_client "host=$address keepalives_idle=5"
fail_over_and_count
await 'the hook has run on the new primary' says "$primary" "journalctl -u primgr | grep -v none" ', Primary) finished'
await 'PgBouncer leads to the new primary' writes_to "$primary" 'host=lb port=6432'
! has_address "$old_primary" || fail 'the old primary has no address'
