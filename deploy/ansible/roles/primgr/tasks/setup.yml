- name: Run primgr --setup
  ansible.builtin.command:
    argv: >-
      {{ [primgr_program, '--setup', '--json'] + primgr_timing_arguments | default([]) + primgr_setup_arguments
         + (['--dry-run'] if ansible_check_mode else []) }}
  register: primgr_setup
  changed_when: primgr_setup.rc != 0 or (primgr_setup.stdout | from_json).changed
  check_mode: false

- name: Show what remains to be done by hand
  ansible.builtin.debug:
    msg: "{{ primgr_remaining }}"
  vars:
    primgr_remaining: "{{ (primgr_setup.stdout | from_json).remaining | rejectattr('requirement', 'eq', 'other-nodes') | list }}"
  when: primgr_remaining | length > 0
