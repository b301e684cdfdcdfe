#!/bin/bash
# quick_cluster.sh endpoints|once|failover: the tests of `make check` on a real cluster. Its three nodes and HAProxy listen on
# loopback, so any user can run it, in a built checkout.
# play in make check: failover
# play in make check: endpoints
# play in make check: once
set -euo pipefail
cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/../.."

export LAB=${LAB:-quick-$$} LAB_NET=loopback
export LAB_DIR=${LAB_DIR:-/tmp/primgr-lab-$LAB}
trap 'lab/lab down' EXIT
trap 'exit 1' INT TERM HUP

fail() {
  echo "$*"
  lab/lab status
  for node in n1 n2 n3; do lab/lab logs "$node"; done
  exit 1
}

# expect PATTERN COMMAND…: waits until the output of the command matches that pattern of the shell, and leaves it in `output`.
expect() {
  local deadline=$((SECONDS + 60))
  # shellcheck disable=SC2053  # a pattern
  until output=$("${@:2}" 2>&1) && [[ $output == $1 ]]; do
    ((SECONDS < deadline)) || fail "${*:2}: expected $1, but got: $output"
    sleep 0.2
  done
}

setting() { lab/lab conf "$1" | sed -n "s/^$2=//p"; }

# get NODE PATH: the status and the body.
get() { lab/lab http "$1" "$2" | awk 'NR == 1 { status = $2 } { body = $0 } END { print status, body }'; }

# once NODE [ARGUMENT]…: the exit status and the output.
once() {
  local answer status=0
  answer=$("$LAB_DIR/primgr" --config "$LAB_DIR/$1/primgr.conf" --once "${@:2}" 2>/dev/null) || status=$?
  echo "$status $answer"
}

# Writes a row through HAProxy, and prints the port of the server that has committed it.
write_row() { lab/lab write 'INSERT INTO written DEFAULT VALUES RETURNING inet_server_port()'; }

count_rows() { lab/lab psql "$1" -d postgres -Atc 'SELECT count(*) FROM written'; }

# The primary learns that each standby is a voter with the answers to its vote requests, and tells the others with the next ones.
# Until then, a standby would need the primary's vote to take over.
await_confirmed_voters() {
  local node before
  for node in n2 n3; do
    before=$(count_votes "$node")
    expect yes has_voted_twice "$node" "$before"
  done
}
count_votes() { lab/lab http n1 /metrics | sed -n "s/^primgr_peer_requests_total{peer=\"$1\",question=\"vote\",result=\"ok\"} //p"; }
has_voted_twice() { (($(count_votes "$1") >= $2 + 2)) && echo yes; }

test_endpoints() {
  local node
  lab/lab up --no-repmgrd --no-haproxy
  expect '200 {"state":"Primary"}' get n1 /state
  for node in n2 n3; do expect '202 {"state":"Standby"}' get "$node" /state; done
  for node in n1 n2 n3; do
    expect '200 {"Primary":"n1"}' get "$node" /primary
    expect '200 {"realPrimary":"n1"}' get "$node" /realPrimary
  done
  lab/lab stop n3
  expect '503 {"state":"Down"}' get n3 /state
}

test_once() {
  lab/lab up --no-repmgrd --no-haproxy
  expect '0 Primary' once n1
  expect '1 Standby' once n2
  expect '0 n1' once n2 primary
  expect '0 {"realPrimary":"n1"}' once n3 real-primary --json
  # Without the votes of the others, n1 has no quorum.
  lab/lab primgr n2 stop
  lab/lab primgr n3 stop
  expect '2 Unknown' once n1
  lab/lab stop n1
  expect '3 Down' once n1
}

test_failover() {
  local node successor port
  lab/lab up
  expect '' lab/lab write 'CREATE TABLE IF NOT EXISTS written ()'
  expect "$(setting n1 port)" write_row
  # The row is to survive the failover, and replication is asynchronous.
  for node in n2 n3; do expect 1 count_rows "$node"; done
  await_confirmed_voters

  lab/lab kill n1
  expect '503 {"state":"Down"}' get n1 /state
  expect '0 n[23]' once n2 real-primary
  successor=${output#0 }
  port=$(setting "$successor" port)
  expect "$port" write_row
  expect 2 count_rows "$successor"

  # The old primary accepts writes again, but no node follows it.
  lab/lab start n1
  expect f lab/lab psql n1 -Atc 'SELECT pg_is_in_recovery()'
  expect '509 {"state":"Unknown"}' get n1 /state
  expect '200 {"Primary":"n1"}' get n1 /primary
  expect "200 {\"realPrimary\":\"$successor\"}" get n1 /realPrimary
  for _ in {1..10}; do
    [[ $(get n1 /state) != 200* ]] || fail 'the old primary answers 200'
    expect "$port" write_row
    sleep 0.3
  done
  expect 1 count_rows n1
}

"test_$1"
