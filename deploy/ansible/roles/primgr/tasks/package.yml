- name: Install the Debian package
  ansible.builtin.apt:
    deb: "{{ primgr_staged }}"
  when: primgr_package.endswith('.deb')

- name: Install the RPM package
  ansible.builtin.dnf:
    name: "{{ primgr_staged }}"
    disable_gpg_check: true
  when: primgr_package.endswith('.rpm')
