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

play_listeners() {
  recipe $page 'Two sections on one port'
  play
  # The generated file also binds localhost.
  [[ $(grep -cv ' 127.0.0.1:' <<<"$said") == 1 && $said == *haproxy* ]] || fail "one section listens: $said"
}

# A node is removed from the running HAProxy, which then lacks it as after adding one.
play_list_of_servers() {
  local node=${standbys[0]} port printed
  recipe $page 'Change the list of servers'
  fetch_configuration
  is_managed || add_admin_socket
  instead[n4]=$node
  remove_server "$node"
  await "--check-cluster misses $node" says "$primary" "primgr --check-cluster | tr -s ' \n' ' '" \
    "but no check reaches $node. If HAProxy has no server"
  await "--status prints the command that adds $node" says "$primary" 'primgr --status' "?add=$node"
  printed=$(on "$primary" root 'primgr --status' | tr '`' '\n' | grep '^curl ') || true
  for port in 5000 5001; do open_session $port; done
  forget_errors
  add_server
  must lb root "$printed"
  [[ $said == *'Already exists'* ]] || fail "the command of --status is the same: $said"
  await_healthy
  for port in 5000 5001; do await_answer $port; done
  expect_no_errors
  must lb root 'systemctl stop session-5000 session-5001'
}

play_invalid_change() {
  local before
  before=$(on lb root 'systemctl show -P MainPID haproxy')
  recipe $page 'Apply a change'
  take 'haproxy -c'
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
    edit_haproxy 's/^(listen|backend) postgres_\w+\n( .*\n)+//mg; s/^ +(hard-stop-after|stats socket) .*\n//mg'
  fi
  apply_change
  copy_examples lb haproxy-postgres.service haproxy-reload
  play
  await_commits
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
play_listeners
play_invalid_change
play_list_of_servers
play_ipv6
play_reload
play_second_instance
play_slower_checks
fail_over_and_count
