# shellcheck shell=bash disable=SC2154
# Part of tests/manual/player.sh: a client on lb that never pauses, and the count of its commits.

readonly acknowledged=$LAB_DIR/acknowledged client_errors=$LAB_DIR/client-errors excused=$LAB_DIR/excused

# start_client [CONNINFO]: by default through HAProxy. A client that is started again adds to the same count.
# shellcheck disable=SC2120  # players pass it
start_client() {
  sql "$primary" 'SET client_min_messages = error; SET ROLE app;
    CREATE TABLE IF NOT EXISTS commits (id uuid DEFAULT gen_random_uuid(), at timestamptz DEFAULT clock_timestamp())'
  cp tests/manual/library/client "$LAB_DIR"
  touch "$acknowledged" "$excused"
  must lb root "systemd-run --collect --unit client --property RuntimeMaxSec=3600 \
    --property StandardOutput=append:/run/lab/acknowledged --property StandardError=append:/run/lab/client-errors \
    /run/lab/client 'user=app dbname=postgres ${1:-host=lb port=5000}'"
  await_commits
  : >"$client_errors"
}

stop_client() { must lb root 'systemctl stop client'; }
client_runs() { on lb root 'systemctl -q is-active client'; }

# writes_to NODE CONNINFO: whether a new session from lb reaches that node, and may write.
writes_to() {
  local query='SELECT pg_postmaster_start_time() FROM txid_current()' reached
  reached=$(on lb root "psql -XAt 'user=app dbname=postgres connect_timeout=3 $2' -c '$query'") && [[ $reached == "$(sql "$1" "$query")" ]]
}

count_acknowledged() { wc -l <"$acknowledged"; }
has_acknowledged() { (($(count_acknowledged) >= $1)) || { tail -n 3 "$client_errors" && false; }; }

# Waits until the client has committed some more rows.
await_commits() { await 'the client commits' has_acknowledged "$(($(count_acknowledged) + 10))"; }

# No write has failed since start_client or forget_errors.
expect_no_errors() { [[ ! -s $client_errors ]] || fail "no write fails: $(head -n 5 "$client_errors")"; }
forget_errors() { : >"$client_errors"; }

# excuse_commits_after COUNT: those that were acknowledged after the first COUNT, until now, may be lost.
excuse_commits_after() { tail -n "+$(($1 + 1))" "$acknowledged" >>"$excused"; }

# The primary has every acknowledged commit that is not excused.
count_commits() {
  local total lost
  total=$(count_acknowledged)
  sql "$primary" 'SELECT id FROM commits' >"$LAB_DIR/kept"
  lost=$(head -n "$total" "$acknowledged" | grep -cvxF -f "$LAB_DIR/kept" -f "$excused") || true
  ((total > 0 && lost == 0)) || fail "$primary has every acknowledged commit, but $lost of $total are lost"
  step "$primary has all $total acknowledged commits"
}
