#!/bin/bash
# quiet_cluster.sh health-check|managed: routine work raises no false alarm. pgbench runs throughout, and the link of n3 is slow and
# loses packets. While all nodes are up, no sample of --check-cluster --nagios is CRITICAL, and none of --status suggests anything
# but to wait. Once the cluster has settled, every sample is HEALTHY.
#
# The samples stay in build/quiet-LEVEL. SETTLED_SECONDS: for how long the settled cluster is watched after each event.
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/../manual/player.sh"

readonly samples=build/quiet-${1:?the level is health-check or managed}
# repmgrd notices a restart only after some seconds, so the first HEALTHY need not last.
readonly settling_seconds=10 settled_seconds=${SETTLED_SECONDS:-20}

# enter down|settling|settled EVENT: the phase of the samples from now on.
enter() {
  step "$2: $1"
  echo "$1 $2" >>"$samples/phases"
}

# sample NODE OPTION…: runs primgr again and again. A sample's file begins with the phases that it has overlapped.
sample() {
  local first output
  while [[ -d $LAB_DIR && ! -e $samples/end ]]; do
    first=$(wc -l <"$samples/phases")
    output=$(on "$1" root "primgr ${*:2}" 2>&1) || true
    {
      tail -n "+$first" "$samples/phases" | sed 's/^/phase: /'
      echo "$output"
    } >"$samples/$EPOCHREALTIME-$1.${2#--}"
    sleep 0.5
  done
}

# pgbench ends when it loses its server.
start_pgbench() {
  local pgbench="$pgbin/pgbench -h lb -p 5000 -U app"
  sql "$primary" 'CREATE SCHEMA IF NOT EXISTS AUTHORIZATION app'
  must lb root "$pgbench --initialize --init-steps dtGp postgres"
  must lb root "systemd-run --unit pgbench --property Restart=always --property RestartSec=1 --property StartLimitIntervalSec=0 \
    $pgbench --no-vacuum --client 2 --rate 20 --time 3600 postgres"
}

count_transactions() { sql "$primary" 'SELECT count(*) FROM app.pgbench_history'; }

are_all_up() {
  local node
  for node in "${standbys[@]}"; do answers "$node" 202 || return; done
  answers "$primary" 200
}

# settle EVENT
settle() {
  local node before
  await 'all nodes are up' are_all_up
  enter settling "$1"
  sleep "$settling_seconds"
  await_healthy
  for node in "${nodes[@]}"; do await "$node sees a HEALTHY cluster" says "$node" 'primgr --status' HEALTHY:; done
  enter settled "$1"
  before=$(count_transactions)
  sleep "$settled_seconds"
  (($(count_transactions) > before)) || fail "pgbench commits after this: $1"
}

# interrupt EVENT COMMAND…: for a command that stops a server or a daemon, and starts it again.
interrupt() {
  enter down "$1"
  "${@:2}"
  settle "$1"
}

switch_to() {
  must "$1" postgres "$pgbin/repmgr -f $conf standby switchover --siblings-follow"
  standbys=("${standbys[@]/#$1/$primary}")
  primary=$1
}

# find_false_alarms FILE…: with the health check alone, nothing withdraws the notice that a switchover can leave for repmgrd, so
# that alarm is true.
find_false_alarms() {
  awk -v level="$level" '
    FNR == 1 && FILENAME ~ /status$/ { should_be_healthy[FILENAME] }
    /^(phase: settling|HEALTHY)/ { delete should_be_healthy[FILENAME] }
    /^Next step: Wait/ || (level == "health-check" && /has left a notice/) { next }
    /^(PRIMGR (CRITICAL|UNKNOWN)|Next step|primgr:)|Run there as/ { print FILENAME }
    END { for (file in should_be_healthy) print file }' "$@" | sort -u
}

judge_samples() {
  local kind judged
  for kind in status check-cluster; do
    mapfile -t judged < <(grep -L '^phase: down' "$samples"/*."$kind")
    ((${#judged[@]} > 0)) || fail "--$kind is sampled while all nodes are up"
    step "${#judged[@]} samples of --$kind"
    find_false_alarms "${judged[@]}" >>"$samples/false-alarms"
  done
  xargs -r tail -v -n +1 <"$samples/false-alarms"
  [[ ! -s $samples/false-alarms ]] || fail "no sample is a false alarm, but $(wc -l <"$samples/false-alarms") are"
}

choose_level "$1"
up "${options[@]}"
find_primary
lab/lab pgbackrest
is_managed || lab/lab follow-check-cluster
start_pgbench
lab/lab degrade n3 20 5 1
await_healthy

rm -rf "$samples"
mkdir -p "$samples"
echo 'down before the start' >"$samples/phases"
for node in n1 n3; do
  sample "$node" --status &
  sample "$node" --check-cluster --nagios &
done
settle 'the start'

interrupt 'a switchover to n2' switch_to n2
interrupt 'a restart of PostgreSQL on n3' must n3 root "systemctl restart $unit"
interrupt 'a reboot of n1' lab/lab reboot n1
for node in "${nodes[@]}"; do
  interrupt "a restart of primgr on $node" must "$node" root 'systemctl restart primgr'
done
interrupt 'a restart of repmgrd on n3' must n3 root 'systemctl restart repmgrd'
enter settled 'a backup'
must "$primary" postgres 'pgbackrest --stanza=main --type=full backup'
must n1 postgres "$pgbin/pg_basebackup -h $primary -U repmgr --checkpoint fast --max-rate 8M --pgdata backup"

touch "$samples/end"
wait
judge_samples
