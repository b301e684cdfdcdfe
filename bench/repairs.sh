# shellcheck shell=bash disable=SC2153
# Part of bench/bench: `primgr --repair` beside repmgr's own commands.

readonly MAX_CLONE_RATIO=1.2 MAX_REWIND_RATIO=2 MAX_REPAIR_ROUNDS=3
# About 1 GB: each row takes a seventh of a page.
readonly BIG_TABLE="CREATE TABLE big WITH (fillfactor = 90) AS SELECT n, repeat('x', 1000) AS filler FROM generate_series(1, 900000) AS n"

is_down() { lab wait "$1" Down 1 >/dev/null 2>&1; }

clone_by_primgr() { on "$1" root "primgr --repair clone $(current_primary)"; }
rejoin_by_primgr() { on "$1" root "primgr --repair rejoin $(current_primary)"; }
clone_by_repmgr() {
  on "$1" postgres "repmgr -h $(current_primary) -U repmgr -d repmgr standby clone --force --fast-checkpoint &&
    repmgr node service --action=start"
}
# The CHECKPOINT is the one that primgr runs too. repmgr refuses a server that was not shut down cleanly.
rejoin_by_repmgr() {
  local version
  version=$(postgres_version)
  on "$1" postgres "/usr/lib/postgresql/$version/bin/postgres --single -D /var/lib/postgresql/$version/main </dev/null"
  primgr_rejoin "$1"
}

# repair_round TOOL
repair_round() {
  local old standby began
  wait_for 300 'the standbys have caught up' have_replayed_all
  primgr_settle
  old=$(current_primary)
  standby=$(next_host "$old")
  lab stop "$standby"
  wait_for 30 "$standby is down" is_down "$standby"
  time_until_streaming "clone.$1" "clone_by_$1" "$standby"
  on "$standby" postgres 'rm -rf /var/lib/postgresql/*/main.primgr-old-*'

  wait_for 300 'the standbys have caught up' have_replayed_all
  primgr_settle
  # The primary changes every page of the table, and the standbys get nothing of that.
  on "$old" postgres "psql -Xc CHECKPOINT && kill -STOP \$(psql -XAtc 'SELECT pid FROM pg_stat_replication')"
  sql_on "$old" 'DELETE FROM big WHERE n % 7 = 0'
  sql_on "$old" CHECKPOINT
  began=$EPOCHREALTIME
  lab kill "$old"
  wait_for 180 'commits after the crash' has_commits_since "$began" "$old"
  time_until_streaming "rejoin.$1" "rejoin_by_$1" "$old"
}

part_repairs() {
  local host round tool rounds=$((ROUNDS < MAX_REPAIR_ROUNDS ? ROUNDS : MAX_REPAIR_ROUNDS))
  ((EUID == 0)) || fail 'repairs: the hosts need namespaces: run it as root'
  "$HERE/../tools/install-packages" systemd
  # The standbys miss a gigabyte of WAL before each failover, so the default limit on loss would veto it.
  primgr_hosts 8s,1h
  start_writer 0.2
  for host in "${HOSTS[@]}"; do
    on "$host" postgres "psql -Xc \"ALTER SYSTEM SET wal_keep_size = '3GB'\" -c 'SELECT pg_reload_conf()'"
  done
  sql_on "$(current_primary)" "$BIG_TABLE"
  for ((round = 0; round < rounds; round++)); do
    for tool in repmgr primgr; do repair_round "$tool"; done
  done
  stop writer

  section repairs "Other software: repmgr $(version_of repmgr-common). Rounds: $rounds."
  table 'time until it streams, s: median (longest)' primgr repmgr
  line 'clone of 1 GB' "$(median_and_longest clone.primgr)" "$(median_and_longest clone.repmgr)"
  line 'rewind of 1 GB' "$(median_and_longest rejoin.primgr)" "$(median_and_longest rejoin.repmgr)"
  table 'ratio of the medians' measured target ''
  target 'clone / repmgr' "$(ratio_of clone.primgr clone.repmgr)" '<=' "$MAX_CLONE_RATIO" ''
  target 'rewind / repmgr' "$(ratio_of rejoin.primgr rejoin.repmgr)" '<=' "$MAX_REWIND_RATIO" ''
}
