- name: Install or upgrade {{ primgr_node }}
  # In check mode, a new file has not been copied.
  when: inventory_hostname == primgr_node and not (ansible_check_mode and primgr_copy is changed)
  block:
    - name: Install the Debian package
      ansible.builtin.apt:
        deb: "{{ primgr_staged }}"
      when: primgr_package.endswith('.deb')

    - name: Install the RPM package
      ansible.builtin.dnf:
        name: "{{ primgr_staged }}"
        disable_gpg_check: true
      when: primgr_package.endswith('.rpm')

    - name: Set the node up
      ansible.builtin.include_tasks: setup.yml

    # The next node must not be restarted before this one votes again. A new node has no vote to lose.
    - name: Wait for a primary with a quorum
      ansible.builtin.command: primgr --once real-primary
      register: primgr_primary
      until: primgr_primary.rc == 0
      retries: 30
      delay: 1
      changed_when: false
      when: primgr_copy is changed and primgr_state.rc in [0, 1]
