# shellcheck shell=bash disable=SC2034
# Part of bench/bench: clients that notice what the writer of hosts.sh cannot, because they neither reconnect nor try again.

readonly WRITE_PORT=5000 READ_PORT=5001 SESSIONS_PER_PORT=10
readonly CLIENT_LOGIN='host=10.99.0.254 user=app dbname=postgres sslmode=disable'
# A session or a new connection that gets no answer for this many seconds has failed.
readonly CLIENT_PATIENCE=30

# count_lines NAME TEXT: how many lines of $TMP/NAME.log are that text.
count_lines() { grep -cx "$2" "$TMP/$1.log" || true; }
has_lines() { (($(count_lines "$1" "$2") >= $3)); }

# start_clients NAME FUNCTION ARGUMENT…: calls the function beside HAProxy, with a file, psql, the login and the arguments.
# finish_clients removes that file, so that the clients can complete their work.
start_clients() {
  touch "$TMP/$1.running"
  start "$1" lab exec -- bash -c "$(declare -f session_statements "$2"); trap 'trap - TERM; kill 0' TERM; $2 \"\$@\"; wait; echo finished" - \
    "$TMP/$1.running" "$(postgres_bin)/psql" "$CLIENT_LOGIN connect_timeout=$CLIENT_PATIENCE" "${@:3}"
}

finish_clients() {
  rm "$TMP/$1.running"
  succeeds_within "$CLIENT_PATIENCE" has_lines "$1" finished 1 || true
  stop "$1"
}

# ---- sessions that stay open --------------------------------------------------------------------

# session_statements FILE NUMBER: a transaction that lasts while the file exists. Sessions with an even number send a query
# twice a second. The others are idle, and so depend on TCP keepalives.
session_statements() {
  local never
  exec {never}<> <(:)
  echo "BEGIN; SELECT 'open';"
  while [[ -e $1 ]]; do
    (($2 % 2)) || echo 'SELECT WHERE false;'
    read -r -t 0.5 -u "$never"  # unlike sleep, this needs no new process
  done
  echo "COMMIT; SELECT 'survived';"
}

# hold_sessions FILE PSQL LOGIN COUNT PORT…: psql does not reconnect when it reads from a pipe.
hold_sessions() {
  local i port
  for port in "${@:5}"; do
    for ((i = 0; i < $4; i++)); do
      session_statements "$1" "$i" | "$2" -XAtq -v ON_ERROR_STOP=1 "$3 port=$port" 2>/dev/null &
      sleep 0.05
    done
  done
}

# open_sessions PORT…
open_sessions() {
  start_clients sessions hold_sessions "$SESSIONS_PER_PORT" "$@"
  wait_for "$CLIENT_PATIENCE" 'all sessions are open' has_lines sessions open "$((SESSIONS_PER_PORT * $#))"
}

# Commits their transactions, and prints how many sessions could not, as "3 of 20".
count_closed_sessions() {
  finish_clients sessions
  echo "$(($(count_lines sessions open) - $(count_lines sessions survived))) of $(count_lines sessions open)"
}

# ---- new connections ----------------------------------------------------------------------------

# connect_repeatedly FILE PSQL LOGIN PORT…
connect_repeatedly() {
  local port
  while [[ -e $1 ]]; do
    for port in "${@:4}"; do
      echo attempt
      "$2" -XAtq "$3 port=$port" -c "SELECT 'connected'" 2>/dev/null &
      sleep 0.25
    done
  done
}

# start_connections PORT…
start_connections() { start_clients connections connect_repeatedly "$@"; }

# Waits for the last attempts, and prints how many have failed, as "3 of 800".
count_failed_connections() {
  finish_clients connections
  echo "$(($(count_lines connections attempt) - $(count_lines connections connected))) of $(count_lines connections attempt)"
}
