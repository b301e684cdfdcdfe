# shellcheck shell=bash disable=SC2154
# For players of doc/loadbalancer.md: gives HAProxy the configuration for the cluster as it is now.

delete_sections() { edit_haproxy 's/^(listen|backend) postgres_\w+\n( .*\n)+//mg'; }

# renew_configuration [OPTIONS]: 'Renew the sections', or on a managed cluster the generated file.
# shellcheck disable=SC2120  # players pass it
renew_configuration() {
  if is_managed; then
    follow_for_haproxy 'The generated file' lb "${1:-}"
  else
    delete_sections
    follow_for_haproxy 'Install the configuration' lb "${1:-}"
  fi
}
