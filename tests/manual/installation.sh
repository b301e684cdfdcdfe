#!/bin/bash
# installation.sh: removes the health check from a cluster with a past, installs it again by hand, which
# README.md's commands must recognize, and follows the manual up to the managed node. Each level ends with a failover.
# No guide may change the timing of the running cluster.
# play:
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/options.sh
. tests/manual/library/options.sh

play_removal() {
  local node
  recipe doc/setup.md 'Remove the health check'
  sed '/^listen old_write/,$ { /^ *server /d }' lab/templates/quickstart/haproxy.cfg | put lb /etc/haproxy/haproxy.cfg
  must lb root "echo '    server $primary $primary:5432' >>/etc/haproxy/haproxy.cfg"
  restart_haproxy
  must "$primary" root 'mkdir -p /etc/systemd/system/primgr.service.d /var/lib/primgr-repair'
  start_client
  take --remove
  for node in "${nodes[@]}"; do
    remove_health_check "$node"
    must "$node" root "rm -rf $(quoted doc/setup.md 'Remove the health check' /var/lib)"
    ! says "$node" "grep _command $conf" primgr || fail "repmgr on $node no longer calls primgr"
    said=$(on "$node" root 'pgrep -ax primgr; find /etc /run /usr/local /var/lib -name "primgr*" \( ! -name "primgr-*" -o -name primgr-repair \) ! -name primgr.lock ! -path "/run/host/*" ! -path "/run/lab/*"')
    [[ -z $said ]] || fail "nothing of the health check is left on $node: $said"
  done
  await_commits
  expect_no_errors
}

expect_complete_installation() {
  local node
  for node in "${nodes[@]}"; do
    must "$node" root 'primgr --install --json | grep -E "\"changed\": *false"'
    must "$node" root 'pgrep -u postgres -fx /usr/local/bin/primgr'
    [[ $(on "$node" root "grep -o -e --prepare-follow $conf") == --prepare-follow ]] || fail "follow_command on $node has the fallback once"
    (($(on "$node" root "grep -o -e --validate-failover $conf | wc -l") <= 1)) || fail "repmgr.conf on $node has the veto once"
  done
}

cluster_with_past health-check
play_removal
step "doc/setup.md: 'The health check by hand'"
lab/lab install-by-hand
for node in "${nodes[@]}"; do
  said=$(on "$node" root "grep ^follow_command $conf")
  [[ $said == "$(block doc/setup.md 'The health check by hand' follow_command | grep ^follow_command)" ]] || fail "the manual has the line: $said"
done
# The exit status is about the other findings, such as the missing load balancer.
findings=$(on "${standbys[0]}" root 'primgr --check-cluster') || true
sed -n '/veto is not fully installed/,/systemd-tmpfiles --create/p' <<<"$findings" | lab/lab apply-changes "${standbys[0]}"
on "${standbys[0]}" postgres 'test -w /run/primgr-veto/5999' || fail "the printed changes create the directory: $findings"
step "README.md: 'The health check'"
lab/lab install-health-check >/dev/null
await_healthy
expect_timing
expect_complete_installation
use_key_file
use_own_role
recipe doc/upgrade.md 'Upgrade the health check'
play_in_turn --install
fail_over_and_count
rejoin "$old_primary"
call_primary_n1

recipe doc/setup.md 'Install the managed node'
take '--timing tolerant'
[[ $timing == tolerant ]] || ! on "$primary" root "${taken#*# }" &>/dev/null || fail '--timing refuses a node that has another timing'
follow <<<"root@$primary,$(IFS=, && echo "${standbys[*]}")# $(quoted doc/setup.md 'From the health check' 'primgr --setup')"
recipe doc/loadbalancer.md 'The generated file'
play
await_healthy
expect_timing
recipe doc/setup.md 'Check the cluster'
play
fail_over_and_count
