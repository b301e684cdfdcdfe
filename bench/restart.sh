# shellcheck shell=bash disable=SC2153
# Part of bench/bench: a restart of a primary whose checkpoint is slow, with repmgr and with Patroni. The hosts and the
# commands are those of patroni.sh.

readonly CHECKPOINT_SECONDS=3 MAX_RESTART_ROUNDS=5
# A limit against regressions: systemd and pg_ctlcluster take about as long as the server's own restart, and Patroni uses neither.
readonly MAX_RESTART_RATIO=2.5

# shellcheck disable=SC2016  # Markdown
readonly RESTARTS='
restart-plain         `systemctl restart`
restart-primgr        `repmgr node service --action=restart --checkpoint`
restart-no-loss       the same with `--max-loss 0`
restart-patroni       `patronictl restart`
restart-patroni-sync  the same with `synchronous_mode`
restart-strict        the same with `synchronous_mode_strict`'

systemctl_restart() { on "$1" root "systemctl restart postgresql@$(postgres_version)-main"; }

has_restart_ended() { [[ $(current_primary) != "$1" ]] || both_standbys_stream; }

# time_restart NAME COMMAND…: runs the command with the primary's name. Adds the downtime to $TMP/NAME.restart, and to
# $TMP/NAME.replaced 1 if a failover has followed, else 0.
time_restart() {
  local old began
  old=$(current_primary) began=$EPOCHREALTIME
  "${@:2}" "$old"
  wait_for 180 'commits after the restart' has_commits_since "$EPOCHREALTIME" ''
  # Until the standbys stream again, an election may be under way.
  wait_for 180 'both standbys stream, or one is promoted' has_restart_ended "$old"
  longest_gap "$began" >>"$TMP/$1.restart"
  if [[ $(current_primary) == "$old" ]]; then echo 0; else echo 1; fi >>"$TMP/$1.replaced"
}

# count_failovers NAME…: how many of their restarts have caused one.
count_failovers() {
  local name
  for name in "$@"; do cat "$TMP/$name.replaced"; done | awk '{ sum += $1 } END { print sum }'
}

# with_slow_checkpoint COMMAND HOST: the database is empty, so the checkpointer is held up for as long as it might take in
# production.
with_slow_checkpoint() {
  on "$2" root "pkill -STOP -f 'postgres: .*[c]heckpointer'"
  on "$2" root "sleep $CHECKPOINT_SECONDS; pkill -CONT -f 'postgres: .*[c]heckpointer'" &
  "$1" "$2"
  wait $!
}

# measure_restarts NAME SYSTEM COMMAND ROUNDS
measure_restarts() {
  local round old
  for ((round = 0; round < $4; round++)); do
    before_event "$2" "$(quotient "$round + 0.5" "$4")"
    old=$(current_primary)
    time_restart "$1" with_slow_checkpoint "$3"
    [[ $(current_primary) == "$old" ]] || "$2_rejoin" "$old"
  done
  echo "  $1: $(xargs <"$TMP/$1.restart")"
}

part_restart() {
  local name label rounds=$((ROUNDS < MAX_RESTART_ROUNDS ? ROUNDS : MAX_RESTART_ROUNDS))
  ((EUID == 0)) || fail 'restart: the hosts need namespaces: run it as root'
  need_patroni

  primgr_hosts 15s
  start_writer 0.05
  measure_restarts restart-plain primgr systemctl_restart "$rounds"
  measure_restarts restart-primgr primgr primgr_restart "$rounds"
  primgr_setup '--max-loss 0'
  measure_restarts restart-no-loss primgr primgr_restart "$rounds"
  stop writer

  patroni_hosts "$PATRONI_SHORTEST"
  start_writer 0.05
  measure_restarts restart-patroni patroni patroni_restart "$rounds"
  patroni_make_synchronous
  measure_restarts restart-patroni-sync patroni patroni_restart "$rounds"
  on n1 root 'patronictl -c /etc/patroni/config.yml edit-config --force -s synchronous_mode_strict=true'
  measure_restarts restart-strict patroni patroni_restart "$rounds"
  stop writer

  section restart "Other software: Patroni $(patroni_version), repmgr $(version_of repmgr-common), PostgreSQL $(postgres_version). Each row has $rounds rounds, and the hosts had real-time priority."
  table 'restart of the primary' 'write downtime in s: median (longest)' failovers
  while read -r name label; do
    line "$label" "$(pair "$name.restart" 1)" "$(count_failovers "$name")"
  done <<<"${RESTARTS#?}"
  table 'repmgr / Patroni, medians' measured target ''
  target asynchronous "$(ratio_of restart-{primgr,patroni}.restart)" '<=' "$MAX_RESTART_RATIO" ''
  target 'no loss / synchronous_mode_strict' "$(ratio_of restart-{no-loss,strict}.restart)" '<=' "$MAX_RESTART_RATIO" ''
  table primgr measured target ''
  target "failovers after repmgr's restart" "$(count_failovers restart-{primgr,no-loss})" '==' 0 ''
}
