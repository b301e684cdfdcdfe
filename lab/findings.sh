# shellcheck shell=bash
# Part of lab/lab: makes the changes that --check-cluster prints on a host with only the health check.

# apply_changes HOST: the commands, the SQL and the lines for files in the findings on its standard input.
apply_changes() {
  local line file='' prompt="^ *([a-z]+)@$1[#$] (.*)"
  while IFS= read -r line; do
    if [[ $line =~ $prompt ]]; then
      must_on "$1" "${BASH_REMATCH[1]}" "${BASH_REMATCH[2]}"
    elif [[ $line =~ ^\ {4}(/.*):$ ]]; then
      file=${BASH_REMATCH[1]}
    elif [[ $line == '    SQL:' ]]; then
      file=''
    elif [[ $line == '      '* && -z $file ]]; then
      must_on "$1" postgres "$(server_variables) psql -Xqc $(printf %q "${line:6}")"
    elif [[ $line == '      '* ]]; then
      must_on "$1" root "mkdir -p ${file%/*} && echo $(printf %q "${line:6}") >>$file"
    fi
  done
}

# The exit status is 2 if there is a problem among the findings.
save_findings() { on_host "$1" root 'primgr --check-cluster' >"$DIR/$1/findings" || (($? == 2)); }

### Following --check-cluster without --setup

## apply-changes NODE   makes the changes in the output of --check-cluster on its standard input
verb_apply_changes() {
  need_node "${1:-}"
  need_hosts apply-changes
  apply_changes "$1"
}

## follow-check-cluster runs --check-cluster on every node, and makes the changes that it prints
verb_follow_check_cluster() {
  local name
  need_hosts follow-check-cluster
  PRIMARY='' in_parallel save_findings "${NODES[@]}" || fail '--check-cluster has failed'
  for name in "${NODES[@]}"; do apply_changes "$name" <"$DIR/$name/findings"; done
}
