# shellcheck shell=bash disable=SC2034
# Part of lab/lab: the whole cluster: `up` with its options, more nodes, and `down`.

# ---- options ------------------------------------------------------------------------------------

declare -a OPT_NAMES=() OPT_SITES=() OPT_WITNESSES=() OPT_SET=() OPT_REPMGR_SET=() OPT_POSTGRES_SET=()
OPT_NODES='' OPT_REPMGRD=yes OPT_HAPROXY=yes OPT_WAIT=yes OPT_STATE_FILE='' OPT_TLS='' OPT_SSH='' OPT_PRIMGR_USER='' OPT_HOSTS='' OPT_BARE=''
OPT_WAL_SEGSIZE='' OPT_ON_DISK='' OPT_EXT4='' OPT_SYNCHRONOUS='' OPT_NO_SETUP='' OPT_CUSTOM='' OPT_TIMING=${LAB_TIMING:-}

parse_up() {
  while (($#)); do
    case $1 in
      --hosts | --nodes | --names | --site | --primgr-user | --set | --repmgr-set | --postgres-set | --wal-segsize | --timing)
        (($# > 1)) || wrong "$1 wants a value" ;;&
      --nodes) [[ $2 =~ ^[1-9][0-9]?$ ]] || wrong "--nodes: '$2' is no number of nodes"; OPT_NODES=$2; shift ;;
      --names) IFS=, read -r -a OPT_NAMES <<<"$2"; shift ;;
      --site) [[ $2 =~ ^[A-Za-z0-9_.-]+:[1-9][0-9]?$ ]] || wrong "--site: '$2' is not NAME:COUNT"; OPT_SITES+=("$2"); shift ;;
      --witness)
        if [[ ${2:---} == --* ]]; then OPT_WITNESSES+=(''); else OPT_WITNESSES+=("$2"); shift; fi ;;
      --set) [[ $2 == *=* ]] || wrong "--set: '$2' is not 'key = value'"; OPT_SET+=("$2"); shift ;;
      --repmgr-set) [[ $2 == *=* ]] || wrong "--repmgr-set: '$2' is not 'key = value'"; OPT_REPMGR_SET+=("$2"); shift ;;
      --postgres-set) [[ $2 == *=* ]] || wrong "--postgres-set: '$2' is not 'key = value'"; OPT_POSTGRES_SET+=("$2"); shift ;;
      --hosts) [[ $2 == debian || $2 == redhat ]] || wrong "--hosts: debian or redhat"; OPT_HOSTS=$2; shift ;;
      --timing) OPT_TIMING=$2; shift ;;
      --bare) OPT_BARE=yes ;;
      --no-setup) OPT_NO_SETUP=yes ;;
      --custom) OPT_CUSTOM=yes ;;
      --on-disk) OPT_ON_DISK=yes ;;
      --ext4) OPT_EXT4=yes ;;
      --wal-segsize) [[ $2 =~ ^[1-9][0-9]*$ ]] || wrong "--wal-segsize: '$2' is no number of megabytes"; OPT_WAL_SEGSIZE=$2; shift ;;
      --no-repmgrd) OPT_REPMGRD='' ;;
      --no-haproxy) OPT_HAPROXY='' ;;
      --no-wait) OPT_WAIT='' ;;
      --state-file) OPT_STATE_FILE=1 ;;
      --tls) OPT_TLS=yes ;;
      --ssh) OPT_SSH=yes ;;
      --primgr-user)
        { is_root && id "$2" >/dev/null 2>&1; } || wrong "--primgr-user: there is no user '$2', or this is not root"
        OPT_PRIMGR_USER=$2
        shift ;;
      *) wrong "up: unknown option '$1': see: lab/lab help" ;;
    esac
    shift
  done
  if [[ $OPT_BARE ]]; then : "${OPT_TIMING:=tolerant}"; else : "${OPT_TIMING:=fast}"; fi
  [[ $OPT_TIMING == fast || $OPT_TIMING == tolerant ]] || wrong '--timing and LAB_TIMING: fast or tolerant'
  [[ -n $OPT_HOSTS || -z $OPT_WAL_SEGSIZE ]] || wrong '--wal-segsize goes with --hosts'
  [[ -n $OPT_HOSTS || -z $OPT_CUSTOM ]] || wrong '--custom goes with --hosts'
  [[ -z $OPT_NO_SETUP || ($OPT_HOSTS && -z $OPT_BARE) ]] || wrong '--no-setup goes with --hosts, and without --bare'
  [[ -z $OPT_ON_DISK || ($OPT_HOSTS == debian && -z ${LAB_CACHE:-}) ]] || wrong '--on-disk goes with --hosts debian, and without LAB_CACHE'
  ! is_hosts || postpone_synchronous
}

