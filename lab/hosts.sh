# shellcheck shell=bash disable=SC2153
# Part of lab/lab: hosts as operators have them. With `up --hosts` each node is one, with a systemd of its own that lab/host starts
# in the node's network, and lb, the load balancer, is another one. The servers are made there as repmgr's quickstart has it.

is_hosts() { [[ -n ${OPT_HOSTS:-} ]]; }
need_hosts() { is_hosts || fail "$1: this lab was not brought up with --hosts"; }

netns_of_host() { if [[ $1 == lb ]]; then say "$HUB_NS"; else say "${NETNS[$1]}"; fi; }

# The lines of /etc/hosts.
known_hosts() {
  local name
  say '127.0.0.1 localhost'
  say "$WRITE_HOST lb"
  for name in "${NODES[@]}"; do say "${ADDRESS[$name]} $(host_name "$name")"; done
}

# ---- a systemd for each ---------------------------------------------------------------------------

# Its group of processes. Two systemds with one group would end each other's services.
# LAB_CGROUP is the group of a test job, which counts the CPU time of its hosts (tools/run-job).
group_of() {
  local root=/sys/fs/cgroup
  [[ ! -d $root/unified ]] || root+=/unified
  say "${LAB_CGROUP:-$root}/$LAB-$1"
}

# start_host NAME KIND [SAVED]
start_host() {
  local group pid
  # Each host has a range of process IDs of its own, so that a script can name a process by its ID alone.
  local first_pid=$((${ID[$1]:-0} % 6 * 5000 + 300))
  group=$(group_of "$1")
  mkdir -p "$group" "$DIR/hosts"
  [[ -z $OPT_ON_DISK ]] || install -d -o postgres -g postgres "$DIR/hosts/$1.postgresql"
  [[ -z $OPT_EXT4 || -e $DIR/hosts/$1.ext4 ]] || mkfs.ext4 -q -E lazy_itable_init=0 "$DIR/hosts/$1.ext4" 6G >/dev/null
  (
    close_files
    echo "$BASHPID" >"$group/cgroup.procs"
    LAB_HOST_NAME=$(host_name "$1")
    export LAB_HOST_NAME
    exec nsenter --net="/run/netns/$(netns_of_host "$1")" unshare --mount --pid --fork --ipc --uts --cgroup --mount-proc --kill-child \
      "$HERE/host" "$2" "$1" "$DIR" "$(known_hosts)" "${3:-}" "$first_pid" ${OPT_WAL_SEGSIZE:+"--wal-segsize=$OPT_WAL_SEGSIZE"} \
      </dev/null >"$DIR/hosts/$1.log" 2>&1
  ) &
  pid=$!
  disown
  eventually has_child "$pid" "$1" || fail "no host for $1: $(tail -n 1 "$DIR/hosts/$1.log")"
}

# Before that there may be children that only work out its arguments.
has_child() {
  local child children=()
  { read -r -a children <"/proc/$1/task/$1/children"; } 2>/dev/null || true
  for child in "${children[@]}"; do
    [[ ! /proc/$child/ns/pid -ef /proc/self/ns/pid && -e /proc/$child/ns/pid ]] || continue
    say "$child" >"$DIR/hosts/$2.pid"
    return
  done
  return 1
}

# The first process of a host. Nothing, if it has ended: its pid may belong to a process outside since.
first_pid() {
  local pid
  { read -r pid <"$DIR/hosts/$1.pid"; } 2>/dev/null || return 1
  [[ /proc/$pid/ns/net -ef /run/netns/$(netns_of_host "$1") ]] && say "$pid"
}

# The command that begins a shell of USER on HOST, in ENTER.
enter() {
  ENTER=(nsenter --target "$(first_pid "$1")" --mount --pid --net --uts --ipc --cgroup
    setpriv --reuid "$2" --regid "$2" --init-groups --reset-env bash -c)
}

on_host() {
  local ENTER
  enter "$1" "$2"
  limited 300 "${ENTER[@]}" "cd; $3" </dev/null
}

is_booted() { [[ $(on_host "$1" root 'systemctl is-active basic.target' 2>/dev/null) == active ]]; }

remove_groups() {
  local name
  for name in "${NODES[@]}" lb; do remove_group "$name"; done
}

