- name: Prepare the hosts
  when: inventory_hostname in primgr_nodes + primgr_load_balancers
  block:
    - name: Require one source
      ansible.builtin.assert:
        that: (primgr_package | length > 0) != (primgr_binary | length > 0)
        fail_msg: Set either primgr_package or primgr_binary.
        quiet: true

    - name: Refuse a variable that would be ignored
      ansible.builtin.assert:
        that: primgr_haproxy_file | default('/etc/haproxy/haproxy.cfg') == '/etc/haproxy/haproxy.cfg'
        fail_msg: Set primgr_haproxy_service to the service that reads this file, and remove primgr_haproxy_file.
        quiet: true

    - name: Copy the package or the program
      ansible.builtin.copy:
        src: "{{ primgr_package or primgr_binary }}"
        dest: "{{ primgr_staging_directory }}/"
        mode: "0755"
      register: primgr_copy

    # The status is 0 only on the primary. Where primgr is not installed yet, the order does not matter.
    - name: Ask for the state of the node
      ansible.builtin.shell: primgr --once
      register: primgr_state
      changed_when: false
      failed_when: false
      check_mode: false

    - name: Decide the position of the node
      ansible.builtin.set_fact:
        primgr_staged: "{{ primgr_staging_directory }}/{{ (primgr_package or primgr_binary) | basename }}"
        primgr_program: "{{ primgr_staging_directory ~ '/' ~ primgr_binary | basename if primgr_binary else 'primgr' }}"
        primgr_position: "{{ 1 if primgr_state.rc == 0 else 0 }}"

- name: Install or upgrade one node at a time, the primary last
  ansible.builtin.include_tasks: node.yml
  # With --limit, the play has only some of the nodes.
  loop: >-
    {{ primgr_nodes | select('in', ansible_play_hosts) | map('extract', hostvars) | sort(attribute='primgr_position')
       | map(attribute='inventory_hostname') | list }}
  loop_control:
    loop_var: primgr_node

# A step can wait for another node, such as the restart of a standby's repmgrd after the primary's
# conninfo was changed by hand.
- name: Finish the set-up
  ansible.builtin.include_tasks: setup.yml
  when: inventory_hostname in primgr_nodes and not ansible_check_mode

- name: Configure HAProxy
  ansible.builtin.include_tasks: haproxy.yml
  when: inventory_hostname in primgr_load_balancers

- name: Check the cluster from each node
  ansible.builtin.command: primgr --check-cluster
  register: primgr_checked
  until: primgr_checked.rc == 0
  retries: 2
  delay: 1
  changed_when: false
  when: inventory_hostname in primgr_nodes and primgr_check | bool and not ansible_check_mode
