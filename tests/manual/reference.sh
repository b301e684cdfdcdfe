#!/bin/bash
# reference.sh health-check|managed: the commands of the manual that read the cluster or change a setting, and the sample requests.
# play: health-check
# play: managed
# shellcheck source=tests/manual/player.sh
. "$(dirname "$0")/player.sh"

# sample_requests PAGE: each works. If its sample answer ends in an HTTP status, so does the real one.
sample_requests() {
  local request sample
  while IFS= read -r request && IFS= read -r sample; do
    step "  $request"
    must lb root "set -o pipefail; ${request#    \$ }"
    [[ ! $sample =~ \ [0-9]{3}$ || $said == *"${sample: -4}" ]] || fail "the answer is like $sample: $said"
  done < <(grep -A 1 --no-group-separator '^    \$ curl' "$1" | replaced)
}

change_configuration() {
  put "$primary" /etc/primgr.conf < <(on "$primary" root 'cat /etc/primgr.conf 2>/dev/null; echo "log_level = debug"')
  recipe doc/configuration.md 'Applying changes'
  play
  await 'the reload is logged' says "$primary" 'journalctl -u primgr' log_level
}

exempt_from_log() {
  local role=primgr
  is_managed || role=postgres
  recipe doc/monitoring.md "PostgreSQL's log"
  take 'ALTER ROLE primgr'
  follow <<<"${taken/ROLE primgr/ROLE $role}"
  [[ $(on "$primary" "$role" "psql -XAt -d repmgr -c \"SELECT source FROM pg_settings WHERE name = 'log_statement'\"" 2>/dev/null) == 'database user' ]] ||
    fail "the role $role is exempt"
}

# The packages are installed only on these two hosts, and lb is the monitoring server.
install_nrpe() {
  mkdir -p "$LAB_DIR/packages"
  (cd "$LAB_DIR/packages" && apt-get -qq -o APT::Sandbox::User=root download nagios-nrpe-server nagios-nrpe-plugin)
  must lb root 'dpkg -i /run/lab/packages/nagios-nrpe-plugin_*.deb'
  must "$primary" root 'dpkg -i /run/lab/packages/nagios-nrpe-server_*.deb'
  put "$primary" /etc/nagios/nrpe_local.cfg <<<'allowed_hosts=lb'
  instead[monitor]=lb
}

# The lab has the trust rules of repmgr's quickstart, of which it rightly warns.
check_for_nagios() {
  install_nrpe
  recipe doc/monitoring.md 'Nagios, Icinga and other systems'
  play 'systemctl restart'
  await 'NRPE answers' on lb root "/usr/lib/nagios/plugins/check_nrpe -H $primary"
  take check_primgr
  await 'the check to page on is OK' on lb root "${taken#*# }"
  follow <<<"$taken"
  [[ $said == "PRIMGR OK - $primary accepts writes"*' | primaries=1;'* ]] || fail "the plugin prints the verdict: $said"
  take audit_primgr
  follow <<<"$taken; test \$? -le 1"
  [[ $said == 'PRIMGR '*' - no problems, '*' | problems=0;'* ]] || fail "the plugin prints its line: $said"
}

keep_files() {
  local rule='local repmgr primgr peer' hba='/etc/postgresql/*/main/pg_hba.conf' before
  # The package's last rule for the socket would admit the role too.
  must n2 root "sed -i '/^$rule/d; /^local *all *all/d' $hba && systemctl reload $unit"
  before=$(on n2 root "cksum $hba $conf")
  recipe doc/automation.md 'Keep files under your own control'
  play
  [[ $said == *"pg_hba.conf:"$'\n'"      $rule"* ]] || fail "--setup prints the rule: $said"
  [[ $(on n2 root "cksum $hba $conf") == "$before" ]] || fail 'the files are unchanged'
  must n2 root "sed -i '1i $rule' $hba && systemctl reload $unit"
}

choose_downtime() {
  local node
  for node in "${nodes[@]}"; do must "$node" root "sed -i '/^reconnect_/d' $conf"; done
  recipe doc/failover.md 'Choose the downtime'
  play
  await_healthy
  await 'the estimate fits --outage' \
    on "$primary" root "primgr --status | grep -E 'for (about )?1[0-5] s if the host is lost'"
}

cluster_with_past "$1"
for page in doc/{http,status-fields,monitoring}.md; do sample_requests "$page"; done
change_configuration
exempt_from_log
check_for_nagios
if is_managed; then
  keep_files
  choose_downtime
fi
