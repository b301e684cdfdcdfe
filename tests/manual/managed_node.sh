#!/bin/bash
# managed_node.sh: plays the short recipes of several pages on a managed cluster with a witness.
# play:
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"

key_in_status() { on "$primary" root 'primgr --status' | grep -o 'is enforced (key [0-9a-f]*)'; }
has_other_key_than() { [[ $(key_in_status) == is* && $(key_in_status) != "$1" ]]; }

cluster_with_past managed --nodes 2 --witness --names n1,n2,w
instead[n3]=w
start_client

recipe doc/failover.md 'Choose the downtime'
play
await_healthy

recipe doc/monitoring.md "PostgreSQL's log"
play
[[ $(sql "$primary" 'SELECT setconfig FROM pg_db_role_setting') == *log_statement=none* ]] || fail "primgr's queries are not logged"

# The lab's hosts keep the trust rules of repmgr's quickstart, of which the check rightly warns.
recipe doc/monitoring.md 'Nagios, Icinga and other systems'
take --nagios
said=$(on "$primary" root "${taken#* }") || true
[[ $said == 'PRIMGR '@(OK|WARNING)' - no problems'* ]] || fail "the check finds no problem: $said"

recipe doc/security.md 'Rotate the key'
await 'a key is enforced' key_in_status
before=$said
play
await 'all nodes have the new key' has_other_key_than "$before"
expect_no_errors

recipe doc/security.md 'A fetched haproxy.cfg'
play

fail_over_and_count
recipe doc/repair.md 'Repairs'
instead=([n1]=$old_primary [n2]=$primary)
stop_client
must "$old_primary" root 'primgr --repair stop --yes'
take '--repair rejoin'
# On a terminal, the repair asks before it discards the commits that only the old primary has.
follow <<<"$taken --yes"
await_healthy
count_commits
