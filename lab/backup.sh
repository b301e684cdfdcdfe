# shellcheck shell=bash disable=SC2153
# Part of lab/lab: pgBackRest, with a repository that all hosts share.

# write_pgbackrest_conf HOST y|n
write_pgbackrest_conf() {
  must_on "$1" root "printf '%s\n' '[global]' repo1-path=/run/lab/repository repo1-retention-full=9 compress-type=lz4 start-fast=y \
    archive-async=$2 archive-timeout=20 spool-path=/var/spool/pgbackrest log-level-console=warn '[main]' 'pg1-path=$(data_on_hosts)' >/etc/pgbackrest.conf"
  ! is_custom || must_on "$1" root "echo pg1-port=$CUSTOM_PORT >>/etc/pgbackrest.conf"
}

### Backups

## pgbackrest [async]   with `up --hosts`: all nodes archive to one repository and restore from it, and the first one takes a
##                      backup. The stanza is `main`. `pgbackrest stop` on a host makes its archive_command fail
verb_pgbackrest() {
  local name nodes is_async=n PRIMARY=${NODES[0]}
  need_hosts pgbackrest
  [[ ${1:-async} == async ]] || wrong 'pgbackrest [async]'
  [[ -z ${1:-} ]] || is_async=y
  type -P pgbackrest >/dev/null || fail 'pgbackrest: it is not installed. Run: make test-deps'
  mapfile -t nodes < <(of_kind node)
  install -d -o postgres -g postgres "$DIR/repository"
  for name in "${NODES[@]}" lb; do write_pgbackrest_conf "$name" "$is_async"; done
  must_on "$PRIMARY" postgres 'pgbackrest --stanza=main stanza-create'
  for name in "$PRIMARY" "${nodes[@]}"; do
    must_on "$name" postgres "$(server_variables) psql -Xq -c \"ALTER SYSTEM SET archive_command = 'pgbackrest --stanza=main archive-push %p'\" \
      -c \"ALTER SYSTEM SET restore_command = 'pgbackrest --stanza=main archive-get %f %p'\" -c 'SELECT pg_reload_conf()'"
  done
  must_on "$PRIMARY" postgres 'pgbackrest --stanza=main backup'
}
