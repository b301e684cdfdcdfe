# shellcheck shell=bash disable=SC2153,SC2154
# Part of bench/bench: the rows of the parts network and saturation. Each disturbs a cluster whose primary n1 is healthy, and
# counts what the clients and repmgrd make of that.

# standbys_logged FILES TEXT: how often both have logged it, together.
standbys_logged() {
  local host
  for host in n2 n3; do lab on "$host" postgres "cat /var/log/postgresql/$1"; done | grep -c "$2" || true
}

count_elections() { standbys_logged repmgrd.log 'active sibling nodes registered'; }

is_undisturbed() { [[ $(current_primary) == n1 ]] && both_standbys_stream && is_ready; }

# Gives each host its own share of the processors, which its threads then compete for, as on a machine of its own. With cgroup v2,
# the lab's groups already do that. Otherwise the kernel may share them out by session, and each backend is one: HAProxy and each
# daemon would then get no more than any one backend of any host.
separate_hosts() {
  local host pid
  [[ -e $CPU_GROUPS/cpu.shares ]] || return 0
  for host in "${HOSTS[@]}" lb; do
    mkdir -p "$CPU_GROUPS/$LAB-$host"
    # Some processes end meanwhile.
    while read -r pid; do
      echo "$pid" 2>/dev/null >"$CPU_GROUPS/$LAB-$host/cgroup.procs" || true
    done < <(find "$(cgroup_of "$host")" -name cgroup.procs -exec cat {} +)
  done
}

# disturbance_table HEADING…: of the columns that the part adds.
disturbance_table() { table '' 'CPU use' 'sessions closed' 'connections failed' elections 'longest write gap, s' "$@" ''; }

# observe COMMAND…: runs it, and sets `closed`, `failed`, `elections`, and the common `cells` of a row.
# shellcheck disable=SC2034  # read by the parts
observe() {
  local began ticks busy
  elections=$(count_elections)
  open_sessions "$WRITE_PORT" "$READ_PORT"
  start_connections "$WRITE_PORT" "$READ_PORT"
  began=$EPOCHREALTIME
  read -r -a ticks < <(processor_ticks)
  "$@"
  busy=$(busy_percent "${ticks[@]}")
  wait_for 60 'commits at the end' has_commits_since "$EPOCHREALTIME" ''
  failed=$(count_failed_connections) closed=$(count_closed_sessions)
  elections=$(($(count_elections) - elections))
  cells=("$busy %" "$closed" "$failed" "$elections" "$(longest_gap "$began")")
  closed=${closed%% *} failed=${failed%% *}
}

# measure_row FUNCTION LABEL ARGUMENT…
measure_row() {
  wait_for 60 'commits at the start' has_commits_since "$EPOCHREALTIME" ''
  wait_for 60 'the cluster is healthy' is_undisturbed
  "$@"
  [[ $verdict == met ]] || keep_host_logs "$2"
}

# disturbance_row SCHEME LABEL FUNCTION ARGUMENT…: the function gets the label and the arguments, and prints the row. If the
# previous row has failed or has left the cluster damaged, PART_hosts makes a new one.
disturbance_row() {
  local label=$2
  [[ $1 == http ]] || label+=', TLS'
  if [[ -z $is_up ]] || ! succeeds_within 30 is_undisturbed; then
    end_cluster
    "${part}_hosts"
    separate_hosts
  fi
  use_scheme "$1"
  attempt "$label" measure_row "$3" "$label" "${@:4}"
}
