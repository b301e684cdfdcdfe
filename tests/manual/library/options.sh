# shellcheck shell=bash disable=SC2034,SC2154
# For the players that switch on the key file, TLS, the daemon's own role or the fence. Source it after tests/manual/player.sh.

# on_all_nodes COMMAND: the manual's n1, n2 and n3 stand for a witness too.
on_all_nodes() { follow <<<"root@$(IFS=, && echo "${nodes[*]}")# ${1#*# }"; }

has_all_votes() { says "$primary" 'primgr --status' '| 3 of 3 |'; }

# play_in_turn TEXT: root's next command, on one node at a time and the primary last.
play_in_turn() {
  local node
  take "$1"
  for node in "${standbys[@]}" "$primary"; do
    follow <<<"root@$node# ${taken#*# }"
    await 'all nodes vote again' has_all_votes
  done
}

# ---- the key file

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
  for node in "${nodes[@]}"; do [[ $node == "$primary" ]] || copy "$primary" "$node" /etc/primgr/cluster.key; done
}

use_key_file() {
  recipe doc/security.md 'Keep the key in a file'
  play openssl
  copy_key_file
  take cluster_key_file
  on_all_nodes "$taken"
  await_new_key
}

# ---- TLS

# Each health check is a TLS handshake. Two such clusters overload two processors until checks time out, so the players of one run
# take turns. The turn ends with the player.
await_turn_for_tls() {
  local lock
  [[ ${LAB_CACHE:-} ]] || return 0
  mkdir -p "$LAB_CACHE"
  exec {lock}>"$LAB_CACHE/tls.lock"
  flock "$lock"
}

# The load balancer's host stands for that of the CA.
create_certificates() {
  local host
  for host in lb "${nodes[@]}"; do
    # shellcheck disable=SC2079  # the array is associative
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
  play primgr.pem
  CHECKS=$(quoted doc/security.md 'Enable TLS in a running cluster' check-ssl) edit_haproxy "s/default-server port 5999 .*/\$& \$ENV{CHECKS}/g"
  take 'systemctl restart primgr'
  on_all_nodes "$taken"
  apply_change
}

# The library asks without TLS. These functions replace its own.
# shellcheck disable=SC2317  # the library calls them
ask_with_tls() {
  answers() { says lb "curl -s -o /dev/null -w '%{http_code}' --cacert ca.crt --cert lb.crt --key lb.key https://$1:5999/state" "$2"; }
  print_primary() {
    local node
    for node in "${nodes[@]}"; do [[ $node == "$1" ]] || ! answers "$node" 200 || { echo "$node" && return; }; done
    false
  }
}

# ---- the role

use_own_role() {
  local node
  recipe doc/health-check.md 'Log in without superuser privileges'
  put "$primary" primgr.sql <deploy/primgr.sql
  play cluster.key
  play_in_turn 'systemctl restart primgr'
  for node in "${nodes[@]}"; do
    [[ $(sql "$node" "SELECT DISTINCT usename FROM pg_stat_activity WHERE application_name = 'primgr'") == primgr ]] ||
      fail "primgr on $node logs in as primgr"
  done
}

# ---- the fence

connect_directly() { on lb root "psql -XAt -h $1 -U app -d postgres -c 'SELECT 6 * 7'"; }
is_fenced() { [[ $(connect_directly "$1" 2>&1) == *'pg_hba.conf rejects connection'* ]]; }

has_run_hook() { says "$1" "journalctl -o cat _SYSTEMD_INVOCATION_ID=\$(systemctl show -P InvocationID primgr)" 'on_change: closed: false'; }

install_fence() {
  local node
  copy_examples n1,n2,n3 fence fence.sql
  recipe doc/hooks.md 'Install the fence'
  play 'systemctl reload primgr'
  for node in "${nodes[@]}"; do await "the hook runs on $node" has_run_hook "$node"; done
  play
  for node in "${nodes[@]}"; do await "$node admits clients" connect_directly "$node"; done
}

fail_over_with_fence() {
  await_commits
  crash_primary
  await_commits
  return_old_primary
  await 'the old primary is fenced' is_fenced "$old_primary"
  rejoin "$old_primary"
  await 'it admits clients as a standby' connect_directly "$old_primary"
  count_commits
}
