#!/bin/bash
# major_upgrade.sh health-check|managed [rollback]: upgrades a cluster with a witness from the installed PostgreSQL, which must be older,
# to version 17 from conda-forge. rollback: the cluster has no witness, and goes back after the primary's upgrade.
# play: health-check
# play: managed
# play: health-check rollback
# play: managed rollback
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"
# shellcheck source=tests/manual/library/nodes.sh
. tests/manual/library/nodes.sh

# `make check-major-upgrade` installs it.
readonly installation=/var/tmp/primgr-postgresql/17

upgrade_primary() {
  local node
  switch_over n1
  call_primary_n1
  # A mount stands in for the package, and a running primgr would not see it.
  for node in n1 n2 n3; do must "$node" root "mount --bind --mkdir $installation /usr/lib/postgresql/17 && systemctl restart primgr"; done
  # The lab's clusters have small WAL segments, and pg_upgrade needs the same size.
  must n1 root "echo \"initdb_options = '--wal-segsize=1'\" >>/etc/postgresql-common/createcluster.conf"
  await_healthy

  recipe doc/operations.md 'Upgrade the primary'
  play 'stop repmgrd'
  [[ ${nodes[-1]} != w ]] || must w root 'systemctl stop repmgrd'
  before_upgrade=$(count_acknowledged)
  play repmgr.conf
  take 'primgr --status'
  await 'the upgraded server has a quorum' says n1 "${taken#*# }" 'Primary: n1 (seen from n1 at '
}

clone_standbys() {
  local node old=${instead[15]}
  for node in n1 n2 n3; do
    is_managed || must "$node" root "sed -i 's|@$old-|@17-|' /etc/sudoers.d/repmgr"
  done
  # Debian 12's pgBackRest does not know version 17, so the new cluster has no archive.
  must n1 postgres "psql -Xc \"ALTER SYSTEM SET archive_command = '/bin/true'\" -c 'ALTER SYSTEM RESET restore_command' -c 'SELECT pg_reload_conf()'"

  for node in n2 n3; do
    instead[n2]=$node
    recipe doc/operations.md 'Clone the standbys'
    play
    await_votes 4
  done
  unset 'instead[n2]'

  recipe doc/operations.md 'Finish the upgrade'
  play_at_level
  must w root 'systemctl start repmgrd'
  unit=postgresql@17-main
  await_healthy
}

roll_back() {
  recipe doc/operations.md 'Roll back a major upgrade'
  play pg_dropcluster
  excuse_commits_after "$before_upgrade"
  play
  find_primary n1
  await_commits
  count_commits
}

cluster_with_past "$1"
start_client
if [[ ${2:-} == rollback ]]; then
  upgrade_primary
  roll_back
else
  add_witness
  upgrade_primary
  clone_standbys
  [[ $(sql n3 'SELECT count(*) FROM spaced') == 1000 ]] || fail 'the standbys have the tablespace'
  fail_over_and_count
fi
