# shellcheck shell=bash disable=SC2154
# For players of doc/loadbalancer.md: gives HAProxy the configuration that the nodes print now.

# "Change the list of servers": the generated file on a managed cluster, and otherwise the sections.
fetch_configuration() {
  if is_managed; then
    change_servers
    return
  fi
  follow < <(commands_of doc/loadbalancer.md 'A minimal configuration')
  # shellcheck disable=SC2016  # for perl
  SECTIONS=$said edit_haproxy 's/^# primgr.s sections .*?(?=^defaults$)/$ENV{SECTIONS}\n/ms'
  apply_change
}
