# shellcheck shell=bash
# bash completion for primgr(8)

_primgr() {
  local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]} words
  # The address after the node of a repair.
  if ((COMP_CWORD > 3)) && [[ $word != -* && ${COMP_WORDS[COMP_CWORD - 2]} =~ ^(follow|rejoin|clone|register)$ && $before != -* ]]; then
    mapfile -t COMPREPLY < <(compgen -A hostname -- "$word")
    return
  fi
  case $before in
    -c | --config | -K | --keep)
      compopt -o filenames
      mapfile -t COMPREPLY < <(compgen -f -- "$word")
      return
      ;;
    -b | --bind | -l | --listen | -o | --outage | -u | --url | -v | --validate-failover | -P | --prepare-follow) return ;;
    -a | --haproxy) words=$(compgen -A hostname) ;;
    -G | --dedicated) words='haproxy haproxy-postgres' ;;
    -M | --max-loss) words='0 16MB 30s any' ;;
    -L | --log-level) words='error warning info debug' ;;
    -F | --log-format) words='text json' ;;
    -s | --status) words='--watch --json --nagios --url --config' ;;
    -H | --history) words='--json --url --config' ;;
    -k | --check-cluster) words='--json --nagios --url --config' ;;
    -1 | --once) words='state primary real-primary --json --config --log-level' ;;
    -n | --look) words='--config --listen' ;;
    -x | --lost | -X | --found | -T | --forget-timeline | -d | --drain | -D | --undrain) words='--config' ;;
    -t | --timing) words='tolerant fast' ;;
    -I | --install) words='--json --timing --max-loss --keep --dry-run --remove --config --help' ;;
    -S | --setup) words='--json --timing --keep --auto-rejoin --outage --max-loss --dry-run --remove --config --help' ;;
    -r | --repair)
      words='start stop restart promote follow rejoin clone switchover register unregister unpause-repmgrd restart-repmgrd
        enable-failover remove-invalid-setting set-node-name set-consensus reset-conninfo grant-role resume-replay raise-limits
        clear-recovery-target clear-apply-delay cancel-queries unlock-nodes allow-writes commit-without-standby
        wait-for-any-standby drop-slots archive-wal --yes --dry-run --json --unattended --config --help'
      ;;
    *) words='--install --setup --haproxy --bind --dedicated --timing --keep --auto-rejoin --nagios --outage --max-loss --validate-failover --prepare-follow --rehearse --dry-run --remove --config --listen --log-level --log-format --once --status --watch --history --check-cluster --url --json --look --lost --found --forget-timeline --drain --undrain --check-config --example-config --repair --yes --unattended --version --help' ;;
  esac
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}
complete -F _primgr primgr
