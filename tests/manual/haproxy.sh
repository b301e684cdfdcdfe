#!/bin/bash
# haproxy.sh health-check|managed: plays the recipes of doc/loadbalancer.md that need one host. It ends with a second instance that has
# slower checks.
# play: health-check
# play in CI: managed
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/sections.sh
. tests/manual/library/sections.sh
# shellcheck source=tests/manual/library/sessions.sh
. tests/manual/library/sessions.sh

readonly page=doc/loadbalancer.md

play_fetched_lines() {
  recipe $page 'Manage the file yourself'
  play
  [[ $said == *'bind 10.0.0.9:5000 transparent'* ]] || fail "a node prints the sections: $said"
}

# 'Change the list of servers', after a node was taken out of the file and of the running HAProxy.
play_list_of_servers() {
  local node=${standbys[0]} port printed
  renew_configuration
  edit_haproxy "s/^ +server $node .*\\n//mg"
  must lb root "curl -fsS 'http://$primary:5999/haproxy.cfg?remove=$node' | socat - UNIX-CONNECT:/run/lab/haproxy.admin"
  await "--check-cluster misses $node" says "$primary" "primgr --check-cluster | tr -s ' \n' ' '" \
    "but no check reaches $node. If HAProxy has no server"
  await "--status prints the command that adds $node" says "$primary" 'primgr --status' "--haproxy $node"
  printed=$(on "$primary" root 'primgr --status' | tr '`' '\n' | grep -e --haproxy) || true
  for port in 5000 5001; do open_session $port; done
  forget_errors
  must lb root "$printed"
  change_servers
  [[ $said == *'Nothing was changed'* ]] || fail "the command of --status has done all: $said"
  await_healthy
  for port in 5000 5001; do await_answer $port; done
  expect_no_errors
  must lb root 'systemctl stop session-5000 session-5001'
}

play_invalid_change() {
  local before
  before=$(on lb root 'systemctl show -P MainPID haproxy')
  recipe $page 'Apply a change'
  take --dry-run
  edit_haproxy 's/\z/mistake\n/'
  ! on lb root "${taken#* }" &>/dev/null || fail 'an invalid file is refused'
  [[ $(on lb root 'systemctl show -P MainPID haproxy') == "$before" ]] || fail 'HAProxy is not restarted with an invalid file'
  edit_haproxy 's/mistake\n\z//'
}

play_ipv6() {
  # An IPv6 listener would keep HAProxy from starting on a kernel without IPv6.
  [[ -z $(on lb root "ss -6Hltn 'sport = :5000 or sport = :5001'") ]] || fail 'HAProxy has no IPv6 listener by default'
  if is_managed; then
    recipe $page 'IPv6'
    play
  else
    edit_haproxy "s/bind \\S+:5000.*/$(quoted $page 'IPv6' bind)/"
    apply_change
  fi
  await 'a client writes over IPv6' writes_to "$primary" 'host=::1 port=5000'
  await 'a client writes over IPv4' writes_to "$primary" 'host=lb port=5000'
}

play_reload() {
  local master
  if is_managed; then
    recipe $page 'Reload HAProxy'
    copy_examples lb haproxy.service.conf haproxy-reload
    play
  fi
  open_session 5000
  open_session 5001
  step "an upgrade of HAProxy's package"
  master=$(on lb root 'systemctl show -P MainPID haproxy')
  must lb root 'dpkg-reconfigure -f noninteractive haproxy'
  [[ $(on lb root 'systemctl show -P MainPID haproxy') == "$master" ]] || fail 'the package reloads HAProxy, and does not restart it'
  await 'the reload closes the write session' has_lost_session 5000
  await 'the reload closes the read session' has_lost_session 5001
  await_commits
}

play_second_instance() {
  recipe $page 'Run a second HAProxy instance'
  if is_managed; then
    sed '/^listen old_write/,$d' lab/templates/quickstart/haproxy.cfg | put lb /etc/haproxy/haproxy.cfg
  else
    delete_sections
    edit_haproxy 's/^ +(hard-stop-after|stats socket) .*\n//mg'
  fi
  restart_haproxy
  copy_examples lb haproxy-postgres.service haproxy-reload
  play
  await_commits
  change_servers
  [[ $said == *'Nothing was changed'* ]] || fail "a later run finds the second instance: $said"
  await 'the other instance serves its application' on lb root 'curl -fs http://lb:8080'
}

# With the table's third row, for checks that the operator writes.
play_slower_checks() {
  local row
  recipe $page 'Health check intervals'
  mapfile -t row < <(section $page 'Health check intervals' | grep '^| .inter 1s' | tr '`' '\n' | sed -n 'n; p')
  raise_lease "vote_lease = ${row[2]}" "check_delay = ${row[1]}"
  must lb root "sed -i -E 's/inter 150ms fastinter 100ms fall 3/${row[0]}/; s/delay=10s/delay=$((${row[2]%s} + 6))s/; /nowhere check/s/300ms/2s/' \
    /etc/haproxy/postgres.cfg"
  must lb root "$(quoted $page 'Run a second HAProxy instance' 'systemctl reload')"
  await 'HAProxy checks once a second' says "$primary" "primgr --status | grep -cE 'postgres_write .*\| 1(\.[0-9])? s '" 1
  await_healthy
}

cluster_with_past "$1"
start_client
play_fetched_lines
play_invalid_change
play_list_of_servers
play_ipv6
play_reload
play_second_instance
play_slower_checks
fail_over_and_count
