#!/bin/bash
# witness.sh health-check|managed: renames the witness of two database nodes while a client writes.
# play: health-check
# play: managed
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/nodes.sh
. tests/manual/library/nodes.sh

cluster_with_past "$1" --nodes 2 --witness --names n1,n2,w
start_client

recipe doc/nodes.md 'Rename or move a node'
set_in_repmgr_conf w "node_name = 'arbiter'"
take 'standby register'
take 'standby follow'
for text in 'witness unregister' 'witness register'; do
  command=$(quoted doc/nodes.md 'Rename or move a node' "$text")
  follow <<<"postgres@w\$ $command"
done
take 'systemctl restart'
follow <<<"root@w# ${taken#*# }"
await 'the witness has its new name' says "$primary" 'primgr --status' arbiter
await_votes 3
await_healthy
expect_no_errors

fail_over_and_count
