#!/bin/bash
# installation.sh: removes the health check from a cluster with a past, installs it again as README.md says, and follows
# the manual up to the managed node. Each level ends with a failover.
# play in CI:
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"

has_all_votes() { says "$primary" 'primgr --status' '| 3 of 3 |'; }

# play_in_turn TEXT: the next command, on one node at a time and the primary last.
play_in_turn() {
  local node
  take "$1"
  for node in "${standbys[@]}" "$primary"; do
    follow <<<"${taken/@*([a-z0-9,])/@$node}"
    await 'all nodes vote again' has_all_votes
  done
}

play_removal() {
  local node
  recipe doc/setup.md 'Remove the health check'
  sed '/^listen old_write/,$ { /^ *server /d }' lab/templates/quickstart/haproxy.cfg | put lb /etc/haproxy/haproxy.cfg
  must lb root "echo '    server $primary $primary:5432' >>/etc/haproxy/haproxy.cfg"
  apply_change
  start_client
  play
  for node in "${nodes[@]}"; do
    said=$(on "$node" root 'pgrep -ax primgr; find /etc /run /usr/local /var/lib -name "primgr*" ! -name "primgr-*" ! -path "/run/host/*" ! -path "/run/lab/*"')
    [[ -z $said ]] || fail "nothing of the health check is left on $node: $said"
  done
  await_commits
  expect_no_errors
}

play_key() {
  local node
  recipe doc/security.md 'Keep the key in a file'
  play 'openssl rand'
  for node in "${standbys[@]}"; do copy "$primary" "$node" /etc/primgr; done
  play
  await 'the key is enforced' says "$primary" 'primgr --status' 'is enforced'
}

play_role() {
  local node
  recipe doc/health-check.md 'Log in without superuser privileges'
  put "$primary" primgr.sql <deploy/primgr.sql
  play chgrp
  play_in_turn 'systemctl restart primgr'
  for node in "${nodes[@]}"; do
    [[ $(sql "$node" "SELECT DISTINCT usename FROM pg_stat_activity WHERE application_name = 'primgr'") == primgr ]] ||
      fail "primgr on $node logs in as primgr"
  done
}

shopt -s extglob
cluster_with_past health-check
play_removal
step "README.md: 'The health check'"
lab/lab install-health-check >/dev/null
await_healthy
play_key
play_role
recipe doc/upgrade.md 'Upgrade the health check'
play_in_turn 'systemctl restart primgr'
fail_over_and_count
rejoin "$old_primary"
call_primary_n1

recipe doc/setup.md 'Install the managed node'
play
recipe doc/loadbalancer.md 'The generated file'
play
await_healthy
recipe doc/setup.md 'Check the cluster'
play
fail_over_and_count
