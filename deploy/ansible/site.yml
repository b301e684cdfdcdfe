# ansible-playbook -i INVENTORY site.yml -e primgr_package=FILE
# The group postgresql has all nodes of one cluster, witnesses included. repmgr must already run there.
- name: Set up primgr and HAProxy
  hosts: postgresql:haproxy
  become: true
  gather_facts: false
  any_errors_fatal: true
  roles:
    - primgr
