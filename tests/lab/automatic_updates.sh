#!/bin/bash
# automatic_updates.sh: installs Debian's needrestart and unattended-upgrades on a host of the lab, and checks that after
# --setup and the line that it prints, neither of them restarts or upgrades PostgreSQL.
#
# Errors: status 1, with the step that failed.
# shellcheck disable=SC2016 # the host's shell expands these
set -euo pipefail
export LAB=updates-$$ LAB_DIR=/tmp/primgr-lab-updates-$$
trap 'lab/lab down' EXIT
fail() { echo "automatic updates: $*" >&2; exit 1; }
on() { lab/lab on n1 root "$1"; }

lab/lab up --hosts debian >/dev/null
mkdir -p "$LAB_DIR/packages/partial"
apt-get -qq -o Dir::Cache::Archives="$LAB_DIR/packages" -o APT::Sandbox::User=root install --download-only --reinstall \
  --no-install-recommends -y needrestart unattended-upgrades
on 'DEBIAN_FRONTEND=noninteractive dpkg -i /run/lab/packages/*.deb' >/dev/null
on "echo 'APT::Periodic::Enable \"1\"; APT::Periodic::Unattended-Upgrade \"1\";' >/etc/apt/apt.conf.d/zz-periodic"
version=$(on 'ls /etc/postgresql')

# A repository with a newer version of the server's package.
on "mkdir -p /srv/new/DEBIAN /srv/repository && cd /srv/repository &&
  printf '%s\n' 'Package: postgresql-$version' 'Version: $version.99' 'Architecture: all' 'Provides: postgresql-contrib-$version' 'Maintainer: none' 'Description: none' >../new/DEBIAN/control &&
  dpkg-deb -b ../new new.deb && cp ../new/DEBIAN/control Packages &&
  printf 'Filename: ./new.deb\nSize: %s\nSHA256: %.64s\n' \$(stat -c %s new.deb) \"\$(sha256sum new.deb)\" >>Packages &&
  printf 'Origin: lab\nDate: %s\nSHA256:\n %.64s %s Packages\n' \"\$(date -Ru)\" \"\$(sha256sum Packages)\" \$(stat -c %s Packages) >Release &&
  rm -f /etc/apt/sources.list.d/* && echo 'deb [trusted=yes] file:/srv/repository ./' >/etc/apt/sources.list && apt-get update &&
  echo 'Unattended-Upgrade::Origins-Pattern { \"origin=lab\"; };' >/etc/apt/apt.conf.d/52lab" >/dev/null
would_upgrade() { [[ $(on 'unattended-upgrade --dry-run -v 2>&1') == *"will be upgraded: postgresql-$version"* ]]; }
# As an upgrade of a library leaves it.
on 'library=$(realpath /usr/lib/*/libxml2.so.2) && cp $library $library.new && mv $library.new $library'
would_restart() { [[ $(on 'needrestart -r l -l 2>&1' | sed '/deferred/,$d') == *"postgresql@$version-main"* ]]; }

would_restart || fail 'needrestart would not restart PostgreSQL even before --setup'
would_upgrade || fail 'unattended-upgrades would not upgrade PostgreSQL even before --setup'
said=$(on 'primgr --setup')
started=$(lab/lab psql n1 -Atc 'SELECT pg_postmaster_start_time()')
on 'needrestart -r a -l' >/dev/null 2>&1
[[ $(lab/lab psql n1 -Atc 'SELECT pg_postmaster_start_time()') == "$started" ]] || fail 'needrestart has restarted PostgreSQL'
[[ $said =~ \`(Unattended[^\`]*)\`\ to\ ([^ ]*)\. ]] || fail "--setup does not print the line to add: $said"
on "echo '${BASH_REMATCH[1]}' >>${BASH_REMATCH[2]}"
! would_upgrade || fail 'unattended-upgrades would upgrade PostgreSQL in spite of that line'
[[ $(on 'primgr --setup') != *unattended* ]] || fail '--setup still warns of unattended-upgrades'
on 'primgr --setup --remove' >/dev/null
would_restart || fail '--remove has left the exemption'
echo 'automatic updates: passed'
