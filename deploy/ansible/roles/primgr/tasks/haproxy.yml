# The command fails where SELinux is absent or disabled.
- name: Read HAProxy's SELinux boolean
  ansible.builtin.shell: getsebool haproxy_connect_any
  register: primgr_selinux
  changed_when: false
  failed_when: false
  check_mode: false

- name: Let HAProxy connect to PostgreSQL and primgr
  ansible.builtin.command: setsebool -P haproxy_connect_any on
  when: primgr_selinux.rc == 0 and primgr_selinux.stdout.endswith('off')

# In check mode, the nodes may not run primgr yet.
- name: Install the generated file
  when: not ansible_check_mode
  block:
    - name: Install the package
      ansible.builtin.include_tasks: package.yml

    - name: Configure HAProxy, and restart it unless only its servers change
      ansible.builtin.command:
        argv: >-
          {{ [primgr_program, '--haproxy', primgr_url, '--dedicated', primgr_haproxy_service]
             + (['--bind', primgr_haproxy_bind] if primgr_haproxy_bind else []) }}
      register: primgr_haproxy
      changed_when: "'Nothing was changed' not in primgr_haproxy.stdout"

    - name: Start HAProxy at boot
      ansible.builtin.systemd:
        name: "{{ primgr_haproxy_service }}"
        enabled: true
