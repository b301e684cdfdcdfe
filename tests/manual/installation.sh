#!/bin/bash
# installation.sh: removes the health check from a cluster with a past, installs it again as README.md says, and follows
# the manual up to the managed node. Each level ends with a failover. No guide may change the timing of the running cluster.
# play in CI:
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/options.sh
. tests/manual/library/options.sh

play_removal() {
  local node
  recipe doc/setup.md 'Remove the health check'
  sed '/^listen old_write/,$ { /^ *server /d }' lab/templates/quickstart/haproxy.cfg | put lb /etc/haproxy/haproxy.cfg
  must lb root "echo '    server $primary $primary:5432' >>/etc/haproxy/haproxy.cfg"
  apply_change
  must "$primary" root 'mkdir -p /etc/systemd/system/primgr.service.d /var/lib/primgr-repair'
  start_client
  play
  for node in "${nodes[@]}"; do
    said=$(on "$node" root 'pgrep -ax primgr; find /etc /run /usr/local /var/lib -name "primgr*" \( ! -name "primgr-*" -o -name primgr-repair \) ! -path "/run/host/*" ! -path "/run/lab/*"')
    [[ -z $said ]] || fail "nothing of the health check is left on $node: $said"
  done
  await_commits
  expect_no_errors
}

cluster_with_past health-check
play_removal
step "README.md: 'The health check'"
lab/lab install-health-check >/dev/null
await_healthy
step "README.md: 'The health check', once more"
commands_of README.md 'The health check' | grep -v ^root@lb | follow
expect_timing
use_key_file
use_own_role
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
expect_timing
recipe doc/setup.md 'Check the cluster'
play
fail_over_and_count
