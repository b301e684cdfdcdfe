#!/bin/bash
# package.sh: replaces the health check of a cluster with a past by that of the Debian package, and upgrades and removes that. It
# then installs the package again, and makes the nodes managed. Each level ends with a failover.
# play:
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"

# hand_out_package VERSION: this program, as the only package in /root on each node.
hand_out_package() {
  local node
  VERSION=$1 OUT=$LAB_DIR DPKG_DEB_COMPRESSOR_LEVEL=0 tools/make-package deb "${PRIMGR:-./primgr}" "$(dpkg --print-architecture)" >/dev/null
  for node in "${nodes[@]}"; do must "$node" root "rm -f primgr_*.deb && cp /run/lab/primgr_$1_*.deb ."; done
}

# expect_daemons_of USER
expect_daemons_of() {
  local node
  await_healthy
  for node in "${nodes[@]}"; do must "$node" root "pgrep -u $1 -fx /usr/bin/primgr"; done
  expect_timing
}

# As 'Upgrade the health check' in doc/upgrade.md says.
upgrade_package() {
  local node before
  hand_out_package "$("${PRIMGR:-./primgr}" --version | cut -d ' ' -f 2)"
  for node in "${standbys[@]}" "$primary"; do
    before=$(on "$node" root 'systemctl show -P MainPID primgr')
    lab/commands doc/upgrade.md 'Rolling upgrade' | sed -n "s/^root@n2#/root@$node#/p" | follow
    must "$node" root 'primgr --install'
    [[ $(on "$node" root 'systemctl show -P MainPID primgr') != "$before" ]] || fail "the package restarts primgr on $node"
  done
}

remove_primgr() {
  local node
  recipe doc/setup.md 'Remove the health check'
  take --remove
  for node in "${nodes[@]}"; do
    remove_health_check "$node"
    said=$(on "$node" root 'pgrep -ax primgr; find /etc /usr/bin /var/lib -name primgr -o -name "primgr.*"')
    [[ -z $said ]] || fail "nothing of primgr is left on $node: $said"
  done
}

# With a strict umask, and on one node with a file of the operator's that lacks its last newline.
install_on_unusual_hosts() {
  must n2 root 'printf "log_level = debug" >/etc/primgr.conf'
  commands_of doc/setup.md 'The health check from a package' | sed 's/# /# umask 077; /' | follow
  says n2 'primgr --check-config' "log_level = 'debug'" || fail "the operator's setting is kept"
}

LAB_TIMING=tolerant cluster_with_past health-check
# The package needs no other one, and each run of apt-get would spend most of its time on these lists.
follow <<<'root@n1,n2,n3# rm -f /var/lib/apt/lists/*_Packages*'
hand_out_package 2.7.0
remove_primgr
must "$primary" root 'apt-get install ./primgr_*.deb'
[[ $said == *'primgr --install'* ]] || fail "the package offers the health check: $said"
must "$primary" root '! systemctl -q is-active primgr'

recipe doc/setup.md 'The health check from a package'
play
for node in "${nodes[@]}"; do must "$node" root "grep -F \"'/usr/bin/primgr --prepare-follow\" $conf"; done
expect_daemons_of postgres
upgrade_package
expect_daemons_of postgres
fail_over_and_count
rejoin "$old_primary"

remove_primgr
install_on_unusual_hosts
expect_daemons_of postgres

step '--setup moves the daemons to their own user'
for node in "$primary" "${standbys[@]}"; do must "$node" root 'primgr --setup'; done
expect_daemons_of primgr
fail_over_and_count
