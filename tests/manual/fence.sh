#!/bin/bash
# fence.sh health-check|managed: installs the fence of doc/hooks.md, and watches a client that bypasses HAProxy.
# play: health-check
# play: managed
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/options.sh
. tests/manual/library/options.sh

count_sleepers() { sql "$primary" "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND usename = 'app'" repmgr; }
has_sleepers() { [[ $(count_sleepers) == "$1" ]]; }

# The server keeps running, and no standby is promoted.
lose_quorum() {
  local node
  must lb root "systemd-run --collect psql -X -h $primary -U app -d postgres -c 'SELECT pg_sleep(600)'"
  await 'a session bypasses HAProxy' has_sleepers 1
  must "$primary" root 'systemctl restart primgr'
  await 'the hook runs after a restart of primgr' has_run_hook "$primary"
  has_sleepers 1 || fail 'a restart of primgr ends no session'

  for node in "${standbys[@]}"; do must "$node" root 'systemctl stop primgr'; done
  await 'a primary without a quorum rejects new connections' is_fenced "$primary"
  await 'it ends the open session' has_sleepers 0
  for node in "${standbys[@]}"; do must "$node" root 'systemctl start primgr'; done
  await 'it admits clients when it has a quorum again' connect_directly "$primary"
  await_healthy
}

# The daemon's user and role change.
move_on_to_setup() {
  local node
  for node in "$primary" "${standbys[@]}"; do
    await "primgr on $node runs as the user primgr" says "$node" 'primgr --setup >/dev/null; systemctl show -P User primgr' primgr
    await "the hook still works on $node" has_run_hook "$node"
  done
}

cluster_with_past "$1"
start_client
install_fence
expect_no_errors
step 'the primary loses its quorum'
lose_quorum
step 'a failover, and the return of the old primary'
fail_over_with_fence
if ! is_managed; then
  step '--setup'
  move_on_to_setup
fi
