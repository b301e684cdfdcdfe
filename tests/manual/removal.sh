#!/bin/bash
# removal.sh: removes managed nodes with short timeouts, and follows what --remove prints. A stop of the primary must then leave repmgrd
# waiting, as it does with repmgr's defaults.
# play:
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"

restore_timeouts() {
  local node=$1 task
  must "$node" root 'primgr --setup --remove --dry-run'
  [[ $said == *'a restart of the primary can now cause a failover if it takes 2s'* ]] || fail "the dry run warns: $said"
  must "$node" root 'primgr --setup --remove'
  task=$(awk '/^[^ ]/ { inside = /default timeouts/; next } inside' <<<"$said")
  sed -n 's/^      //p' <<<"$task" | put "$node" /root/lines
  must "$node" root "cat lines >>$(sed -n 's/^    \(.*\):$/\1/p' <<<"$task")"
  must "$node" root "$(sed -n 's/^    root@[^#]*# //p' <<<"$task")"
}

watches_primary() { [[ $(sql "$1" 'SELECT repmgr.repmgrd_is_running() AND repmgr.get_upstream_last_seen() >= 0' "$repmgr_database") == t ]]; }

up --hosts debian --bare --repmgr-set "log_file = '/var/log/postgresql/repmgr.log'"
lab/lab run-own-services
for node in "${nodes[@]}"; do must "$node" root '/run/lab/primgr --setup --outage 15s'; done
for node in "${nodes[@]}"; do restore_timeouts "$node"; done
await 'repmgrd on n2 watches n1' watches_primary n2
must n1 root "systemctl stop $unit"
await 'repmgrd waits' says n2 'cat /var/log/postgresql/repmgr.log' '2 of 6 attempts'
says n2 'cat /var/log/postgresql/repmgr.log' '10 seconds until next reconnection attempt' || fail 'repmgrd has the default interval'
[[ $(sql n2 'SELECT pg_is_in_recovery()')$(sql n3 'SELECT pg_is_in_recovery()') == tt ]] || fail 'no standby is promoted'
