# shellcheck shell=bash disable=SC2153
# Part of bench/bench: the primary's server is killed under pgbench, and can start again or cannot. The contenders and the load are
# those of load.sh.

# primgr's downtime after a crash, in relation to Patroni's.
readonly MAX_CRASH_RATIO_TO_SHORTEST=0.8 MAX_CRASH_RATIO_TO_SHIPPED=0.33

readonly CRASH_CONTENDERS="
primgr-readme     primgr, README's installation$LOAD_CONTENDERS"

# control_rejoin NAME HOST start|stop: a rejoin would fail while the server cannot start, and be tried again only after ten minutes.
control_rejoin() { [[ $1 != primgr-* ]] || on "$2" root "systemctl $3 primgr-rejoin.timer"; }

# crash_primary NAME EVENT PAUSE: adds the downtime to $TMP/NAME.EVENT.
crash_primary() {
  local old began unusable='' settings
  old=$(current_primary)
  # The veto does not wait for a server that keeps crashing, so each crash is to be the first that its daemon sees.
  [[ $1 != primgr-* ]] || on "$old" root 'systemctl restart primgr'
  prefer_lab
  run_load "$1" "$3"
  if [[ $2 == no-start ]]; then
    note_estimate "$1" no-start promotionSeconds
    unusable=$old settings=$(sql_on "$old" 'SHOW data_directory')/postgresql.auto.conf
    control_rejoin "$1" "$old" stop
    on "$old" postgres "echo \"shared_preload_libraries = 'missing'\" >>$settings"
  fi
  began=$EPOCHREALTIME
  lab crash "$old"
  wait_for 90 'commits after the crash' has_commits_since "$EPOCHREALTIME" "$unusable"
  longest_gap "$began" >>"$TMP/$1.$2"
  echo "  $1, at $SECONDS s: $2: $(tail -n 1 "$TMP/$1.$2")"
  stop pgbench
  [[ $unusable ]] || return 0
  on "$old" postgres "sed -i /missing/d $settings"
  control_rejoin "$1" "$old" start
}

# measure_crashes NAME ROUNDS
measure_crashes() {
  local event round
  contender_hosts "$1"
  start_writer 0.05
  for event in restarted no-start; do
    # Nothing rejoins the old primary at that level, and the failover is that of the part `quorum`.
    [[ $1 != primgr-readme || $event == restarted ]] || continue
    for ((round = 0; round < $2; round++)); do crash_primary "$1" "$event" "$(pause_in_round "$1" "$round" "$2")"; done
    count_all_lost >"$TMP/$1.$event-commits"
  done
  stop writer
}

# A contender that has failed is left out.
crash_results() {
  local name label lost all lost_in_all in_all no_start timing
  table 'write downtime in s: median (longest)' crash 'commits lost' 'cannot start' 'commits lost' 'transactions/s'
  while read -r name label; do
    [[ -s $TMP/$name.restarted-commits ]] || continue
    read -r lost all <"$TMP/$name.restarted-commits"
    no_start=('' '')
    if [[ -s $TMP/$name.no-start-commits ]]; then
      read -r lost_in_all in_all <"$TMP/$name.no-start-commits"
      no_start=("$(median_and_longest "$name.no-start")" "$((lost_in_all - lost)) of $((in_all - all))")
    fi
    line "$label" "$(median_and_longest "$name.restarted")" "$lost of $all" "${no_start[@]}" "$(fixed 0 "$(column "$name.rate" 1)")"
  done <<<"${CRASH_CONTENDERS#?}"

  [[ ! -e $TMP/failed-attempts ]] || return 0
  table 'primgr after a crash' measured target ''
  target 'README: commits lost' "$(sum primgr-readme.restarted-commits 1)" '==' 0 ''
  target 'README / Patroni as it ships' "$(ratio_of {primgr-readme,patroni-shipped}.restarted)" '<=' "$MAX_CRASH_RATIO_TO_SHIPPED" ''
  for timing in tolerant fast; do
    name=primgr-$timing
    target "$timing: commits lost" "$(sum "$name.restarted-commits" 1)" '==' 0 ''
    target "$timing / Patroni at its shortest" "$(ratio_of {"$name",patroni-shortest}.restarted)" '<=' "$MAX_CRASH_RATIO_TO_SHORTEST" ''
    target "$timing / Patroni as it ships" "$(ratio_of {"$name",patroni-shipped}.restarted)" '<=' "$MAX_CRASH_RATIO_TO_SHIPPED" ''
  done
  target 'error of the estimate / its tolerance' "$(estimate_error no-start)" '<=' 1 ''
}

part_crash() {
  measure_contenders crash measure_crashes ' The hosts had real-time priority.' "$CRASH_CONTENDERS"
  crash_results
  report_attempts
}
