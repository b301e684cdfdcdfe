#!/bin/bash
# upkeep.sh health-check|managed SEED: switches on the key file, TLS, the daemon's own role and the fence, renews every certificate, fails
# over and removes primgr, while a client writes. The seeds 0 to 23 give all orders of these options, and 23 reverses that of 0. A managed
# node has its role already. With an odd seed, the operator remembers the fence only after primgr is gone.
# play: health-check 0
# play: health-check 23
# play: managed 0
# play: managed 23
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/options.sh
. tests/manual/library/options.sh

[[ ${2:-} =~ ^(0|[1-9][0-9]*)$ ]] || fail 'the second argument is a seed, such as 7'
readonly seed=$2

# in_seeded_order WORD…
in_seeded_order() {
  local rest=$seed index
  while (($#)); do
    index=$((rest % $# + 1)) rest=$((rest / $#))
    echo "${!index}"
    set -- "${@:1:index-1}" "${@:index+1}"
  done
}

expect_undisturbed_client() {
  await_commits
  expect_no_errors
}

# After a step that may interrupt the client.
await_recovery() {
  await_commits
  await_healthy
  forget_errors
}

switch_on() {
  step "switching on: $1"
  case $1 in
    key) use_key_file ;;
    fence) install_fence ;;
    role)
      use_own_role
      await_recovery
      ;;
    tls)
      create_certificates
      enable_tls
      ask_with_tls
      await_recovery
      ;;
  esac
  expect_undisturbed_client
}

has_logged() { says "$1" 'journalctl -u primgr -o cat' "$2"; }

# issue HOST DAYS [EXTENSION]: /root/unfit.crt on that host, for the key that it has.
issue() {
  must lb root "echo '${3:-}' | cat $1.ext - >unfit.ext &&
    openssl x509 -req -in $1.csr -extfile unfit.ext -days $2 -CA ca.crt -CAkey ca.key -out unfit.crt"
  copy lb "$1" /root/unfit.crt
}

# presents NODE FILE: whether its daemon uses the certificate in that file on lb.
presents() {
  on lb root "openssl s_client -connect $1:5999 -cert lb.crt -key lb.key </dev/null 2>/dev/null | openssl x509 | cmp - $2"
}

check_unreadable_key() {
  step 'a user who cannot read the key'
  must "$primary" root 'chmod g-r /etc/primgr/node.key'
  said=$(on "$primary" postgres 'primgr --once' 2>&1) || true
  [[ $said == *'cannot read /etc/primgr/node.key'* && $said != *quorum* ]] || fail "--once names the key: $said"
  must "$primary" root 'chmod g+r /etc/primgr/node.key'
  await '--once works for postgres' on "$primary" postgres 'primgr --once'
}

check_unfit_certificates() {
  step 'a certificate that is only for a server'
  issue "$primary" 365 'extendedKeyUsage = serverAuth'
  must "$primary" root 'install -m 644 unfit.crt /etc/primgr/node.crt && systemctl reload primgr'
  await 'the daemon refuses it' has_logged "$primary" 'clientAuth): primgr keeps the previous certificate'

  step 'a certificate that expires soon, and is not readable at first'
  issue "$primary" 5
  must "$primary" root 'install -m 600 unfit.crt /etc/primgr/node.crt'
  await 'the daemon cannot read it' has_logged "$primary" 'Permission denied: primgr keeps the previous certificate'
  must "$primary" root 'chmod 644 /etc/primgr/node.crt'
  await 'the daemon notices the new mode' presents "$primary" unfit.crt
  await 'another node warns of the expiry' says "${standbys[0]}" 'primgr --check-cluster' "$primary: the TLS certificate expires in 4 d"
  expect_undisturbed_client
}

expire_certificate_of_haproxy() {
  step "HAProxy's certificate expires"
  issue lb 0
  must lb root 'cat unfit.crt lb.key >/etc/haproxy/primgr.pem'
  restart_haproxy
  await 'the daemon logs the reason' has_logged "$primary" '(certificate has expired): if that is a load balancer'
}

renew_certificates() {
  local node
  instead=([admin]=lb)
  recipe doc/security.md 'Renew a certificate'
  play 'openssl x509 -req'
  take /etc/primgr/node.crt
  for node in "${nodes[@]}"; do
    copy lb "$node" "/root/$node.crt"
    follow <<<"${taken//n1/$node}"
    await "$node uses its new certificate" presents "$node" "$node.crt"
  done
  expect_undisturbed_client
  # Only the rest of the recipe can bring the client back.
  expire_certificate_of_haproxy
  play
  apply_change
  await_recovery
}

remove_fence() {
  recipe doc/hooks.md 'Remove the fence'
  play
}

# uninstall NODE
uninstall() {
  if is_managed; then
    # These hosts have no package.
    lab/commands doc/setup.md 'Remove' | sed -n "s/^root@[^#]*\(.*\) && apt-get purge.*/root@$1\1/p" | follow
  else
    lab/commands doc/setup.md 'Remove the health check' | sed "s/^root@[^#]*/root@$1/" | follow
  fi
  ! on "$1" root 'systemctl -q is-active primgr' || fail "primgr is gone from $1"
}

# The primary comes last, so that its daemon outlives its quorum.
remove_primgr() {
  local node forgets_fence=$((seed % 2))
  instead=([n2]=$primary [10.0.0.2]=$(address_of "$primary"))
  route_without_primgr
  instead=()
  call_primary_n1
  ((forgets_fence)) || remove_fence
  for node in "${standbys[@]}"; do uninstall "$node"; done
  await 'the primary loses its quorum' answers "$primary" 509
  ((!forgets_fence)) || await 'the forgotten fence closes' is_fenced "$primary"
  uninstall "$primary"
  if ((forgets_fence)); then
    remove_fence
    await_commits
  else
    expect_undisturbed_client
  fi
  for node in "${nodes[@]}"; do await "$node admits clients" connect_directly "$node"; done
  count_commits
}

await_turn_for_tls
# With TLS, each health check is a handshake, which a busy machine does not finish within the fast interval. The hook may starve too.
LAB_TIMING=tolerant cluster_with_past "$1"
on_all_nodes "# echo 'on_change_timeout = 90s' >>/etc/primgr.conf && systemctl reload primgr"
start_client
options=(key tls role fence)
! is_managed || options=(key tls fence)
for option in $(in_seeded_order "${options[@]}"); do switch_on "$option"; done
check_unreadable_key
check_unfit_certificates
renew_certificates
fail_over_with_fence
remove_primgr
