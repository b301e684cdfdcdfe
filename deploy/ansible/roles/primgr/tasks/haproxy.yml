- name: Wait for a primary, without which the new configuration would stop all writes
  ansible.builtin.uri:
    url: "{{ primgr_url }}/realPrimary"
    use_proxy: false
  register: primgr_real_primary
  until: primgr_real_primary.status == 200
  retries: 40
  delay: 1
  when: not ansible_check_mode

# In check mode, primgr may not run yet.
- name: Get haproxy.cfg from a node
  ansible.builtin.uri:
    url: "{{ primgr_url }}/haproxy.cfg{{ '?bind=' ~ primgr_haproxy_bind | urlencode if primgr_haproxy_bind else '' }}"
    return_content: true
    use_proxy: false
  register: primgr_haproxy
  until: primgr_haproxy.status in [200, 400] or ansible_check_mode
  retries: 20
  delay: 1
  failed_when: primgr_haproxy.status != 200 and not ansible_check_mode
  check_mode: false

- name: List the addresses of this host
  ansible.builtin.command: hostname -I
  register: primgr_addresses
  changed_when: false
  check_mode: false

# HAProxy would start with a foreign address, as after a request through NAT, and get no clients.
- name: Make sure that a guessed address for clients is one of them
  ansible.builtin.assert:
    that: primgr_guessed | difference(primgr_addresses.stdout.split()) | length == 0
    fail_msg: "{{ primgr_guessed | unique | join(', ') }} is not an address of this host. Set primgr_haproxy_bind."
    quiet: true
  vars:
    primgr_guessed: "{{ primgr_haproxy.content | default('') | regex_findall('bind \\[?([0-9a-f.:]+)\\]?:[0-9]+ transparent . guessed') }}"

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

# Red Hat's unit also reads conf.d. HAProxy's own validation does not notice two sections on one port.
- name: Find the files that bind port 5000 or 5001
  ansible.builtin.find:
    paths: "{{ primgr_haproxy_file | dirname }}"
    recurse: true
    depth: 2
    patterns: "*.cfg"
    contains: '\s*bind\s[^#]*:500[01]\b'
  register: primgr_listeners

- name: Make sure that none of them is in conf.d
  ansible.builtin.assert:
    that: primgr_rivals | length == 0
    fail_msg: >-
      primgr needs the ports 5000 and 5001, but they are bound in {{ primgr_rivals | join(', ') }}. Remove that section, or it
      can still send clients to an old primary.
    quiet: true
  vars:
    primgr_rivals: "{{ primgr_listeners.files | map(attribute='path') | select('search', '/conf[.]d/') | list }}"

# After a reload, a process that runs another file would keep its sessions without health checks.
- name: Find out whether the present haproxy.cfg closes the write sessions at a reload
  ansible.builtin.command: grep -qs HAPROXY_RELOAD_ENDS_WRITES {{ primgr_haproxy_file | quote }}
  register: primgr_safe_reload
  changed_when: false
  failed_when: false
  check_mode: false

- name: Install haproxy.cfg
  ansible.builtin.copy:
    content: "{{ primgr_haproxy.content }}"
    dest: "{{ primgr_haproxy_file }}"
    mode: "0644"
    backup: true
    validate: haproxy -c -f %s
  register: primgr_haproxy_copy
  when: primgr_haproxy.status == 200

- name: Start, reload or restart HAProxy
  ansible.builtin.systemd:
    name: haproxy
    state: "{{ 'started' if primgr_haproxy_copy is not changed else 'reloaded' if primgr_safe_reload.rc == 0 else 'restarted' }}"
    enabled: true
