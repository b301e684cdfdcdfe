#!/bin/bash
# major_upgrade.sh BINDIR: follows "Major upgrade of PostgreSQL" in doc/operations.md, from the installed version to the
# one in BINDIR, which is /var/…/MAJOR/bin. Then kills the primary, and waits for the failover.
# Errors: status 1, after the command that has failed.
set -euo pipefail
cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/../.."

readonly installation=${1%/bin}
readonly new=${installation##*/}
export LAB=major-upgrade-$$
trap 'lab/lab down' EXIT

on() {
  echo "$2@$1: $3"
  lab/lab on "$@"
}

# await HOST TEXT: until --status there says so.
await() {
  local end=$((SECONDS + 120))
  until [[ $(lab/lab on "$1" root 'primgr --status' 2>&1) == *"$2"* ]]; do
    ((SECONDS < end)) || { lab/lab on "$1" root 'primgr --status'; echo "no \"$2\" on $1"; exit 1; }
    sleep 1
  done
}

lab/lab up --hosts debian
old=$(lab/lab on n1 root 'ls /etc/postgresql')
for node in n1 n2 n3; do on $node root 'primgr --setup --outage 15s >/dev/null'; done
await n1 HEALTHY
lab/lab write 'CREATE TABLE kept AS SELECT 42 AS n'

# Step 1. A mount stands in for the package, and a running primgr would not see it.
for node in n1 n2 n3; do
  on $node root "mount --bind --mkdir $installation /usr/lib/postgresql/$new && systemctl restart primgr && systemctl stop repmgrd"
done

# Step 2. The new version comes with its own repmgr, whose extension has to be updated.
on n1 root "pg_upgradecluster -v $new -m link $old main"
on n1 postgres "psql -Xd repmgr -c 'ALTER EXTENSION repmgr UPDATE'"
await n1 'Primary: n1'

# Step 3
for node in n1 n2 n3; do on $node root "sed -i '/^data_directory/s|/$old/|/$new/|' /etc/repmgr.conf"; done
on n1 root 'primgr --setup'

# Step 4
for node in n2 n3; do
  on $node root "pg_ctlcluster $old main stop && echo manual >/etc/postgresql/$old/main/start.conf"
  on $node root "pg_createcluster -p 5432 $new main >/dev/null && rm -r /var/lib/postgresql/$new/main/*"
  for file in postgresql.conf pg_hba.conf; do
    lab/lab on $node root "echo $(lab/lab on n1 root "base64 -w 0 /etc/postgresql/$new/main/$file") | base64 -d >/etc/postgresql/$new/main/$file"
  done
  on $node postgres "repmgr -h n1 -U repmgr -d repmgr standby clone --fast-checkpoint --pg_bindir /usr/lib/postgresql/$new/bin"
  on $node root "systemctl start postgresql@$new-main"
  on $node postgres 'repmgr standby register --force'
  on $node root 'primgr --setup'
done

# Step 5
for node in n1 n2 n3; do on $node root "systemctl start repmgrd && pg_dropcluster $old main && ! grep '[/@]${old}[/-]' /etc/repmgr.conf"; done
await n1 HEALTHY

on n1 root "systemctl kill -s KILL postgresql@$new-main"
await n2 'accepts writes, but one more failure'
end=$((SECONDS + 30))
until lab/lab write 'INSERT INTO kept SELECT 1 / count(*) FROM kept'; do
  ((SECONDS < end)) || exit 1
  sleep 1
done
echo "A standby has taken over after the upgrade from $old to $new."
