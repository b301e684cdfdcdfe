#!/bin/bash
# redundant_haproxy.sh health-check|managed: gives two hosts the haproxy.cfg of that level, and lets keepalived move an address between
# them, as doc/loadbalancer.md says.
# play: health-check
# play in CI: managed
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/sections.sh
. tests/manual/library/sections.sh

readonly page=doc/loadbalancer.md heading='Redundant HAProxy with a virtual IP' address=10.99.0.100

# prepare HOST OTHER
prepare() {
  instead+=([10.0.0.8]=$(address_of "$1") [10.0.0.9]=$(address_of "$2"))
  copy_examples "$1" haproxy-check
  replaced <deploy/examples/haproxy-keepalived.conf | put "$1" haproxy-keepalived.conf
  copy lb "$1" /etc/haproxy/haproxy.cfg
  apply_change "$1"
}

add_socket() {
  { block $page "$heading" 'stats socket' && on "$1" root 'cat /etc/haproxy/haproxy.cfg'; } >"$LAB_DIR/with-socket.cfg"
  put "$1" /etc/haproxy/haproxy.cfg <"$LAB_DIR/with-socket.cfg"
  apply_change "$1"
}

refuses_without_socket() {
  recipe $page "$heading"
  take_installation keepalived
  play 'install -D'
  take 'haproxy-check &&'
  ! said=$(on lb1 root "${taken#* }" 2>&1) || fail 'the recipe stops without a stats socket'
  [[ $said == *'stats socket'* ]] || fail "the check names the missing line: $said"
  take 'systemctl restart keepalived'
  must lb1 root "${taken#* } && ! systemctl is-active keepalived"
}

has_address() { [[ $(on "$1" root "ip -o address show to $address") ]]; }

# Prints the host that has the address, unless both or neither have it.
print_active() {
  if has_address lb1; then ! has_address lb2 && echo lb1; else has_address lb2 && echo lb2; fi
}
has_moved_from() { [[ $(print_active) == lb[12] && $(print_active) != "$1" ]]; }

cluster_with_past "$1"
for host in lb1 lb2; do lab/lab add-host $host plain; done
instead+=([10.0.0.100]=$address)
renew_configuration "$(quoted $page "$heading" --bind)"
must lb root 'systemctl stop haproxy'
prepare lb1 lb2
prepare lb2 lb1
if ! is_managed; then
  refuses_without_socket
  add_socket lb1
  add_socket lb2
fi
for host in lb1 lb2; do await "HAProxy on $host listens without the address" says $host 'ss -Hltn' "$address:5000"; done
recipe $page "$heading"
take_installation keepalived
play
await 'a client writes through the address' writes_to "$primary" "host=$address port=5000"
start_client "host=$address port=5000"

step 'the active HAProxy stops'
await 'one host has the address' print_active
active=$said
must "$active" root 'systemctl stop haproxy'
await 'the other host takes the address' has_moved_from "$active"
await_commits
must "$active" root 'systemctl start haproxy'

step 'the check of the active host is deleted'
await 'one host has the address' print_active
active=$said
must "$active" root 'rm /usr/local/lib/primgr/haproxy-check && systemctl restart keepalived'
await 'keepalived takes a missing check for a failed one' says "$active" 'journalctl -u keepalived' 'now returning 127'
await 'the other host takes the address' has_moved_from "$active"
fail_over_and_count
