# The status is 0 if the node has a timing: it sets one of the keys, may have been a member of a cluster, or has a daemon that
# knows the primary. The daemon of a package that was never set up does not.
- name: Read the timing of the node
  ansible.builtin.shell: &read_timing >-
    grep -sE '^\s*(vote_lease|check_delay|switchover_delay)\b' /etc/primgr.conf ||
    test -e /var/lib/primgr/voters || grep -qsE '^\s*state_directory\b' /etc/primgr.conf ||
    { systemctl --quiet is-active primgr && primgr --once primary >/dev/null; }
  register: primgr_own_timing
  changed_when: false
  failed_when: false
  check_mode: false

- name: Give a new node the timing of its cluster
  when: primgr_own_timing.rc != 0
  block:
    # With --limit, the play has only some of the nodes. An unreachable node fails the play, because it may have a timing.
    - name: Read the timing of the other nodes
      ansible.builtin.shell: *read_timing
      delegate_to: "{{ item }}"
      loop: "{{ primgr_nodes | reject('eq', inventory_hostname) | list }}"
      register: primgr_timings
      changed_when: false
      failed_when: false
      check_mode: false

    - name: Add the timing to primgr.conf
      ansible.builtin.shell: >-
        umask 022 && printf '%s\n' '' {{ primgr_lines | map('quote') | join(' ') }} >>/etc/primgr.conf &&
        if systemctl --quiet is-active primgr; then systemctl restart primgr; fi
      vars:
        primgr_presets:
          fast: []
          tolerant: [vote_lease = 14s, check_delay = 7s, switchover_delay = 1s]
        primgr_members: "{{ primgr_timings.results | selectattr('rc', 'eq', 0) | list }}"
        primgr_lines: "{{ primgr_members[0].stdout_lines if primgr_members else primgr_presets[primgr_timing] }}"
      when: primgr_lines | length > 0
