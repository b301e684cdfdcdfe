# shellcheck shell=bash disable=SC2034,SC2154
# Part of tests/manual/player.sh: runs commands on the lab's hosts, and waits for conditions.

# on HOST USER COMMAND
on() { lab/lab on "$@"; }

step() { echo "$SECONDS s: $*"; }

# fail WHAT: ends the player, with what was expected and the status of the cluster.
fail() {
  local node
  {
    echo "expected: $*"
    for node in "${nodes[@]}"; do
      on "$node" root 'pgrep -x repmgrd' &>/dev/null || echo "repmgrd does not run on $node"
    done
    for node in ${primary:-} "${nodes[@]}"; do
      ! on "$node" root 'primgr --status | grep ""' 2>/dev/null || break
    done
  } >&2
  exit 1
}

# must HOST USER COMMAND: shows the output only if the command fails. The output stays in `said`.
must() { said=$(on "$@" 2>&1) || fail "this works for $2 on $1: $3"$'\n'"$said"; }

# await WHAT COMMAND…: until the command succeeds, in a subshell. Its output stays in `said`.
await() {
  local end=$((SECONDS + patience))
  until said=$("${@:2}" 2>&1); do
    ((SECONDS < end)) || fail "$1"$'\n'"$said"
    sleep 0.5
  done
}

# says HOST COMMAND TEXT: whether the output of root's command has that text.
says() { [[ $(on "$1" root "$2" 2>&1) == *"$3"* ]]; }

# answers NODE STATUS: whether /state has that status.
answers() { [[ $(lab/lab http "$1" /state) == "HTTP/1.1 $2 "* ]]; }

# sql NODE STATEMENT [DATABASE]: as the superuser. Debian's /usr/bin/psql is a Perl program, which costs more than the session.
sql() { on "$1" postgres "${pgbin:+$pgbin/}psql -XAtq -v ON_ERROR_STOP=1 -h /run/postgresql,/tmp -p ${pgport:-5432} -d ${3:-postgres} -c ${2@Q}"; }

address_of() { lab/lab conf "$1" | sed -n 's/^address=//p'; }

# put HOST FILE: writes its standard input to a file there, as root.
put() { on "$1" root "mkdir -p \"\$(dirname $2)\" && echo $(base64 -w 0) | base64 -d >$2"; }

# copy FROM TO PATH…: between two hosts, with owners and modes. The paths are absolute.
copy() { must "$2" root "echo $(on "$1" root "tar -czP ${*:3} | base64 -w 0") | base64 -d | tar -xzP"; }

# copy_examples HOST,… FILE…: as "Example files" in doc/README.md says.
copy_examples() {
  local host file
  for host in ${1//,/ }; do
    for file in "${@:2}"; do put "$host" "/root/$file" <"deploy/examples/$file"; done
  done
}

# The nodes of the cluster, witnesses included. A player that adds or removes a node changes this list.
nodes=()

# up OPTION…: of `lab/lab up`. Sets `nodes`, `timing`, and where things are on the hosts: PostgreSQL's `unit`, `pgbin` and `pgport`, and
# repmgr's `conf` and `repmgr_database`.
up() {
  lab/lab up "$@" >/dev/null
  mapfile -t nodes < <(lab/lab nodes)
  timing=$(lab/lab env | sed -n 's/^TIMING=//p')
  unit=$(lab/lab env | sed -n 's/^PG_UNIT=//p')
  pgbin=$(lab/lab env | sed -n 's/^HOST_PGBIN=//p')
  pgport=$(lab/lab env | sed -n 's/^PG_PORT=//p')
  repmgr_database=$(lab/lab env | sed -n 's/^REPMGR_DATABASE=//p')
  conf=$(lab/lab env | sed -n 's/^REPMGR_CONF=//p')
}
