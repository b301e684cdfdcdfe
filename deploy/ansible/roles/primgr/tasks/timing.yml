# The status is 0 if this node has a timing: it runs primgr, has been a member of a cluster, or sets one of the keys.
- name: Read the timing of each node
  ansible.builtin.shell: >-
    grep -sE '^\s*(vote_lease|check_delay|switchover_delay)\b' /etc/primgr.conf ||
    test -e /var/lib/primgr/voters || systemctl --quiet is-active primgr
  # With --limit, the play has only some of the nodes.
  delegate_to: "{{ item }}"
  loop: "{{ primgr_nodes }}"
  run_once: true
  ignore_unreachable: true
  register: primgr_timings
  changed_when: false
  failed_when: false
  check_mode: false

- name: Give a new node the timing of its cluster
  vars:
    primgr_reached: "{{ primgr_timings.results | selectattr('rc', 'defined') | list }}"
    primgr_members: "{{ primgr_reached | selectattr('rc', 'eq', 0) | list }}"
    primgr_presets:
      fast: []
      tolerant: [vote_lease = 14s, check_delay = 7s, switchover_delay = 1s]
    primgr_lines: "{{ primgr_members[0].stdout_lines if primgr_members else primgr_presets[primgr_timing] }}"
  when: inventory_hostname not in primgr_members | map(attribute='item')
  block:
    - name: Require a known timing
      ansible.builtin.assert:
        that: primgr_members | length > 0 or primgr_reached | length == primgr_nodes | length
        fail_msg: A node is unreachable, so the timing of the cluster is unknown.
        quiet: true

    - name: Add the timing to primgr.conf
      ansible.builtin.shell: umask 022 && printf '%s\n' '' {{ primgr_lines | map('quote') | join(' ') }} >>/etc/primgr.conf
      when: primgr_lines | length > 0
