# shellcheck shell=bash disable=SC2153
# Part of lab/lab: puts primgr on the hosts, at either level, by the commands that the manual prints.

# printed_commands PAGE HEADING: for the fast timing, without the command that sets the tolerant one.
printed_commands() {
  local omission=''
  [[ $OPT_TIMING == tolerant ]] || omission=/vote_lease/d
  "$HERE/commands" "$HERE/../$1" "$2" | sed "$omission"
}

# follow_commands [eventually]: runs and prints the lines of printed_commands on its standard input; with `eventually`, each until it
# succeeds. The nodes may have other names here.
follow_commands() {
  local prompt command user sign host addresses=''
  for host in "${NODES[@]}"; do addresses+=${addresses:+,}${ADDRESS[$host]}; done
  while read -r prompt command; do
    command=${command//n1:/$(host_name "${NODES[0]}"):}
    command=${command//10.0.0.1,10.0.0.2,10.0.0.3/$addresses}
    user=${prompt%@*} sign=${prompt: -1}
    case $prompt in
      root@lb#) prompt=lb ;;
      root@n1#) prompt=${NODES[0]} ;;
      *) prompt=${NODES[*]} ;;
    esac
    for host in $prompt; do
      say "$user@$host$sign $command"
      "$@" on_host "$host" "$user" "$command" >>"$DIR/lab.log" 2>&1 ||
        fail "$host: this failed: $command"$'\n'"$(tail -n 50 "$DIR/lab.log")"
    done
  done
}

# haproxy_lines PAGE: the first block of code on that page that shows haproxy.cfg.
haproxy_lines() {
  awk '$0 == "    # /etc/haproxy/haproxy.cfg" { inside = 1 } inside && !sub(/^    /, "") { exit } inside' "$HERE/../$1"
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

# Copies the manual's lines of haproxy.cfg, with the checks of this lab's timing.
with_own_timing() {
  if [[ $OPT_TIMING == tolerant ]]; then cat; return; fi
  sed -e '/ default-server /s/ inter .* rise / inter 150ms fastinter 100ms fall 3 rise /' -e 's/&delay=20s/\&delay=10s/' \
    -e '/ server timer /s/ inter [^ ]*/ inter 300ms/'
}

managed_node_commands() {
  printed_commands doc/setup.md 'Install the managed node'
  printed_commands doc/loadbalancer.md 'The generated file'
  printed_commands doc/setup.md 'Check the cluster'
}

### Installing primgr on hosts that were brought up with --bare

## install [quickly]    makes them managed nodes, by the commands of doc/setup.md, which it prints. quickly:
##                      without --check-cluster, and without --outage, so that repmgr keeps the times of --repmgr-set
verb_install() {
  local host omissions=''
  need_hosts install
  for host in "${NODES[@]}"; do must_on "$host" root 'cp /run/lab/primgr .'; done
  [[ ${1:-} != quickly ]] || omissions='/--check-cluster$/d; s/ --outage .*//'
  # --check-cluster is content when HAProxy has checked the nodes.
  follow_commands eventually < <(managed_node_commands | sed "$omissions")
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

# Edits haproxy.cfg as README.md says: removes old_write, and inserts primgr's sections before the first defaults, unless they are there.
replace_write_section() {
  local file
  file=/proc/$(first_pid lb)/root/etc/haproxy/haproxy.cfg
  ! grep -q '^listen postgres_write' "$file" || return 0
  {
    sed '/^defaults/,$d' "$file"
    { haproxy_lines README.md && haproxy_lines doc/loadbalancer.md; } | with_own_servers | with_own_timing
    sed -n '/^defaults/,$p' "$file" | awk '/^[a-z]/ { is_old = ($0 == "listen old_write") } !is_old'
  } >"$DIR/edited.cfg"
  cat "$DIR/edited.cfg" >"$file"
}

# add_follow_fallback HOST: edits repmgr.conf as README.md says, unless that is done. The host's own command takes the place of the
# example's.
add_follow_fallback() {
  local file line
  file=/proc/$(first_pid "$1")/root$(conf_on_hosts)
  # A test may have moved the file, to see what primgr says without it.
  [[ -e $file ]] && ! grep -q -e --prepare-follow "$file" || return 0
  line=$(sed -n 's/^    \(follow_command=.*; \)repmgr standby follow .* ||/\1\\1 ||/p' "$HERE/../README.md")
  [[ $line ]] || fail 'README.md has no line for follow_command'
  must_on "$1" root "sed -i \"s#^follow_command *= *'\(.*\)'#$line#\" $(conf_on_hosts)"
}

## install-health-check after run-own-services: only the health check, by the commands of README.md, which it prints. HAProxy
##                      also gets the manual's section for reads. If the daemons report no primary, those commands do not restart
##                      HAProxy. That is reported, but is no failure of this verb: repeat it when the cause is removed
verb_install_health_check() {
  local host
  need_hosts install-health-check
  cp "$HERE/../deploy/primgr.service" "$DIR"
  for host in "${NODES[@]}"; do must_on "$host" root 'cp /run/lab/primgr /run/lab/primgr.service .'; done
  replace_write_section
  for host in "${NODES[@]}"; do add_follow_fallback "$host"; done
  if (follow_commands < <(printed_commands README.md 'The health check')); then return; fi
  [[ $(tail -n 1 "$DIR/lab.log") == *'curl: (22) '*503* ]] || exit 1
  say 'lab: primgr is installed, but reports no primary, so HAProxy has not been restarted' >&2
}
