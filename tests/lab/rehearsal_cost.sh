#!/bin/bash
# rehearsal_cost.sh [MINUTES]: leaves the rehearsal's timer running, for 30 minutes unless told, on a cluster with TLS, a
# witness, 4,000 roles and a repmgr role that is no superuser. Then all hosts rehearse ten times in a row. Prints the share
# of a core that one rehearsal a minute costs each host: its own processes, and all sessions that end on its server. That
# share depends on the machine, so the limit is a multiple of what `repmgr cluster show` costs, measured in the same way.
#
# Errors: status 1 if a log has a new error, the cluster is not HEALTHY, or the multiple reaches `limit`.
# shellcheck disable=SC2016 # the host's shell expands these
set -euo pipefail
shopt -s inherit_errexit
limit=6 # twice the usual
export LAB=cost-$$
trap 'lab/lab down' EXIT
fail() { echo "rehearsal cost: $*" >&2; exit 1; }
on() { lab/lab on "$1" root "$2"; }
is_healthy() { [[ $(on n1 'primgr --status') == HEALTHY* ]]; }
errors() { on "$1" 'grep -hE "ERROR|FATAL|WARNING" /var/log/postgresql/*.log; journalctl -q -p warning _TRANSPORT={journal,stdout,syslog}; cat /var/mail/* 2>/dev/null; true'; }
ticks() {
  on "$1" 'cat /proc/1/stat /proc/$(head -n 1 /var/lib/postgresql/*/main/postmaster.pid)/stat' | awk '{ sum += $16 + $17 } END { print sum }'
}
# measure COMMAND: prints a line for each host, with its name and its ticks while all hosts run the command ten times.
measure() {
  local node end
  local -A start
  for node in "${nodes[@]}"; do start[$node]=$(ticks "$node"); done
  for node in "${nodes[@]}"; do on "$node" "for _ in {1..10}; do $1 || exit; done" >&2 || fail "on $node, this has failed: $1"; done
  for node in "${nodes[@]}"; do
    end=$(ticks "$node")
    echo "$node $((end - start[$node]))"
  done
}

lab/lab up --hosts debian --nodes 3 --witness --names n1,n2,n3,w >/dev/null
nodes=(n1 n2 n3 w)
for node in "${nodes[@]}"; do
  lab/lab on "$node" postgres "umask 077 && openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=$node -keyout server.key -out server.crt 2>/dev/null &&
    printf \"ssl = on\nssl_cert_file = '%s/server.crt'\nssl_key_file = '%s/server.key'\n\" \$PWD \$PWD >\$(echo /etc/postgresql/*/main/conf.d)/tls.conf"
  lab/lab psql "$node" -qc 'SELECT pg_reload_conf()' >/dev/null
done
lab/lab psql n1 -qc "DO \$\$ BEGIN FOR i IN 1..4000 LOOP EXECUTE 'CREATE USER client' || i; END LOOP; END \$\$"
for node in n1 w; do
  lab/lab psql "$node" -qc 'GRANT pg_monitor TO repmgr; GRANT ALL ON SCHEMA repmgr TO repmgr; GRANT ALL ON ALL TABLES IN SCHEMA repmgr TO repmgr;
    ALTER ROLE repmgr NOSUPERUSER REPLICATION'
done
for node in "${nodes[@]}"; do on "$node" 'primgr --setup' >/dev/null; done
for _ in {1..60}; do is_healthy && break; sleep 1; done
is_healthy || fail "the cluster is not healthy: $(on n1 'primgr --status')"

declare -A before
for node in "${nodes[@]}"; do before[$node]=$(errors "$node"); done
sleep $((${1:-30} * 60))
is_healthy || fail "the cluster is no longer healthy: $(on n1 'primgr --status')"
[[ $(on n1 'primgr --status') != *'is not rehearsed'* ]] || fail 'a timer has not run'
for node in "${nodes[@]}"; do
  diff <(echo "${before[$node]}") <(errors "$node") || fail "a log of $node has new errors"
done

rehearsals=$(measure 'systemctl reset-failed primgr-rehearsal; systemctl start primgr-rehearsal')
shows=$(measure 'systemd-run --quiet --wait --uid postgres repmgr -f /etc/repmgr.conf cluster show')
paste <(echo "$rehearsals") <(echo "$shows") | awk -v limit="$limit" -v all=$((600 * $(getconf CLK_TCK))) '
  { printf "%s: %.2f %% of a core, %.1f times repmgr cluster show\n", $1, 100 * $2 / all, $2 / $4 }
  $2 / $4 >= limit { busy = 1 }
  END { exit busy }' || fail "a rehearsal costs $limit times repmgr cluster show, or more"
echo 'rehearsal cost: passed'
