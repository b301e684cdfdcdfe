#!/bin/bash
# package.sh: replaces the health check of a cluster with a past by that of the Debian package, and then makes the nodes managed.
# Each level ends with a failover.
# play:
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"

make_package() {
  local program=${PRIMGR:-./primgr} version
  version=$("$program" --version | cut -d ' ' -f 2)
  VERSION=$version OUT=$LAB_DIR DPKG_DEB_COMPRESSOR_LEVEL=0 tools/make-package deb "$program" "$(dpkg --print-architecture)" >/dev/null
}

# expect_daemons_of USER
expect_daemons_of() {
  local node
  await_healthy
  for node in "${nodes[@]}"; do must "$node" root "pgrep -u $1 -fx /usr/bin/primgr"; done
}

cluster_with_past health-check
make_package
recipe doc/setup.md 'Remove the health check'
play
for node in "${nodes[@]}"; do must "$node" root 'cp /run/lab/primgr_*.deb .'; done
must "$primary" root 'apt-get install ./primgr_*.deb'
[[ $said == *User=postgres* ]] || fail "the package offers the health check: $said"
await '--status offers the drop-in' says "$primary" 'primgr --status' User=postgres

recipe doc/setup.md 'The health check from a package'
play
program=$(quoted doc/setup.md 'The health check from a package' /bin/primgr)
for node in "${nodes[@]}"; do must "$node" root "sed -i 's|/usr/local/bin/primgr|$program|g' $conf && systemctl restart repmgrd"; done
expect_daemons_of postgres
fail_over_and_count
rejoin "$old_primary"

step '--setup moves the daemons to their own user'
for node in "$primary" "${standbys[@]}"; do must "$node" root 'primgr --setup'; done
expect_daemons_of primgr
fail_over_and_count