remove_group() {
  find "$(group_of "$1")" -depth -type d -exec rmdir {} \; 2>/dev/null
  [[ ! -e $(group_of "$1") ]]
}

# pids_on HOST NAME: of the processes there that have this name, or nothing. pgrep takes five times as long.
pids_on() {
  local first pid
  first=$(first_pid "$1") || return 0
  while IFS=/ read -r _ _ pid _; do
    [[ ! /proc/$pid/ns/pid -ef /proc/$first/ns/pid ]] || say "$pid"
  done < <(grep -slxF "$2" /proc/[0-9]*/comm)
}

# oldest_on HOST NAME: the pid of that one of them. It need not be the lowest: pids begin anew several times in a run of the tests.
# Errors: status 1 if there is none.
oldest_on() {
  local pid stat oldest='' start
  for pid in $(pids_on "$@"); do
    { read -r -a stat <"/proc/$pid/stat"; } 2>/dev/null || continue
    if [[ -z $oldest ]] || ((stat[21] < start || (stat[21] == start && pid < oldest))); then oldest=$pid start=${stat[21]}; fi
  done
  [[ $oldest ]] && say "$oldest"
}

# ---- repmgr's quickstart --------------------------------------------------------------------------

# The unit of the server of each host.
unit() { if [[ $OPT_HOSTS == redhat ]]; then say "postgresql-$(version)"; else say "postgresql@$(version)-main"; fi; }
version() { basename "${PGBIN%/bin}"; }
data_on_hosts() { if [[ $OPT_HOSTS == redhat ]]; then say "/var/lib/pgsql/$(version)/data"; else say "/var/lib/postgresql/$(version)/main"; fi; }
conf_on_hosts() { if [[ $OPT_HOSTS == redhat ]]; then say "/etc/repmgr/$(version)/repmgr.conf"; else say /etc/repmgr.conf; fi; }
bin_on_hosts() { if [[ $OPT_HOSTS == redhat ]]; then say "/usr/pgsql-$(version)/bin"; else say "/usr/lib/postgresql/$(version)/bin"; fi; }
repmgr_on_hosts() { if [[ $OPT_HOSTS == redhat ]]; then say "$(bin_on_hosts)/repmgr -f $(conf_on_hosts)"; else say repmgr; fi; }

# The directory of postgresql.conf and pg_hba.conf.
settings_on_hosts() { if [[ $OPT_HOSTS == redhat ]]; then data_on_hosts; else say "/etc/postgresql/$(version)/main"; fi; }

# The files of a host, with what was asked for.
quickstart_files() {
  local name=$1 folder root more=()
  root=/proc/$(first_pid "$name")/root
  folder=$root$(settings_on_hosts)
  fill quickstart/postgresql.conf "$name" >"$DIR/$name/settings"
  set_in "$DIR/$name/settings" "$name" "${OPT_POSTGRES_SET[@]}"
  cat "$DIR/$name/settings" >>"$folder/postgresql.conf"
  fill quickstart/pg_hba.conf "$name" | cat - "$folder/pg_hba.conf" >"$DIR/$name/settings"
  cat "$DIR/$name/settings" >"$folder/pg_hba.conf"
  customized "$(fill quickstart/repmgr.conf "$name")" >"$DIR/$name/settings"
  [[ ${SITE[$name]} == default ]] || more=("location = '${SITE[$name]}'")
  set_in "$DIR/$name/settings" "$name" "data_directory = '$(data_on_hosts)'" "${more[@]}" "${OPT_REPMGR_SET[@]}"
  [[ $OPT_HOSTS != redhat ]] || sed -i "s|'repmgr \(.*\) -f /etc/repmgr.conf|'$(repmgr_on_hosts | sed 's/ -f.*//') \1 -f $(conf_on_hosts)|" "$DIR/$name/settings"
  install -o postgres -m 644 "$DIR/$name/settings" "$root$(conf_on_hosts)"
  ! is_custom || customize_files "$name"
}

# Where the nodes of a lab have them.
link_files() {
  local root
  root=/proc/$(first_pid "$1")/root
  mkdir -p "$DIR/$1"
  ln -sfn "$root$(conf_on_hosts)" "$DIR/$1/repmgr.conf"
  ln -sfn "$root$(data_on_hosts)" "$DIR/$1/data"
  ln -sfn "$root/etc/primgr.conf" "$DIR/$1/primgr.conf"
}

