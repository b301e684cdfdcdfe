# shellcheck shell=bash disable=SC2153
# Part of lab/lab: installs the health check as "The health check by hand" in doc/setup.md says.

# set_timing_by_hand HOST
set_timing_by_hand() {
  [[ $OPT_TIMING == tolerant ]] && ! has_timing "$1" || return 0
  must_on "$1" root "umask 022 && printf '\nvote_lease = 14s\ncheck_delay = 7s\nswitchover_delay = 1s\n' >>/etc/primgr.conf"
}

# wrap_follow_command HOST: unless that is done, or a test has moved repmgr.conf.
wrap_follow_command() {
  local file program=/usr/local/bin/primgr
  file=/proc/$(first_pid "$1")/root$(conf_on_hosts)
  [[ -e $file ]] && ! grep -q -e --prepare-follow "$file" || return 0
  must_on "$1" root "sed -i \"s#^follow_command *= *'\(.*\)'#follow_command='$program --prepare-follow %n; \1 || $program --repair follow --unattended'#\" \
    $(conf_on_hosts)"
  must_on "$1" postgres 'pkill -HUP -x repmgrd'
}

# add_veto HOST: the manual's line, unless there is such a command, or a test has moved repmgr.conf.
add_veto() {
  local file
  file=/proc/$(first_pid "$1")/root$(conf_on_hosts)
  [[ -e $file ]] && ! grep -q '^failover_validation_command' "$file" || return 0
  sed -n 's/^    \(failover_validation_command=\)/\1/p' "$HERE/../doc/setup.md" >>"$file"
  on_host "$1" postgres 'pkill -HUP -x repmgrd' || true
}

# install_by_hand HOST: the health check.
install_by_hand() {
  cp "$DEPLOY/primgr.service" "$DIR"
  set_timing_by_hand "$1"
  must_on "$1" root "install -m 755 /run/lab/primgr /usr/local/bin/ &&
    sed 's/^User=primgr$/User=postgres/' /run/lab/primgr.service >/etc/systemd/system/primgr.service &&
    systemctl daemon-reload && systemctl enable --now primgr"
  wrap_follow_command "$1"
  add_veto "$1"
}

## install-by-hand [NODE]…
##                      the health check on these nodes, or on all, without --install. HAProxy stays as it is
verb_install_by_hand() {
  local host
  need_hosts install-by-hand
  (($#)) || set -- "${NODES[@]}"
  for host; do
    need_node "$host"
    install_by_hand "$host"
  done
}
