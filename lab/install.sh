# shellcheck shell=bash disable=SC2153
# Part of lab/lab: puts primgr on the hosts, at either level, by the commands that the manual prints.

# printed_commands PAGE HEADING
printed_commands() { "$HERE/commands" "$HERE/../$1" "$2"; }

# follow_commands [eventually]: runs and prints the lines of printed_commands on its standard input; with `eventually`, each until it
# succeeds. The nodes may have other names here.
follow_commands() {
  local prompt command user sign host
  while read -r prompt command; do
    user=${prompt%@*} sign=${prompt: -1}
    case $prompt in
      root@lb#) prompt=lb ;;
      root@n1#) prompt=${NODES[0]} ;;
      *) prompt=${NODES[*]} ;;
    esac
    for host in $prompt; do run_printed "$host" "$user" "$sign" "$command" "$@"; done
  done
}

# run_printed HOST USER SIGN COMMAND [eventually]
run_printed() {
  local command=${4//--haproxy n1/--haproxy $(host_name "${NODES[0]}")}
  say "$2@$1$3 $command"
  "${@:5}" on_host "$1" "$2" "$command" >>"$DIR/lab.log" 2>&1 || fail "$1: this failed: $command"$'\n'"$(tail -n 50 "$DIR/lab.log")"
}

# has_timing HOST: a test has given it one, or its daemon has stored a membership. The installation then keeps that timing.
has_timing() {
  on_host "$1" root "test -e /var/lib/primgr/voters || grep -qsE '^\s*(vote_lease|check_delay|switchover_delay|state_directory)\b' /etc/primgr.conf"
}

# Copies lines of haproxy.cfg, with a server line for each database node in place of those of the example.
with_own_servers() {
  local line name
  while IFS= read -r line; do
    case $line in
      *' server n1 '*)
        for name in "${NODES[@]}"; do
          [[ ${KIND[$name]} == witness ]] || say "${line/n1 10.0.0.1:5432/$name ${ADDRESS[$name]}:${PG_PORT[$name]}}"
        done ;;
      *' server n'[23]' '*) ;;
      *) say "$line" ;;
    esac
  done
}

# set_up HOST COMMAND: the manual's command for a managed node. Without --timing, it gives a new cluster the fast timing.
set_up() {
  local command=$2
  must_on "$1" root 'cp /run/lab/primgr .'
  if [[ $OPT_TIMING == fast ]] || has_timing "$1"; then command=${command/ --timing tolerant/}; fi
  run_printed "$1" root '#' "$command" eventually
}

### Installing primgr on hosts that were brought up with --bare

## install [quickly]    makes them managed nodes, by the commands of doc/setup.md, which it prints. quickly:
##                      without --check-cluster, and without --outage, so that repmgr keeps the times of --repmgr-set
verb_install() {
  local host command
  need_hosts install
  command=$(printed_commands doc/setup.md 'Install the managed node')
  [[ ${1:-} != quickly ]] || command=${command% --outage *}
  for host in "${NODES[@]}"; do set_up "$host" "${command#*# }"; done
  follow_commands eventually < <(printed_commands doc/loadbalancer.md 'The generated file')
  # --check-cluster is content when HAProxy has checked the nodes.
  [[ ${1:-} == quickly ]] || follow_commands eventually < <(printed_commands doc/setup.md 'Check the cluster')
}

enable_own_repmgrd() {
  local service=repmgrd
  if [[ $OPT_HOSTS == redhat ]]; then
    service=repmgr-$(version)
    must_on "$1" root "ln -s /lib/systemd/system/$service.service /etc/systemd/system/repmgrd.service && systemctl enable $(unit)"
  else
    must_on "$1" root "printf '%s\n' REPMGRD_ENABLED=yes REPMGRD_CONF=$(conf_on_hosts) REPMGRD_OPTS=--daemonize=false >/etc/default/repmgrd"
  fi
  must_on "$1" root "systemctl enable $service && systemctl restart $service"
  eventually runs_repmgrd "$1" || fail "repmgrd of $1 does not start"
}