must_on() { on_host "$@" >>"$DIR/lab.log" 2>&1 || fail "$1: this failed: $3 (see the end of $DIR/lab.log)"; }

create_repmgr_database() {
  local role
  role=$(repmgr_role)
  must_on "$1" postgres "export $(server_variables); createuser -s $role && createdb -O $role $(repmgr_database)"
  ! is_custom || set_password "$1" "$role" "$ROLE_PASSWORD"
}

# options_to_reach NODE: for repmgr.
options_to_reach() {
  if is_custom; then say "-h ${ADDRESS[$1]} -p $CUSTOM_PORT -U $CUSTOM_ROLE -d $CUSTOM_DATABASE"; else say "-h $1 -U repmgr -d repmgr"; fi
}

quickstart_primary() {
  must_on "$1" root "systemctl start $(unit)"
  create_repmgr_database "$1"
  must_on "$1" postgres "$(server_variables) psql -Xq -f /run/lab/clients.sql"
  ! is_custom || set_password "$1" app "$APP_PASSWORD"
  must_on "$1" postgres "$(repmgr_on_hosts) primary register"
}

quickstart_standby() {
  must_on "$1" postgres "rm -rf $(data_on_hosts)/* && $(repmgr_on_hosts) $(options_to_reach "$2") standby clone --fast-checkpoint"
  must_on "$1" root "systemctl start $(unit)"
  eventually on_host "$1" postgres "$(repmgr_on_hosts) standby register --wait-sync=10" >>"$DIR/lab.log" 2>&1 ||
    fail "$1 cannot be registered: see the end of $DIR/lab.log"
}

quickstart_witness() {
  must_on "$1" root "systemctl start $(unit)"
  create_repmgr_database "$1"
  must_on "$1" postgres "$(repmgr_on_hosts) $(options_to_reach "$2") witness register"
}

# make_hosts [hosts|bare]: from such hosts that were saved
make_hosts() {
  local name standbys witnesses saved=${1:+$LAB_SAVED/$1}
  mapfile -t standbys < <(of_kind node)
  mapfile -t witnesses < <(of_kind witness)
  fill haproxy-lab.cfg | sed "s|$DIR/|/run/lab/|" >"$DIR/haproxy-lab.cfg"
  cp "$TEMPLATES/quickstart/clients.sql" "$DIR"
  cp "$PRIMGR" "$DIR/primgr"
  start_host lb plain "${saved:+$saved/lb}"
  for name in "${NODES[@]}"; do start_host "$name" "$OPT_HOSTS" "${saved:+$saved/$name}"; done
  for name in "${NODES[@]}" lb; do eventually is_booted "$name" || fail "no systemd on $name: see $DIR/hosts/$name.log"; done
  for name in "${NODES[@]}"; do link_files "$name"; done
  [[ -z $OPT_SSH ]] || for name in "${NODES[@]}"; do let_in_by_ssh "$name"; done
  must_on lb root 'cp /run/lab/primgr .'
  if [[ $saved ]]; then start_saved_hosts "$1"; return; fi
  # So that the lab sees what HAProxy makes of the nodes.
  must_on lb root "echo 'EXTRAOPTS=\"-S /run/haproxy-master.sock -f /run/lab/haproxy-lab.cfg\"' >/etc/default/haproxy; rm -f /etc/haproxy/*.cfg"
  for name in "${NODES[@]}"; do quickstart_files "$name"; done
  ! is_custom || for name in "${NODES[@]}" lb; do save_passwords "$name"; done
  quickstart_primary "$PRIMARY"
  # Each clone forces a checkpoint, which would remove the WAL that another clone has yet to fetch: repmgr's quick start
  # sets no wal_keep_size. A replication slot keeps that WAL until all standbys are streaming.
  must_on "$PRIMARY" postgres "$(server_variables) psql -Xqc \"SELECT pg_create_physical_replication_slot('lab_clones', true)\""
  in_parallel quickstart_standby "${standbys[@]}"
  must_on "$PRIMARY" postgres "$(server_variables) psql -Xqc \"SELECT pg_drop_replication_slot('lab_clones')\""
  in_parallel quickstart_witness "${witnesses[@]}"
}

