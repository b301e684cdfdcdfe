#!/bin/bash
# removal.sh: removes managed nodes with short timeouts. After a stop of the primary, repmgrd must wait as it does with repmgr's defaults,
# and then promote no standby. Then removes a stopped node.
# play:
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"

has_logged() { says "$1" 'cat /var/log/postgresql/repmgr.log' "$2"; }
watches_primary() { [[ $(sql "$1" 'SELECT repmgr.repmgrd_is_running() AND repmgr.get_upstream_last_seen() >= 0' "$repmgr_database") == t ]]; }

up --hosts debian --bare --repmgr-set "log_file = '/var/log/postgresql/repmgr.log'"
lab/lab run-own-services
for node in "${nodes[@]}"; do must "$node" root '/run/lab/primgr --setup --outage 15s'; done
for node in "${nodes[@]}"; do
  says "$node" 'primgr --setup --remove' 'To turn automatic failover on again' || fail "the removal says how to turn the failover on: $said"
done
for node in n2 n3; do await "repmgrd on $node watches n1" watches_primary $node; done
must n1 root "systemctl stop $unit"
await 'repmgrd waits' has_logged n2 '4 of 6 attempts'
has_logged n2 '10 seconds until next reconnection attempt' || fail 'repmgrd has the default interval'
for node in n2 n3; do await "repmgrd on $node holds no election" has_logged $node 'not configured for automatic failover'; done
[[ $(sql n2 'SELECT pg_is_in_recovery()')$(sql n3 'SELECT pg_is_in_recovery()') == tt ]] || fail 'no standby is promoted'

# A new installation keeps the manual failover, and says so. A node that has left the cluster is stopped, and can lose primgr all the same.
must n1 root "systemctl start $unit"
says n3 '/run/lab/primgr --setup' 'The failover is manual' || fail "--setup says that the failover is manual: $said"
must n3 postgres 'repmgr -f /etc/repmgr.conf standby unregister'
must n3 root "systemctl disable repmgrd primgr && systemctl stop repmgrd primgr $unit"
must n3 root 'primgr --setup --remove'
must n3 root '! grep primgr /etc/postgresql/*/main/pg_hba.conf && test ! -e /usr/local/bin/primgr'
