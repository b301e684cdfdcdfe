#!/bin/bash
# pgbouncer.sh health-check|managed fast|tolerant: puts PgBouncer both in front of HAProxy and behind it, as doc/other-load-balancers.md says.
# play: health-check tolerant
# play in CI: managed fast
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"

readonly page=doc/other-load-balancers.md behind='Between HAProxy and PostgreSQL' in_front='In front of HAProxy'

routes_no_writes() { says "$primary" 'primgr --status' 'no load balancer sends writes to it'; }

LAB_TIMING=$2 cluster_with_past "$1"
recipe $page "$behind"
for node in "${nodes[@]}"; do start_pgbouncer "$node" "host=$(address_of "$node")"; done
lines=$(block $page "$behind" 'option httpchk')
edit_haproxy 's/^ +server \S+ \S+:\K5432/6432/mg'
# shellcheck disable=SC2016  # for perl
NEW=$lines edit_haproxy 's/^ +option httpchk OPTIONS \/state\n +http-check expect .*/$ENV{NEW} =~ s,^,    ,mgr/me'
apply_change
await 'reads go to a standby' says lb "psql -XAt -h lb -p 5001 -U app postgres -c 'SELECT pg_is_in_recovery()::text'" true

recipe $page "$in_front"
start_pgbouncer lb 'host=lb port=5000' "$(quoted $page "$in_front" server_login_retry)"
start_client 'host=lb port=6432'
await_healthy

step 'PgBouncer stops on the primary'
must "$primary" root 'systemctl kill --signal=KILL pgbouncer && systemctl stop pgbouncer'
await 'HAProxy and the verdict notice that' routes_no_writes
must "$primary" root 'systemctl start pgbouncer'
fail_over_and_count
