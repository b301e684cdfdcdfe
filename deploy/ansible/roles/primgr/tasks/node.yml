- name: Install or upgrade {{ primgr_node }}
  # In check mode, a new file has not been copied.
  when: inventory_hostname == primgr_node and not (ansible_check_mode and primgr_copy is changed)
  block:
    - name: Install the package
      ansible.builtin.include_tasks: package.yml

    - name: Find out where the node would get its timing, unless the operator chooses it
      ansible.builtin.command:
        argv: "{{ [primgr_program, '--setup', '--dry-run', '--json'] + primgr_setup_arguments }}"
      register: primgr_plan
      changed_when: false
      check_mode: false
      when: primgr_setup_arguments | select('search', 'primgr[.]conf$|^--config|^-c$|^--timing') | list | length == 0

    - name: Note the source of the timing
      ansible.builtin.set_fact:
        primgr_timing_source: "{{ 'option' if primgr_plan is skipped else (primgr_plan.stdout | from_json).timing.source }}"

    - name: Refuse a timing that may differ from that of the cluster
      ansible.builtin.assert:
        that: primgr_timing_source != 'unknown'
        fail_msg: >-
          {{ primgr_node }} cannot learn the timing of its cluster, because the other nodes differ or do not answer on port 5999.
          Remove the cause, or add --timing or --keep primgr.conf to primgr_setup_arguments.
        quiet: true

    - name: Set the node up
      ansible.builtin.include_tasks: setup.yml
      vars:
        primgr_timing_arguments: "{{ ['--timing', primgr_timing] if primgr_timing_source == 'new' else [] }}"

    # The next node must not be restarted before this one votes again. A new node has no vote to lose.
    # The other nodes alone can be a quorum, so the task after this one does not show that.
    - name: Wait for the nodes that do not vote yet because they have booted or lost their state_file
      ansible.builtin.command: primgr --status --json
      register: primgr_cluster
      until: primgr_cluster.stdout is not search('"unknownLeaseSeconds":\s*[0-9]')
      retries: 70
      delay: 1
      changed_when: false
      failed_when: false
      when: primgr_state.rc in [0, 1] and not ansible_check_mode

    - name: Wait for a primary with a quorum
      ansible.builtin.command: primgr --once real-primary
      register: primgr_primary
      until: primgr_primary.rc == 0
      retries: 30
      delay: 1
      changed_when: false
      when: primgr_copy is changed and primgr_state.rc in [0, 1]
