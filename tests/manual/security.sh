#!/bin/bash
# security.sh health-check|managed: the keys and the TLS of doc/security.md, on three nodes and a witness.
# play: health-check
# play: managed
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/options.sh
. tests/manual/library/options.sh

rotate_key_in_database() {
  await_new_key
  recipe doc/security.md 'Rotate the key'
  play
  await_new_key
}

rotate_key_file() {
  recipe doc/security.md 'Rotate a key file'
  play openssl
  copy_key_file
  on_all_nodes '# systemctl reload primgr'
  await_new_key
  take 'systemctl reload primgr'
  on_all_nodes "$taken"
  await_healthy
}

await_turn_for_tls
LAB_TIMING=tolerant cluster_with_past "$1" --nodes 3 --witness --names n1,n2,n3,w
start_client
! is_managed || rotate_key_in_database
use_key_file
rotate_key_file
create_certificates
expect_no_errors

enable_tls
ask_with_tls
await_commits
await_healthy
await "$primary is still the primary" answers "$primary" 200
! on lb root "curl -s --cacert ca.crt https://$primary:5999/state" || fail 'a client without a certificate is refused'
await 'the user postgres can query the daemon' on "$primary" postgres 'primgr --status'
await 'reads work' on lb root "psql -X -h lb -p 5001 -U app -d postgres -c 'SELECT 1'"
fail_over_and_count
rejoin "$old_primary"