# start_saved_hosts hosts|bare
start_saved_hosts() {
  in_parallel start_saved_server "${NODES[@]}"
  [[ $1 == hosts ]] || return 0
  must_on lb root 'systemctl start haproxy'
  in_parallel start_saved_daemons "${NODES[@]}"
}

start_saved_server() {
  set_in "$DIR/$1/repmgr.conf" "$1" "${OPT_REPMGR_SET[@]}"
  must_on "$1" root "systemctl start $(unit)"
}

start_saved_daemons() {
  must_on "$1" root "systemctl start primgr${OPT_REPMGRD:+ repmgrd}"
  must_on "$1" root '[ ! -e /etc/systemd/system/primgr-watch.service ] || systemctl start primgr-watch'
  [[ -z $OPT_REPMGRD ]] || eventually runs_repmgrd "$1" || fail "repmgrd of $1 does not start"
}

runs_repmgrd() { [[ $(psql_on "$1" -Atc 'SELECT repmgr.repmgrd_is_running()') == t ]]; }

# Nobody is promoted, since repmgrd ends first.
stop_services() {
  local name
  for name in "${NODES[@]}"; do on_host "$name" root 'systemctl stop primgr-watch; systemctl stop repmgrd primgr' >>"$DIR/lab.log" 2>&1 || true; done
  on_host lb root 'systemctl stop haproxy' >>"$DIR/lab.log" 2>&1 || true
}

# save_hosts FOLDER: all that was written on them
save_hosts() {
  local name
  for name in "${NODES[@]}" lb; do save_host "$name" "$1/$name"; done
}

# save_host HOST FILE: without the journal, which is still being written
save_host() {
  tar -C "/proc/$(first_pid "$1")/root/run/host" -cf "$2" --xattrs --xattrs-include='trusted.*' --exclude='var/log/journal/*' etc home root usr var
}

