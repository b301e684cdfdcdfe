# shellcheck shell=bash disable=SC2034,SC2154
# For the players of doc/nodes.md and the pages that build on it, after tests/manual/player.sh.

# The version of PostgreSQL that the pages name.
instead[15]=$(printf '%s\n' /usr/lib/postgresql/*/bin/repmgr | sort -V | tail -n 1 | cut -d / -f 5)

# As `play`, but the health check leaves out every `primgr --setup`, as those pages say at their top.
play_at_level() {
  local command kept=()
  for command in "${pending[@]}"; do
    if is_managed || [[ $command != *'# primgr --setup' ]]; then kept+=("$command"); fi
  done
  pending=("${kept[@]}")
  play
}

await_votes() { await "$primary has $1 of $1 votes" says "$primary" 'primgr --status' "| $1 of $1 "; }

# set_in_repmgr_conf NODE 'KEY = VALUE'…
set_in_repmgr_conf() {
  local line
  for line in "${@:2}"; do must "$1" root "sed -i '/^${line%% *} *=/d' $conf && echo ${line@Q} >>$conf"; done
}

# prepare_host NAME ID: steps 1 and 2 of "Add a node", on a host that `lab add-host` has made.
prepare_host() {
  local name=$1 model=${standbys[0]}
  copy "$model" "$name" /etc/postgresql /etc/pgbackrest.conf "$conf" /etc/default/repmgrd /etc/sudoers.d/repmgr
  set_in_repmgr_conf "$name" "node_id = $2" "node_name = '$name'"
  must "$name" root "sed -i 's/host=[^ ]*/host=$name/' $conf && systemctl enable repmgrd"
  must "$name" postgres 'mkdir -p -m 700 space'
  must "$name" root 'cp /run/lab/primgr .'
}

# install_on NAME: step 4 of "Add a node", at the level of the cluster.
install_on() {
  local command
  command=$(lab/commands doc/nodes.md 'Add a node' | tail -n 1 | cut -d ' ' -f 2-)
  ! is_managed || command=$(quoted doc/nodes.md 'Add a node' './primgr --setup')
  follow <<<"root@$1# $command"
}

add_witness() {
  recipe doc/nodes.md 'Add a witness'
  lab/lab add-host w witness
  prepare_host w 9
  must w root "systemctl start $unit"
  play
  install_on w
  nodes+=(w)
  await_votes "${#nodes[@]}"
  await_healthy
}