## run-own-services [conf.d]
##                      what an operator has before primgr: repmgrd, started at each boot, and an HAProxy with web servers and
##                      the section old_write on port 5000. conf.d: it also reads that directory, as with Red Hat's unit
verb_run_own_services() {
  local host
  need_hosts run-own-services
  [[ ${1:-conf.d} == conf.d ]] || wrong 'run-own-services [conf.d]'
  for host in "${NODES[@]}"; do enable_own_repmgrd "$host"; done
  with_own_servers <"$TEMPLATES/quickstart/haproxy.cfg" >"$DIR/own-haproxy.cfg"
  if (($#)); then
    cp "$TEMPLATES/quickstart/haproxy-wiki.cfg" "$DIR"
    must_on lb root 'install -D -m 644 /run/lab/haproxy-wiki.cfg /etc/haproxy/conf.d/wiki.cfg &&
      sed -i "s|^EXTRAOPTS=\"|&-f /etc/haproxy/conf.d |" /etc/default/haproxy'
  fi
  must_on lb root 'cp /run/lab/own-haproxy.cfg /etc/haproxy/haproxy.cfg && systemctl restart haproxy'
}

# readme_command TEXT: the command of README's installation that has this text, without its prompt.
readme_command() {
  local line
  line=$(printed_commands README.md 'The health check' | grep -F -e "$1") || fail "README.md has no command with: $1"
  say "${line#*# }"
}

# install_service HOST: --install refuses a host whose repmgr.conf a test has moved, to see what the daemon says without it.
install_service() {
  local command
  must_on "$1" root 'cp /run/lab/primgr .'
  if ! on_host "$1" root "test -e $(conf_on_hosts) || grep -qs '^repmgr_conf' /etc/primgr.conf"; then
    install_by_hand "$1"
    return
  fi
  command=$(readme_command --install)
  [[ $OPT_TIMING == tolerant ]] || has_timing "$1" || command+=' --timing fast'
  run_printed "$1" root '#' "$command"
  # --install leaves a script in follow_command to the operator.
  on_host "$1" root "grep -qs '^follow_command.* standby follow' $(conf_on_hosts)" || wrap_follow_command "$1"
}

# configure_haproxy: README's command. If it stops at old_write, that section is removed, and the command that keeps its address is run.
# Errors: status 1 if the daemons report no primary. The file is then as it was.
configure_haproxy() {
  local command said file=/etc/haproxy/haproxy.cfg
  command=$(readme_command --haproxy)
  command=${command/n1/$(host_name "${NODES[0]}")}
  must_on lb root "cp $file /run/lab/before.cfg"
  if on_host lb root "grep -qx 'listen old_write' $file"; then
    said=$(on_host lb root "$command --dry-run" 2>&1) || true
    said=$(sed -n '/listen old_write/ { n; s/^ *root@[^ ]* //p }' <<<"$said")
    command=${said:-$command}
    must_on lb root "awk '/^[a-z]/ { is_old = /^listen old_write\$/ } !is_old' /run/lab/before.cfg >$file"
  fi
  (run_printed lb root '#' "$command") && return
  must_on lb root "cp /run/lab/before.cfg $file"
  [[ $(tail -n 1 "$DIR/lab.log") == *'primgr --status'* ]] || exit 1
  return 1
}

## install-health-check after run-own-services: only the health check, by the commands of README.md, which it prints, up to the
##                      restart of HAProxy. If the daemons report no primary, HAProxy stays as it is. That is reported, but is no
##                      failure of this verb: repeat it when the cause is removed. A host whose repmgr.conf was moved gets
##                      `install-by-hand`
verb_install_health_check() {
  local host
  need_hosts install-health-check
  for host in "${NODES[@]}"; do install_service "$host"; done
  configure_haproxy || say 'lab: primgr is installed, but reports no primary, so HAProxy has not been restarted' >&2
}
