# shellcheck shell=bash disable=SC2153
# Part of lab/lab: the hosts of `up --custom`, on which nothing works by coincidence. A node's name is not its host's and does not
# resolve, conninfo has addresses, and only postgres can read repmgr.conf. The port, the role and the database are not those of
# repmgr's quickstart, and every login but that of a local user by its own name needs a password.

readonly CUSTOM_PORT=5544 CUSTOM_ROLE=ha_admin CUSTOM_DATABASE=ha_catalog HOST_PREFIX=host-
readonly ROLE_PASSWORD=role-secret APP_PASSWORD=app-secret

is_custom() { [[ -n ${OPT_CUSTOM:-} ]]; }

server_port() { if is_custom; then say "$CUSTOM_PORT"; else say 5432; fi; }
repmgr_role() { if is_custom; then say "$CUSTOM_ROLE"; else say repmgr; fi; }
repmgr_database() { if is_custom; then say "$CUSTOM_DATABASE"; else say repmgr; fi; }
host_name() { if is_custom && [[ $1 != lb ]]; then say "$HOST_PREFIX$1"; else say "$1"; fi; }

# For psql on a host. With a port, Debian's wrapper no longer looks up the socket, which another build of libpq expects in /tmp.
server_variables() { say "PGPORT=$(server_port)${LAB_PGBIN:+ PGHOST=/run/postgresql}"; }

# customized TEXT: a setting or a command that was written for the quickstart's hosts, with the connection parameters of these.
# It knows host=NODE, user=repmgr, dbname=repmgr, `-d repmgr` and `[-h NODE] -U repmgr [repmgr]`. Never use it on what primgr prints.
customized() {
  local name edits=()
  is_custom || { say "$1"; return; }
  for name in "${NODES[@]}"; do edits+=(-e "s/\<host=$name\>/host=${ADDRESS[$name]} port=$CUSTOM_PORT/g"); done
  sed -E "${edits[@]}" \
    -e "s/( -[A-Za-z]*h) ([^ ]+) -U repmgr\>/\1 $HOST_PREFIX\2 -p $CUSTOM_PORT -U repmgr/g" \
    -e "s/(dbname=| -[A-Za-z]*d | -U repmgr )repmgr\>/\1$CUSTOM_DATABASE/g" \
    -e "s/(user=| -U )repmgr\>/\1$CUSTOM_ROLE/g" <<<"$1"
}

# customize_files NODE: after quickstart_files.
customize_files() {
  local root folder
  root=/proc/$(first_pid "$1")/root
  folder=$root$(settings_on_hosts)
  say "port = $CUSTOM_PORT" >>"$folder/postgresql.conf"
  sed -i -E -e '/^local\s+\S+\s+all\s/s/trust$/peer/' -e 's/trust$/scram-sha-256/' \
    -e "s/^(local|host) repmgr /\1 $CUSTOM_DATABASE /" -e "s/ repmgr / $CUSTOM_ROLE /" "$folder/pg_hba.conf"
  chmod 600 "$root$(conf_on_hosts)"
}

# save_passwords HOST: for repmgr's role, and for the clients.
save_passwords() {
  local client="*:*:postgres:app:$APP_PASSWORD"
  must_on "$1" root "umask 077 && echo '$client' >.pgpass"
  must_on "$1" postgres "umask 077 &&
    printf '%s\n' '*:$CUSTOM_PORT:'{$CUSTOM_DATABASE,replication}:$CUSTOM_ROLE:$ROLE_PASSWORD '$client' >.pgpass"
}

# set_password NODE ROLE PASSWORD
set_password() { psql_on "$1" -qc "ALTER ROLE $2 PASSWORD '$3'"; }
