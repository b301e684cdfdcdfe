#!/bin/bash
# security.sh health-check|managed: the keys and the TLS of doc/security.md, on three nodes and a witness.
# play: health-check
# play: managed
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"

# on_all_nodes COMMAND: the manual's n1, n2 and n3 stand for the witness too.
on_all_nodes() { follow <<<"root@n1,n2,n3,w# ${1#*# }"; }

print_key() { on "$1" root 'primgr --status' | sed -n 's/^Authentication between the nodes is enforced (key \([0-9a-f]*\))\.$/\1/p' | grep .; }

# have_new_key OLD: all nodes enforce one key, and accept no other.
have_new_key() {
  local node keys
  keys=$(for node in "${nodes[@]}"; do print_key "$node" || echo "none on $node"; done | sort -u)
  echo "$keys"
  [[ $keys =~ ^[0-9a-f]+$ && $keys != "$1" ]]
}

key=''
await_new_key() {
  await 'all nodes enforce a new key' have_new_key "$key"
  key=$said
}

copy_key_file() {
  local node
  for node in "${standbys[@]}" w; do copy "$primary" "$node" /etc/primgr/cluster.key; done
}

rotate_key_in_database() {
  await_new_key
  recipe doc/security.md 'Rotate the key'
  play
  await_new_key
}

use_key_file() {
  recipe doc/security.md 'Keep the key in a file'
  play openssl
  copy_key_file
  take cluster_key_file
  on_all_nodes "$taken"
  await_new_key

  recipe doc/security.md 'Rotate a key file'
  play openssl
  copy_key_file
  on_all_nodes '# systemctl reload primgr'
  await_new_key
  take 'systemctl reload primgr'
  on_all_nodes "$taken"
  await_healthy
}

# The load balancer's host stands for that of the CA.
create_certificates() {
  local host
  for host in lb "${nodes[@]}"; do
    instead=([admin]=lb [n1]=$host [10.0.0.1]=$(lab/lab hosts | awk -v host="$host" '$2 == host { print $1 }'))
    recipe doc/security.md 'Create the certificates'
    take 'ca.key -out ca.crt'
    [[ $host != lb ]] || follow <<<"$taken"
    play 'openssl x509'
    if [[ $host == lb ]]; then
      pending=()
    else
      copy lb "$host" /root/{ca.crt,"$host.crt","$host.key"}
      play
    fi
  done
  instead=()
  call_primary_n1
}

enable_tls() {
  local settings node
  recipe doc/security.md 'Enable TLS in a running cluster'
  settings=$(block doc/security.md 'TLS' tls_cert)
  for node in "${nodes[@]}"; do must "$node" root "echo '$settings' >>/etc/primgr.conf"; done
  take --check-config
  on_all_nodes "$taken"
  play check-ssl
  take 'systemctl restart primgr'
  on_all_nodes "$taken"
  apply_change
}

# The library asks without TLS. These functions replace its own.
ask_with_tls() {
  answers() { says lb "curl -s -o /dev/null -w '%{http_code}' --cacert ca.crt --cert lb.crt --key lb.key https://$1:5999/state" "$2"; }
  print_primary() {
    local node
    for node in "${nodes[@]}"; do [[ $node == "$1" ]] || ! answers "$node" 200 || { echo "$node" && return; }; done
    false
  }
}

cluster_with_past "$1" --nodes 3 --witness --names n1,n2,n3,w
start_client
if is_managed; then
  recipe doc/security.md 'A fetched haproxy.cfg'
  play
  rotate_key_in_database
fi
use_key_file
create_certificates
expect_no_errors

enable_tls
ask_with_tls
await_commits
await_healthy
await "$primary is still the primary" answers "$primary" 200
! on lb root "curl -s --cacert ca.crt https://$primary:5999/state" || fail 'a client without a certificate is refused'
await 'the user postgres can query the daemon' on "$primary" postgres 'primgr --status'
await 'reads work' on lb root "psql -X -h lb -p 5001 -U app -d postgres -c 'SELECT 1'"
fail_over_and_count
rejoin "$old_primary"
