# shellcheck shell=bash
# For players: sessions through HAProxy that do not reconnect.

has_session() { [[ $(on lb root "systemctl is-active session-$1") == active ]]; }
has_lost_session() { ! has_session "$1"; }

# open_session PORT: it lasts until HAProxy closes it.
open_session() {
  await "port $1 admits clients" on lb root "psql -Xc 'SELECT 1' -h lb -p $1 -U app postgres"
  must lb root "rm -f /run/session-$1 && systemd-run --collect --unit session-$1 --property RuntimeMaxSec=600 \
    sh -c 'while echo \"SELECT 1;\"; do sleep 0.1; done | psql -XAtq -h lb -p $1 -U app postgres >/run/session-$1'"
  await "the session on port $1 is open" on lb root "test -s /run/session-$1"
}

# await_answer PORT: the session on that port answers another query.
await_answer() {
  must lb root "wc -l </run/session-$1"
  # shellcheck disable=SC2154  # `must` sets it
  await "the session on port $1 goes on" on lb root "test \$(wc -l </run/session-$1) -gt $said"
}
