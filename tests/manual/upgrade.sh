#!/bin/bash
# upgrade.sh health-check|managed fast|tolerant: rolls primgr back and upgrades it as doc/upgrade.md says, on three nodes and a witness. After a
# failover, it removes primgr as doc/setup.md says. OLD_PRIMGR is a built checkout of the previous release. Without it, a copy of
# this program stands for the older one.
# play: health-check tolerant
# play: managed fast
# play: managed tolerant
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"

# The directories `old` and `new` of the lab get a program and its package.
make_versions() {
  local version
  mkdir "$LAB_DIR"/{old,new}
  cp "${PRIMGR:-primgr}" "$LAB_DIR/new/primgr"
  cp "${OLD_PRIMGR:-$LAB_DIR/new}/primgr" "$LAB_DIR/old/primgr"
  [[ ${OLD_PRIMGR:-} ]] || echo 'an older version' >>"$LAB_DIR/old/primgr"
  is_managed || return 0
  version=$("$LAB_DIR/new/primgr" --version | cut -d ' ' -f 2)
  instead[amd64]=$(dpkg --print-architecture)
  VERSION=$version OUT=$LAB_DIR/new make_package new
  # The version of the page's example.
  VERSION=$(grep -o -m 1 'fsys-tarfile primgr_[0-9.]*' doc/upgrade.md | cut -d _ -f 2) OUT=$LAB_DIR/old make_package old
}

make_package() { DPKG_DEB_COMPRESSOR_LEVEL=0 tools/make-package deb "$LAB_DIR/$1/primgr" "${instead[amd64]}" >/dev/null; }

has_all_votes() { says "$primary" 'primgr --status' '| 4 of 4 |'; }

# install_on_each old|new COMMANDS: one node at a time, the primary last, whichever hosts the prompts name.
install_on_each() {
  local node
  for node in w "${standbys[@]}" "$primary"; do
    must "$node" root "rm -f primgr primgr_*.deb && cp /run/lab/$1/* ."
    sed -E "s/^root@[a-z0-9,]+#/root@$node#/" <<<"$2" | follow
    await 'all nodes vote again' has_all_votes
    must "$node" root "cmp /run/lab/$1/primgr /proc/\$(systemctl show -P MainPID primgr)/exe"
    [[ $1 == new ]] || must "$node" root "! grep -F '= 127' $conf"
  done
  await_commits
}

upgrade_by_package() {
  local node installation
  recipe doc/upgrade.md 'Rolling upgrade'
  take 'apt-get install'
  installation=$taken
  take 'primgr --status'
  install_on_each new "$installation"$'\n'"$taken"
  take 'primgr --setup'
  for node in "$primary" "${standbys[@]}" w; do follow <<<"root@$node# ${taken#*# }"; done
  await 'authentication is enforced' says "$primary" 'primgr --status' 'is enforced'
}

upgrade_without_package() {
  install_on_each new "root@n2# $(quoted doc/upgrade.md 'Rolling upgrade' './primgr --setup')"
}

# As doc/setup.md says. --setup replaces the copy of the program.
move_to_package() {
  local node
  for node in "${nodes[@]}"; do must "$node" root 'apt-get install ./primgr_*.deb && primgr --setup'; done
}

watches_primary() { [[ $(sql "$1" 'SELECT repmgr.repmgrd_is_running() AND repmgr.get_upstream_last_seen() BETWEEN 0 AND 1' "$repmgr_database") == t ]]; }

remove() {
  local node
  instead=([n1]=$old_primary [n2]=$primary [10.0.0.2]=$(address_of "$primary"))
  route_without_primgr
  if is_managed; then
    # The page's cluster has one standby fewer.
    recipe doc/setup.md 'Remove'
    take '--setup --remove'
    follow <<<"root@n1,n2,n3,w# ${taken#*# }"
    play
  else
    commands_of doc/setup.md 'Remove the health check' | sed 's/^root@[a-z0-9,]*#/root@n1,n2,n3,w#/' | follow
  fi
  await_commits
  expect_no_errors
  must lb root "psql -X -h lb -p 5001 -U app -d postgres -c 'SELECT 1'"
  count_commits
  step 'the failover is turned on again'
  for node in "${nodes[@]}"; do
    must "$node" root "grep \"^failover *= *'manual'\" $conf && printf '%s\\n' failover=automatic reconnect_interval=1 >>$conf && systemctl restart repmgrd"
  done
  for node in "${standbys[@]}"; do await "repmgrd on $node watches the primary" watches_primary "$node"; done
  step 'repmgrd fails over'
  lab/lab kill "$primary"
  await 'a standby is promoted' has_promoted_standby
}

has_promoted_standby() { [[ $(for node in "${standbys[@]}"; do sql "$node" 'SELECT pg_is_in_recovery()'; done) == *f* ]]; }

LAB_TIMING=$2 cluster_with_past "$1" --nodes 3 --witness --names n1,n2,n3,w
make_versions
start_client
recipe doc/upgrade.md 'Check the installed versions'
play
[[ $(grep -c '^primgr_build_info' <<<"$said") == 3 ]] || fail "three nodes tell their version: $said"

recipe doc/upgrade.md 'Rollback'
take 'test $? != 69'
rollback_by_copy=$taken
rollback_by_package=$taken
take 'install -m 755 primgr'
rollback_by_copy+=$'\n'$taken
take dpkg-deb
rollback_by_package+=$'\n'$taken
take 'apt-get install'
rollback_by_package+=$'\n'$taken

if is_managed; then
  install_on_each old "$rollback_by_copy"
  upgrade_without_package
  move_to_package
  install_on_each old "$rollback_by_package"
  upgrade_by_package
else
  install_on_each old "$rollback_by_copy"
  install_on_each new "$(commands_of doc/upgrade.md 'Upgrade the health check')"
fi
await_healthy
expect_timing
fail_over_and_count
rejoin "$old_primary"
remove
