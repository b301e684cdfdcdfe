# shellcheck shell=bash
# Part of lab/lab: the packages that it stands on.

### Packages

## deps [loopback]      install what is missing, with apt. loopback: only what a lab without namespaces, hosts and SSH needs
verb_deps() {
  local install=$HERE/../tools/install-packages repmgr
  local programs=(haproxy ip ss curl openssl setpriv nsenter ipcrm pgrep)
  local packages=(postgresql-common haproxy iproute2 curl openssl util-linux procps)
  [[ ${1:-loopback} == loopback ]] || wrong 'deps [loopback]'
  (($#)) || programs+=(bridge nft sudo sshd systemctl) packages+=(nftables sudo openssh-server systemd)
  if [[ -n $(find_bindir) ]] && type -P "${programs[@]}" >/dev/null; then return; fi
  "$install" "${packages[@]}"
  # The distribution's, by the name that has PostgreSQL's version: that one is known to make no cluster.
  repmgr=$(apt-cache depends repmgr | sed -n 's/^ *Depends: \(postgresql-[0-9]*-repmgr\)$/\1/p')
  "$install" "${repmgr:-repmgr}"
  [[ -n $(find_bindir) ]] || fail "the packages are installed, but no PostgreSQL below /usr/lib/postgresql has repmgr"
}
