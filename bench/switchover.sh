# shellcheck shell=bash
# Part of bench/bench: divides the write downtime of a switchover in load.sh into phases. The times come from the logs of both
# servers, from the history of the new primary's daemon, and from the client's commits. All hosts have the same clock.

readonly SWITCHOVER_PHASES=(
  'the old primary shuts down'
  'repmgr confirms that, and promotes'
  'PostgreSQL ends recovery'
  'primgr waits for its quorum and check_delay'
  'HAProxy checks, and a client commits'
)

# Of the times on standard input, prints the first one after that time, in seconds since 1970.
first_time_after() { date -f - +%s.%N | awk -v since="$1" '$1 > since && !found++; END { exit !found }'; }

# logged_at HOST TEXT TIME: when that server has first logged the text after that time.
logged_at() {
  lab on "$1" postgres "grep -hF '$2' /var/log/postgresql/*.log" | cut -d ' ' -f 1-3 | first_time_after "$3" ||
    fail "the log of $1 lacks \"$2\""
}

# became_primary_at HOST TIME
became_primary_at() {
  lab exec curl -q -fs --max-time 10 "http://10.99.0.${1#n}:5999/node" | jq -r '.history[] | select(.to == "Primary") | .at' |
    first_time_after "$2" || fail "the history of $1 lacks the change to Primary"
}

# switchover_phases TIME OLD: one line with the seconds of each phase of the switchover that began at that time.
switchover_phases() {
  local new
  new=$(current_primary)
  {
    commits_since "$1" | awk -v old="10.99.0.${2#n}" '$3 == old { last = $1 } END { print last }'
    logged_at "$2" 'database system is shut down' "$1"
    logged_at "$new" 'received promote request' "$1"
    logged_at "$new" 'database system is ready to accept connections' "$1"
    became_primary_at "$new" "$1"
    commits_since "$1" | awk -v new="10.99.0.${new#n}" '$3 == new && !found++ { print $1 }'
  } | awk 'NR > 1 { printf "%.3f ", $1 - last } { last = $1 } END { print "" }'
}

switchover_results() {
  local phase
  table "primgr's $(wc -l <"$TMP/primgr.phases") switchovers" 'seconds: median (longest)'
  for phase in "${!SWITCHOVER_PHASES[@]}"; do line "${SWITCHOVER_PHASES[phase]}" "$(pair primgr.phases "$((phase + 1))")"; done
}