# Moves synchronous_standby_names from OPT_POSTGRES_SET to OPT_SYNCHRONOUS, for set_late.
postpone_synchronous() {
  local line KEY others=()
  for line in "${OPT_POSTGRES_SET[@]}"; do
    key_of "$line"
    if [[ $KEY == synchronous_standby_names ]]; then OPT_SYNCHRONOUS=$line; else others+=("$line"); fi
  done
  OPT_POSTGRES_SET=("${others[@]}")
}

check_name() {
  [[ $1 =~ ^[A-Za-z0-9][A-Za-z0-9_.-]*$ && $1 != hub ]] || wrong "'$1' will not do as a node's name here"
  ((${#DIR} + ${#1} + 17 < 100)) || wrong "$DIR/$1 is too long for a socket: choose a shorter LAB_DIR"
}

# Settles the number, names and sites of the nodes and writes them to $DIR/nodes.
plan_nodes() {
  local site count=0 i=0 name names=() sites=() kinds=()
  local -A seen=()
  for site in "${OPT_SITES[@]}"; do
    for ((i = 0; i < ${site##*:}; i++)); do sites+=("${site%:*}"); done
  done
  count=${OPT_NODES:-${#sites[@]}}
  ((count)) || count=${#OPT_NAMES[@]}
  ((count)) || count=3
  ((${#sites[@]} == 0 || ${#sites[@]} == count)) || wrong "--nodes $count, but the sites have ${#sites[@]}"
  ((${#OPT_NAMES[@]} == 0 || ${#OPT_NAMES[@]} == count || ${#OPT_NAMES[@]} == count + ${#OPT_WITNESSES[@]})) ||
    wrong "$count nodes, but ${#OPT_NAMES[@]} names"
  ((count + ${#OPT_WITNESSES[@]} < 30)) || wrong "at most 29 nodes"

  for ((i = 0; i < count; i++)); do names+=("${OPT_NAMES[i]:-n$((i + 1))}"); kinds+=(node); : "${sites[i]:=default}"; done
  for site in "${OPT_WITNESSES[@]}"; do
    names+=("${OPT_NAMES[${#names[@]}]:-w$((${#names[@]} + 1))}") kinds+=(witness) sites+=("${site:-${sites[0]}}")
  done

  for ((i = 0; i < ${#names[@]}; i++)); do
    name=${names[i]}
    check_name "$name"
    [[ -z ${seen[$name]:-} ]] || wrong "--names: $name is there twice"
    seen[$name]=1
    if [[ $LAB_NET == netns ]]; then
      describe_in_netns "$((i + 1))" "$name" "${kinds[i]}" "${sites[i]}"
    else
      say "$((i + 1)) $name ${kinds[i]} ${sites[i]} 127.0.0.1 $((BASE_PORT + 2 * i + 2)) $((BASE_PORT + 2 * i + 3)) -"
    fi
  done >"$DIR/nodes"
}

# describe_in_netns ID NAME KIND SITE: its line of $DIR/nodes.
describe_in_netns() { say "$* $NETWORK.$1 $(server_port) 5999 $LAB-$2"; }

# ---- up -----------------------------------------------------------------------------------------

of_kind() {
  local name
  for name in "${NODES[@]}"; do
    [[ ${KIND[$name]} == "$1" && $name != "$PRIMARY" ]] && say "$name"
  done
  return 0
}

# in_parallel COMMAND NODE…: runs COMMAND NODE PRIMARY for each; fails if one of them does.
in_parallel() {
  local command=$1 name pids=() pid failed=
  shift
  for name in "$@"; do
    "$command" "$name" "$PRIMARY" &
    pids+=($!)
  done
  for pid in "${pids[@]}"; do wait "$pid" || failed=yes; done
  [[ -z $failed ]]
}

take_lock() {
  mkdir -p "$DIR"
  exec {LOCK}<"$DIR"
  flock "$@" "$LOCK" && [[ $DIR -ef /proc/self/fd/$LOCK ]]
}

is_labs() {
  [[ -e $DIR/nodes || -z $(ls -A "$DIR") ]] || fail "$DIR is not a lab's: choose another LAB_DIR, or remove it by hand"
}

not_up() { [[ ! -e $DIR/up ]] || fail "the lab '$LAB' is up already: LAB=$LAB lab/lab down ends it"; }

# Removes what an `up` that was killed has left; one that is at work is waited for.
clear_stale() (
  is_labs
  take_lock -w 10 || fail "another lab/lab is bringing '$LAB' up or down just now"
  not_up
  tear_down
)

# What was being done side by side would go on, and start commands in a network that is removed meanwhile.
end_workers() {
  local pids try
  for try in {1..100}; do
    mapfile -t pids < <(descendants $$)
    ((${#pids[@]})) || return 0
    printf '%s\n' "${pids[@]}" | kill_all KILL
    sleep 0.01
  done
  say "lab: still at work after $try tries to end them: ${pids[*]}" >&2
}

up_ended() {
  local status=$?
  trap - EXIT
  set +e
  end_workers
  if [[ -e $DIR/lab.log ]]; then
    tail -qn 4 "$DIR"/lab.log "$DIR"/haproxy.lo[g] "$DIR"/*/{primgr,repmgrd}.log "$DIR"/hosts/*.log >&2
    say "lab: the lab '$LAB' did not come up: the ends of its logs are above" >&2
  fi
  tear_down
  exit "$status"
}

check_up() {
  local program
  [[ $DIR =~ ^/[A-Za-z0-9_./-]+$ && $LAB =~ ^[A-Za-z0-9_.-]+$ ]] || wrong "LAB and LAB_DIR: letters, digits, - _ . only; LAB_DIR from /"
  PGBIN=$(find_bindir)
  [[ -n $PGBIN ]] || fail "no PostgreSQL with repmgr below /usr/lib/postgresql: run: lab/lab deps"
  for program in haproxy ip curl openssl ss setpriv nsenter pgrep; do
    type -P "$program" >/dev/null || fail "$program is missing: run: lab/lab deps"
  done
  [[ -x $PRIMGR ]] || fail "no primgr at $PRIMGR: run make first, or set PRIMGR"
  not_up
}

# Writes what `load` reads, and loads it.
describe_lab() {
  local name
  choose_network
  plan_nodes
  read -r _ PRIMARY _ <"$DIR/nodes"
  {
    for name in LAB_NET HUB_NS WRITE_HOST WRITE_PORT READ_PORT PORTS_LINK PGBIN OPT_CUSTOM OPT_TIMING \
      OPT_REPMGRD OPT_HAPROXY OPT_STATE_FILE OPT_TLS OPT_SSH OPT_PRIMGR_USER OPT_HOSTS OPT_BARE OPT_NO_SETUP OPT_WAL_SEGSIZE OPT_ON_DISK OPT_EXT4; do
      say "$name=${!name}"
    done
    say "OPT_SET=(${OPT_SET[*]@Q}) OPT_REPMGR_SET=(${OPT_REPMGR_SET[*]@Q}) OPT_POSTGRES_SET=(${OPT_POSTGRES_SET[*]@Q})"
  } >"$DIR/lab.conf"
  load
}

# Everything that the servers read.
make_files() {
  local name
  # Copies, since postgres may be unable to read the checkout, and that may be built anew meanwhile.
  cp "$PRIMGR" "$DIR/primgr"
  cp "$DEPLOY/primgr.sql" "$DEPLOY"/examples/{haproxy-reload,haproxy.service.conf} "$DIR"
  fill haproxy-lab.cfg >"$DIR/haproxy-lab.cfg"
  fill roles.sql >"$DIR/roles.sql"
  rm -rf "$STATE_DIR"
  mkdir -m 1777 "$STATE_DIR"
  for name in "${NODES[@]}"; do
    mkdir "$DIR/$name"
    configure "$name"
  done
  [[ -z $OPT_TLS ]] || certificates
  [[ -z $OPT_SSH ]] || make_ssh
  chmod 755 "$DIR" "$DIR/primgr"
  ! is_root || chown -R postgres: "$DIR"
}

make_databases() {
  local standbys witnesses
  mapfile -t standbys < <(of_kind node)
  mapfile -t witnesses < <(of_kind witness)
  in_parallel init_postgres "${witnesses[@]}" &
  add_primary "$PRIMARY"
  wait $! || fail "cannot make the witness"
  in_parallel add_standby "${standbys[@]}"
  in_parallel add_witness "${witnesses[@]}"
}

# What the databases of a lab depend on, as text: those of another lab with the same can be copied.
made_from() {
  sed 's/ [^ ]*$//' "$DIR/nodes"  # without the namespace, which has the lab's name
  printf '%s\n' "$PGBIN" "$OPT_HOSTS$OPT_WAL_SEGSIZE$OPT_CUSTOM" "${OPT_POSTGRES_SET[@]}"
  if is_hosts; then
    # Of repmgr.conf only what is registered. The rest is set in the copy.
    printf '%s\n' "${OPT_REPMGR_SET[@]}" | grep -E '^(conninfo|location|priority)' || true
    [[ $1 == bare ]] || cksum <"$PRIMGR"
    [[ $1 == bare ]] || say "$OPT_TIMING"
    [[ $1 == bare || -z $OPT_NO_SETUP ]] || say no-setup
  else
    printf '%s\n' "${OPT_REPMGR_SET[@]}"
    fill pg_hba.conf
    cat "$DIR/roles.sql" "$DIR/primgr.sql"
  fi
}

# is_saved WHAT: nodes, hosts, or bare: hosts without primgr
is_saved() { [[ -r ${LAB_SAVED:-}/$1/made-from && $(<"$LAB_SAVED/$1/made-from") == "$(made_from "$1")" ]]; }

start_saved() {
  local name
  for name in "${NODES[@]}"; do cp -a "$LAB_SAVED/nodes/$name" "$DIR/$name/data"; done
  in_parallel start_postgres "${NODES[@]}"
  for name in "$PRIMARY" $(of_kind witness); do
    psql_on "$name" -qc "UPDATE repmgr.nodes SET config_file = '$DIR/' || node_name || '/repmgr.conf'" >>"$DIR/lab.log" 2>&1
  done
}

start_all() {
  local name
  # primgr first: its voters keep still for one lease, and that passes while the databases are made.
  for name in "${NODES[@]}"; do
    start_daemon primgr "$name"
    [[ -z $OPT_SSH ]] || start_daemon sshd "$name"
  done
  if is_saved nodes; then
    start_saved
  else
    make_databases
  fi
  eventually get_haproxy_cfg "${NODES[@]}" || fail "primgr on $PRIMARY does not know each node: see $DIR/$PRIMARY/primgr.log"
  [[ -z $OPT_HAPROXY ]] || start_daemon haproxy
  if [[ -n $OPT_REPMGRD ]]; then
    for name in "${NODES[@]}"; do start_daemon repmgrd "$name"; done
    wait_for_repmgrd
  fi
  [[ -z $OPT_WAIT ]] || wait_until_settled
}

# The nodes as hosts, with primgr as an operator installs it.
start_hosts() {
  local name other saved=''
  need_netns --hosts
  [[ -z ${LAB_CACHE:-} || $OPT_BARE ]] || LAB_SAVED=$LAB_CACHE/$(cache_key)
  for other in ${LAB_SAVED:+"$LAB_SAVED"/more/*}; do
    [[ $OPT_BARE ]] || ! LAB_SAVED=$other is_saved hosts || LAB_SAVED=$other
  done
  ! is_saved bare || saved=bare
  [[ $OPT_BARE ]] || ! is_saved hosts || saved=hosts
  make_hosts "$saved"
  if [[ -z $OPT_BARE && $saved != hosts ]]; then
    if [[ $OPT_NO_SETUP ]]; then
      verb_run_own_services
      verb_install_health_check >/dev/null
    else
      verb_install quickly >/dev/null
    fi
    [[ -z ${LAB_CACHE:-} ]] || add_to_cache
    [[ -n $OPT_REPMGRD ]] || for name in "${NODES[@]}"; do daemon repmgrd "$name" stop; done
  fi
  in_parallel set_late "${NODES[@]}"
  [[ $OPT_BARE || -z $OPT_WAIT ]] || wait_until_settled
}

cache_key() {
  { made_from hosts; printf '%s\n' "$OPT_SSH" "${OPT_REPMGR_SET[@]}"; cat "$HERE"/{host*,custom.sh} "$TEMPLATES"/quickstart/*; } | cksum | tr ' ' -
}

# Saves these hosts, and starts their services again. Another lab may be saving the same.
add_to_cache() {
  verb_save "$LAB_SAVED.$$"
  mv -T "$LAB_SAVED.$$" "$LAB_SAVED" 2>/dev/null || rm -r "$LAB_SAVED.$$"
  start_saved_hosts hosts
}

### The cluster

## up [OPTION]…         3 nodes n1 n2 n3 in the site `default`, unless told
##     --nodes N, --names a,b,c          so many; called so, with --nodes the witnesses after them
##     --site NAME:COUNT                 again for each site
##     --witness [SITE]                  again for each witness
##     --hosts debian|redhat [--bare]    each a host with a systemd, made as repmgr's quickstart has it, and primgr as the manual
##                                       has it. debian: by Debian's packages; redhat: all of a server in its data directory.
##                                       --bare: without primgr
##     --no-setup                        with --hosts: only the health check, beside the operator's own repmgrd and haproxy.cfg
##     --custom                          with --hosts: node n1 is on host-n1, and its name does not resolve; conninfo has addresses,
##                                       port 5544, the role ha_admin and the database ha_catalog; passwords are in ~/.pgpass;
##                                       only postgres can read repmgr.conf. Settings are adapted like the commands of `type`
##     --timing fast|tolerant            of primgr.conf and of HAProxy's checks; with --bare, of a later installation. The default
##                                       is LAB_TIMING, or else fast, but with --bare tolerant, as the manual has it
##     --wal-segsize MB                  with --hosts, instead of 16; other nodes always have 1
##     --on-disk                         with --hosts debian: /var/lib/postgresql is in the lab's directory, and not in memory
##     --ext4                            with --hosts: all that a host stores is on a loop device, whose unsynchronized writes
##                                       `poweroff` drops
##     --no-repmgrd, --no-haproxy        without them
##     --no-wait                         not until all is as it should be
##     --state-file                      primgr has a state_file
##     --tls                             HTTPS, with certificates made on the spot for nodes and HAProxy
##     --ssh                             an sshd beside each node, for `switchover` (root only)
##     --primgr-user USER                who runs primgr, instead of postgres (root only)
##     --set 'key = value'               again for each line of every primgr.conf
##     --repmgr-set 'key = value'        the same for repmgr.conf
##     --postgres-set 'key = value'      the same for postgresql.conf; in all: %n the node's name, %d its directory,
##                                       %b that of PostgreSQL's programs
verb_up() {
  parse_up "$@"
  check_up
  [[ ! -e $DIR ]] || clear_stale
  take_lock -n || fail "another lab/lab is bringing '$LAB' up or down just now"
  trap up_ended EXIT
  trap 'exit 130' INT
  trap 'exit 143' TERM HUP
  describe_lab
  is_hosts || make_files
  [[ $LAB_NET == loopback ]] || build_network
  if is_hosts; then start_hosts; else start_all; fi
  touch "$DIR/up"
  trap - EXIT
}

## save FOLDER          end PostgreSQL everywhere, and keep the databases in FOLDER; with --hosts, the hosts. With
##                      LAB_SAVED=FOLDER an `up` of the same nodes and settings starts from copies of them, in half of the time.
##                      It also looks for hosts of other kinds in FOLDER/more/*.
##                      With LAB_CACHE=FOLDER, an absolute path, `up --hosts` saves each kind of cluster there by itself
verb_save() {
  local primary name what=nodes
  if is_hosts; then what=${OPT_BARE:+bare} what=${what:-hosts}; fi
  [[ ${1:-} == /* && ! -e $1/$what ]] || wrong "save FOLDER: an absolute path, where no $what are yet"
  mkdir -p "$1/$what"
  primary=$(only_primary save)
  ! is_hosts || stop_services
  stop_postgres "$primary"  # first: it ends when the standbys have all that it wrote
  for name in "${NODES[@]}"; do
    stop_postgres "$name"
    is_hosts || cp -a "$DIR/$name/data" "$1/nodes/$name"
  done
  ! is_hosts || save_hosts "$1/$what"
  made_from "$what" >"$1/$what/made-from"
}

# ---- more nodes ---------------------------------------------------------------------------------

# What a node that is added later has instead of make_files and build_network.
prepare_node() {
  mkdir "$DIR/$1"
  configure "$1"
  [[ -z $OPT_TLS ]] || node_certificate "$1"
  [[ -z $OPT_SSH ]] || known_host "$1"
  chown -R postgres: "$DIR/$1"
  connect_node "$1" >>"$DIR/lab.log" 2>&1 || fail "add: see the end of $DIR/lab.log"
}

## add [--witness] [--site SITE] NODE…
##                      more nodes, at once, in namespaces only: made from the primary and registered, then
##                      their primgr is started. In the primary's site unless told. HAProxy knows them after
##                      a `haproxy restart`
verb_add() {
  local name role=node site=''
  need_netns add
  while [[ ${1:-} == --* ]]; do
    case $1 in
      --witness) role=witness ;;
      --site) site=${2:-}; [[ $site =~ ^[A-Za-z0-9_.-]+$ ]] || wrong "--site: '$site' will not do"; shift ;;
      *) wrong "add: unknown option '$1'" ;;
    esac
    shift
  done
  (($#)) || wrong 'add [--witness] [--site SITE] NODE…'
  PRIMARY=$(only_primary add)
  ((${#NODES[@]} + $# < 30)) || wrong "at most 29 nodes"
  for name in "$@"; do
    check_name "$name"
    [[ -z ${ID[$name]:-} ]] || wrong "add: $name is there already"
    describe_in_netns "$((${#NODES[@]} + 1))" "$name" "$role" "${site:-${SITE[$PRIMARY]}}" >>"$DIR/nodes"
    NODES=()
    load
    prepare_node "$name"
  done
  [[ $role == node ]] || in_parallel init_postgres "$@"
  in_parallel "add_${role/node/standby}" "$@" || fail "add: see the end of $DIR/lab.log"
  eventually get_haproxy_cfg "$@" || fail "add: primgr on $PRIMARY does not know them"
  for name in "$@"; do
    start_daemon primgr "$name"
    [[ -z $OPT_SSH ]] || start_daemon sshd "$name"
    [[ -z $OPT_REPMGRD ]] || start_daemon repmgrd "$name"
  done
}

# ---- down ---------------------------------------------------------------------------------------

## down                 end and remove everything; harmless when nothing is up
verb_down() {
  [[ -e $DIR ]] || return 0
  is_labs
  take_lock -w 10 || [[ ! -e $DIR ]] || say "lab: something else still works on '$LAB': ending it all the same" >&2
  tear_down
}

# all_gone DEADLINE: whether all processes are; after the deadline they are killed. What is left is in `pids`.
all_gone() {
  mapfile -t pids < <(all_pids)
  ((${#pids[@]})) || return 0
  ((SECONDS < $1)) || printf '%s\n' "${pids[@]}" | kill_all KILL
  return 1
}

tear_down() {
  local name pids
  set +e
  rm -f "$DIR/up"
  LAB_NET=none HUB_NS='' PORTS_LINK=''
  NODES=()
  [[ -r $DIR/lab.conf && -r $DIR/nodes ]] && load
  # An orderly end for the postmasters, who remove their shared memory; nothing else has anything to tidy.
  { daemon_pids; ! is_hosts || for name in "${NODES[@]}" lb; do first_pid "$name"; done; } | kill_all KILL
  for name in "${NODES[@]}"; do
    postgres_pids "$name" | kill_all CONT
    postmaster_pid "$name" | kill_all QUIT
  done
  eventually all_gone "$((SECONDS + 5))" ||
    fail "the lab '$LAB' is still there: processes do not end, not even by SIGKILL: ${pids[*]}"
  for name in "${NODES[@]}"; do forget_shared_memory "$name"; done
  remove_network
  ! is_hosts || remove_groups
  rm -rf "$STATE_DIR"
  # The file that tells a lab's directory goes last, so that a `down` that is killed can be repeated.
  find "$DIR" -mindepth 1 ! -path "$DIR/nodes" -delete
  rm -rf "$DIR"
  set -e
}
