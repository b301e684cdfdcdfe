# What to install, as a path on the control node: a .deb or .rpm file, or else the static program.
primgr_package: ""
primgr_binary: ""
# Where that file is copied to on each host.
primgr_staging_directory: /var/cache/primgr

# The inventory's hosts.
primgr_nodes: "{{ groups['postgresql'] }}"
primgr_load_balancers: "{{ groups['haproxy'] | default([]) }}"

# The timing of a new cluster: fast or tolerant. A running cluster keeps its timing, and passes it on to a new node.
primgr_timing: tolerant

# Further arguments of primgr --setup, such as ["--outage", "15s", "--keep", "pg_hba.conf"].
primgr_setup_arguments: []

# The node that a load balancer asks, and the service whose configuration file is replaced.
primgr_url: "http://{{ hostvars[primgr_nodes[0]].ansible_host | default(primgr_nodes[0]) }}:5999"
primgr_haproxy_service: haproxy
# The IP address at which HAProxy accepts clients, or "*" for all. Empty: its present one, or that which reaches the nodes.
primgr_haproxy_bind: ""

# Whether to run primgr --check-cluster on each node in the end. It takes 12 s.
primgr_check: true
