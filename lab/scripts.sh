# shellcheck shell=bash
# Part of lab/lab: commands that are written once, and work on both kinds of host. The robot's scenes break clusters with them.

# The kill of a script: PIDs are those that the hosts see, such as in pg_stat_activity. It never reaches a process of this machine.
kill_on_hosts() {
  local options=() pid name found
  while [[ ${1:-} == -* ]]; do
    options+=("$1")
    [[ $1 != -s ]] || { options+=("$2"); shift; }
    shift
  done
  (($#)) || fail 'kill: no process ID'
  for pid; do
    found=()
    for name in "${NODES[@]}"; do
      [[ ! -d /proc/$(first_pid "$name" || say none)/root/proc/$pid ]] || found+=("$name")
    done
    ((${#found[@]} == 1)) || fail "kill: ${#found[@]} hosts have a process $pid"
    on_host "${found[0]}" root "kill ${options[*]@Q} ${pid@Q}"
  done
}

# The mount of a script: it mounts on the host to which the last argument, $D/NODE/…, belongs.
mount_on_host() {
  local name=${*: -1}
  name=${name#"$STATE_DIR/"}
  need_node "${name%%/*}"
  on_host "${name%%/*}" root "mount ${*@Q}"
}

# After a server was killed, its unit may still be removing postmaster.pid.
is_unit_settled() { [[ $(on_host "$1" root "systemctl is-active $(unit)") != deactivating ]]; }

# Makes $STATE_DIR/NODE the parent of the data directory, both on this machine and on that host.
link_data_parent() {
  local parent
  parent=$(dirname "$(data_on_hosts)")
  mkdir -p "$STATE_DIR"
  ln -sfn "/proc/$(first_pid "$1")/root$parent" "$STATE_DIR/$1"
  must_on "$1" root "mkdir -p $STATE_DIR && ln -sfn $parent $STATE_DIR/$1"
}

# The shell code that precedes a command of `type`. primgr has to find the port by itself.
typing_aids() {
  say "role=$(repmgr_role) database=$(repmgr_database)"
  ! is_custom || say "export $(server_variables); primgr() { env -u PGHOST -u PGPORT primgr \"\$@\"; }"
  say "repmgr() { command $(repmgr_on_hosts) \"\$@\"; }"
}

### Commands for both kinds of host

## type HOST USER COMMAND
##                      as `on`, but `repmgr`, /etc/repmgr.conf and $files/data, the data directory, work on Red Hat too. With
##                      `up --custom`, so do psql, `-h NODE -U repmgr -d repmgr` and `host=NODE user=repmgr dbname=repmgr`.
##                      $role and $database are those of repmgr
verb_type() {
  (($# == 3)) || wrong 'type HOST USER COMMAND'
  need_hosts type
  local command status=0 directory
  command=$(customized "$3")
  directory=$(dirname "$(conf_on_hosts)")
  # `sed -i` replaces the file, which its owner may not do in /etc.
  [[ $3 != *sed\ -i*/etc/repmgr.conf* ]] || must_on "$1" root "chmod o+w $directory"
  command=${command//\/etc\/repmgr.conf/$(conf_on_hosts)}
  command=${command//\$files\/data/$(data_on_hosts)}
  verb_on "$1" "$2" "$(typing_aids); $command" || status=$?
  [[ $3 != *sed\ -i*/etc/repmgr.conf* ]] || must_on "$1" root "chmod o-w $directory"
  return "$status"
}

## sh COMMAND           runs it on this machine, until a part of it fails. $D/NODE/data is the data directory of a node, and
##                      $D/NODE/NAME a file beside it. `mount` mounts on that node's host; `kill` takes the PIDs of the hosts
verb_sh() {
  (($# == 1)) || wrong 'sh COMMAND'
  need_hosts sh
  local command=$1 name
  for name in "${NODES[@]}"; do
    [[ $command == *"\$D/$name"* ]] || continue
    eventually is_unit_settled "$name" || fail "sh: the server of $name is still stopping"
    link_data_parent "$name"
    # A link would not do, because the command may replace the directory.
    command=${command//"\$D/$name/data"/"\$D/$name/$(basename "$(data_on_hosts)")"}
  done
  (
    # shellcheck disable=SC2034  # for the command
    D=$STATE_DIR
    # shellcheck disable=SC2317
    kill() { kill_on_hosts "$@"; }
    # shellcheck disable=SC2317
    mount() { mount_on_host "$@"; }
    eval "$command"
  )
}