# The settings that cannot be there while the hosts are made: primgr's own, and a synchronous standby, for which every commit
# would wait.
set_late() {
  local line KEY
  if [[ -n $OPT_SYNCHRONOUS ]]; then
    set_lines "$1" "$OPT_SYNCHRONOUS" >>"/proc/$(first_pid "$1")/root$(settings_on_hosts)/postgresql.conf"
    must_on "$1" root "systemctl reload $(unit)"
  fi
  if ((${#OPT_SET[@]})) && [[ -z $OPT_BARE ]]; then
    for line in "${OPT_SET[@]}"; do
      key_of "$line"
      must_on "$1" root "test ! -e /etc/primgr.conf || sed -i '/^$KEY *=/d' /etc/primgr.conf"
    done
    set_lines "$1" "${OPT_SET[@]}" >>"$DIR/$1/primgr.conf"
    must_on "$1" root 'systemctl restart primgr'
  fi
}

# Between the users postgres, as `repmgr standby switchover` needs it. All hosts have the same keys.
let_in_by_ssh() {
  must_on "$1" root 'systemctl start ssh && mkdir -p /etc/systemd/system/multi-user.target.wants &&
    ln -sf /lib/systemd/system/ssh.service /etc/systemd/system/multi-user.target.wants/'
  [[ -e $DIR/ssh/key ]] || { mkdir "$DIR/ssh" && ssh-keygen -q -t ed25519 -N '' -f "$DIR/ssh/key"; }
  # shellcheck disable=SC2016  # for the shell there
  must_on "$1" root 'h=~postgres/.ssh; install -d -o postgres -m 700 $h; install -o postgres -m 600 /run/lab/ssh/key $h/id_ed25519
    install -o postgres -m 600 /run/lab/ssh/key.pub $h/authorized_keys
    while read -r address name; do echo "$name,$address $(cut -d " " -f 1,2 /etc/ssh/ssh_host_ed25519_key.pub)"; done </etc/hosts >/etc/ssh/ssh_known_hosts'
}

# on_service HOST SERVICE start|stop|restart|kill
on_service() {
  local name=$2
  [[ $OPT_HOSTS-$2 != redhat-repmgrd ]] || name=repmgr-$(version)
  if [[ $3 == kill ]]; then
    # It stays down as it does on other nodes: systemd would restart it, or take it for running.
    must_on "$1" root "systemctl kill --signal=KILL $name; systemctl stop $name"
  else
    must_on "$1" root "systemctl $3 $name"
  fi
}

### Hosts, as operators have them, in namespaces only

## on HOST USER COMMAND runs it as typed there. With `up --hosts` lb is the host of HAProxy
verb_on() {
  (($# == 3)) || wrong 'on HOST USER COMMAND'
  [[ $1 == lb ]] || need_node "$1"
  if is_hosts; then on_host "$@"; return; fi
  need_netns on
  # shellcheck disable=SC2016  # for the shell there
  timeout -k 5 120 nsenter --net="/run/netns/$(netns_of_host "$1")" unshare -m bash -c '
    mount --bind "$1" /etc/hosts; [[ ! -d $2 ]] || { mkdir -p /run/postgresql; mount --bind "$2" /run/postgresql; }
    exec setpriv --reuid "$3" --regid "$3" --init-groups --reset-env bash -c "cd; $4"' \
    - <(known_hosts) "$DIR/$1" "$2" "$3" </dev/null
}

# After reconnect_attempts, the repmgrd of a primary tries to connect twice in each round, and only the first attempt registers it
# with a restarted server. The text of its event tells this from a repmgrd whose hook hangs, and its process from one that has ended.
is_repmgrd_unregistered() {
  [[ $(psql_on "$1" -Atc "SELECT NOT pg_is_in_recovery() AND repmgr.get_repmgrd_pid() = -1 AND EXISTS (SELECT FROM repmgr.events
    WHERE node_id = ${ID[$1]} AND event = 'repmgrd_local_reconnect' AND details LIKE 'reconnected to primary node%'
    AND event_timestamp > pg_postmaster_start_time())") == t ]] &&
    on_host "$1" root 'pgrep -x repmgrd' >/dev/null
}

## register-repmgrd NODE
##                      if the repmgrd of that primary has reconnected without registering, runs the repair that --status then
##                      suggests. Otherwise the status is 1, and nothing is done
verb_register_repmgrd() {
  need_node "${1:-}"
  need_hosts register-repmgrd
  is_repmgrd_unregistered "$1" || return 1
  eventually on_host "$1" root "primgr --status | grep 'root@$1# primgr --repair restart-repmgrd$'" ||
    fail "--status does not suggest the restart of repmgrd on $1"
  must_on "$1" root 'primgr --repair restart-repmgrd'
}

## poweroff NODE…       these hosts lose power at once: nothing shuts down, and their network is gone. Their files are kept,
##                      with `up --ext4` only as far as they have been synchronized
verb_poweroff() {
  local name
  need_node "${1:-}"
  need_hosts poweroff
  for name; do
    need_node "$name"
    first_pid "$name" >/dev/null || fail "poweroff: $name is off already"
  done
  for name; do
    echo 1 >"$(group_of "$name")/cgroup.freeze"
    # EXT4_IOC_SHUTDOWN, without a flush of the journal.
    [[ -z $OPT_EXT4 ]] || perl -e 'open F, shift and ioctl F, 0x8004587d, $_ = pack "I", 2 or die "$!\n"' "/proc/$(first_pid "$name")/root/run/host"
  done
  for name; do end_host "$name"; done
}

has_free_disk() { [[ -z $(losetup -j "$DIR/hosts/$1.ext4") ]]; }

# For a host that is frozen.
end_host() {
  local group pid
  group=$(group_of "$1")
  pid=$(first_pid "$1")
  port "$1" 0
  eventually grep -qx 'frozen 1' "$group/cgroup.events" || fail "poweroff: the processes of $1 do not stop"
  if [[ $OPT_EXT4 ]]; then : >"$DIR/hosts/$1.disk"; else save_host "$1" "$DIR/hosts/$1.disk" 2>>"$DIR/lab.log"; fi
  # All of them before they thaw. One that wrote WAL now could send it after the boot, although the disk lacks it.
  xargs kill -s KILL "$pid" < <(find "$group" -name cgroup.procs -exec cat {} +) 2>/dev/null || true
  echo 0 >"$group/cgroup.freeze"
  eventually remove_group "$1" || fail "poweroff: the processes of $1 do not end"
  [[ -z $OPT_EXT4 ]] || eventually has_free_disk "$1" || fail "poweroff: the disk of $1 is still in use"
}

## reboot NODE          stops the services of its host in order, and boots it
verb_reboot() {
  need_node "${1:-}"
  need_hosts reboot
  # shellcheck disable=SC2016  # for the shell there
  must_on "$1" root 'systemctl isolate host.target && while [[ $(systemctl list-jobs --no-legend) == *stop* ]]; do sleep 0.1; done && sync -f /run/host'
  verb_poweroff "$1"
  verb_boot "$1"
}

## boot NODE            after poweroff: starts its host and the units that are enabled there, without waiting for them
verb_boot() {
  need_node "${1:-}"
  [[ -e $DIR/hosts/$1.disk ]] || fail "boot: $1 is not off"
  port "$1" 3
  start_host "$1" "$OPT_HOSTS" "$DIR/hosts/$1.disk"
  eventually is_booted "$1" || fail "no systemd on $1: see $DIR/hosts/$1.log"
  rm "$DIR/hosts/$1.disk"
  link_files "$1"
  must_on "$1" root 'systemctl start --no-block multi-user.target'
}

## snapshot NODE        copies the files of its running host at one instant, as a hypervisor does. Not with --ext4 or --on-disk
verb_snapshot() {
  local group status=0
  need_node "${1:-}"
  need_hosts snapshot
  [[ -z $OPT_EXT4$OPT_ON_DISK ]] || fail 'snapshot: not with --ext4 or --on-disk'
  first_pid "$1" >/dev/null || fail "snapshot: $1 is off"
  group=$(group_of "$1")
  echo 1 >"$group/cgroup.freeze"
  { eventually grep -qx 'frozen 1' "$group/cgroup.events" && save_host "$1" "$DIR/hosts/$1.snapshot" 2>>"$DIR/lab.log"; } || status=$?
  echo 0 >"$group/cgroup.freeze"
  ((status == 0)) || fail "snapshot: see the end of $DIR/lab.log"
}

## revert NODE          after poweroff: its host gets the files of its snapshot back, for the next boot
verb_revert() {
  need_node "${1:-}"
  [[ -e $DIR/hosts/$1.disk ]] || fail "revert: $1 is not off"
  [[ -e $DIR/hosts/$1.snapshot ]] || fail "revert: $1 has no snapshot"
  cp "$DIR/hosts/$1.snapshot" "$DIR/hosts/$1.disk"
}

## add-host NAME [node|witness|plain]
##                      a new host with the next address, and nothing of the cluster on it. A node or a witness has PostgreSQL
##                      as its package leaves it, but stopped; a plain host has no server, like lb
verb_add_host() {
  local name=${1:-} kind=${2:-node} system=$OPT_HOSTS other
  need_hosts add-host
  [[ $kind =~ ^(node|witness|plain)$ ]] || wrong 'add-host NAME [node|witness|plain]'
  check_name "$name"
  [[ $name != lb && -z ${ID[$name]:-} ]] || wrong "add-host: $name is there already"
  describe_in_netns "$((${#NODES[@]} + 1))" "$name" "$kind" "${SITE[${NODES[0]}]}" >>"$DIR/nodes"
  NODES=()
  load
  connect_node "$name" >>"$DIR/lab.log" 2>&1 || fail "add-host: see the end of $DIR/lab.log"
  [[ $kind != plain ]] || system=plain
  start_host "$name" "$system"
  eventually is_booted "$name" || fail "no systemd on $name: see $DIR/hosts/$name.log"
  link_files "$name"
  [[ $kind != plain ]] || must_on "$name" root 'cp /run/lab/primgr .'
  for other in "${NODES[@]}" lb; do
    first_pid "$other" >/dev/null || continue
    [[ $other == "$name" ]] || must_on "$other" root "echo '${ADDRESS[$name]} $(host_name "$name")' >>/etc/hosts"
    [[ -z $OPT_SSH || $other == lb ]] || let_in_by_ssh "$other"
  done
}

## hosts                the lines that /etc/hosts has for them
verb_hosts() { known_hosts; }
