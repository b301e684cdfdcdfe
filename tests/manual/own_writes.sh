#!/bin/bash
# own_writes.sh health-check|managed: sends reads to the synchronous standby, as doc/synchronous.md says.
# play: health-check
# play: managed
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"

readonly through_lb='psql -XAtq -v ON_ERROR_STOP=1 -h lb -U app -d postgres'

reads_from() { on lb root "$through_lb -p 5001 -c 'SELECT host(inet_server_addr())'" | grep -qxF "$(address_of "$1")"; }
print_synchronous() { sql "$primary" "SELECT application_name FROM pg_stat_replication WHERE sync_state = 'sync'" | grep .; }

# The other standby replays nothing meanwhile, so a read from it would miss the row.
read_own_writes() {
  local synchronous other
  await 'a standby is synchronous' print_synchronous
  synchronous=$said
  other=$(printf '%s\n' "${standbys[@]}" | grep -vx "$synchronous")
  await "reads go to $synchronous" reads_from "$synchronous"
  await "$other is not synchronous" says lb "curl -s -o /dev/null -w '%{http_code}' http://$other:5999/sync" 503
  sql "$other" 'SELECT pg_wal_replay_pause()' >/dev/null
  must lb root "for _ in {1..10}; do
      id=\$($through_lb -p 5000 -c 'INSERT INTO commits DEFAULT VALUES RETURNING id') &&
        $through_lb -p 5001 -c \"SELECT 1 / count(*) FROM commits WHERE id = '\$id'\" || exit
    done"
  sql "$other" 'SELECT pg_wal_replay_resume()' >/dev/null
}

cluster_with_past "$1"
start_client
recipe doc/synchronous.md 'Read your own writes'
play
old_check=$(quoted doc/synchronous.md 'Read your own writes' /replica)
new_check=$(quoted doc/synchronous.md 'Read your own writes' /sync)
edit_haproxy "s|^ *option httpchk OPTIONS \\K$old_check|$new_check|m"
apply_change
await_commits
read_own_writes
await_healthy
fail_over_and_count
rejoin "$old_primary"
read_own_writes
