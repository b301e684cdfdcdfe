#!/bin/bash
# ansible_role.sh debian|redhat: applies the Ansible role to a lab of its own: in check mode, for real, and once more, which must
# change nothing. It must refuse an older write section in conf.d. Ansible runs on lb, and reaches the nodes by ssh. As root, in a
# built checkout. The cluster on Debian gets the playbook's timing and the other one the fast timing, which later runs must keep.
# Errors: status 1.
# It plays 'Ansible' in doc/automation.md.
# play: debian
# play: redhat
set -euo pipefail
export LAB=${LAB:-ansible-$$}
export LAB_DIR=${LAB_DIR:-/tmp/primgr-lab-$LAB}
trap 'lab/lab down' EXIT
lab/lab up --hosts "$1" --bare --ssh >/dev/null
for node in $(lab/lab nodes); do lab/lab on "$node" root 'install -D -m 600 /run/lab/ssh/key.pub .ssh/authorized_keys'; done
inventory=$(sed -n '/^    \[postgresql]$/,/^$/s/^    //p' doc/automation.md)
command=$(sed -n 's/^    \(ansible-playbook .*\)/\1/p' doc/automation.md)
lab/lab on lb root "echo $(tar -cz deploy/ansible | base64 -w 0) | base64 -d | tar -xz
  echo '$inventory ansible_connection=local' >inventory"
if [[ $1 == debian ]]; then
  VERSION=$("${PRIMGR:-./primgr}" --version | cut -d ' ' -f 2) OUT=$LAB_DIR DPKG_DEB_COMPRESSOR_LEVEL=1 \
    tools/make-package deb "${PRIMGR:-primgr}" "$(dpkg --print-architecture)" >/dev/null
  lab/lab on lb root 'cp /run/lab/primgr_*.deb primgr.deb'
else
  command=${command/primgr_package=*/primgr_binary=/run/lab/primgr}
fi
# play OPTION…: prints the recap, or all output if the play fails.
play() {
  lab/lab on lb root "LC_ALL=C.UTF-8 ANSIBLE_HOST_KEY_CHECKING=no ANSIBLE_PIPELINING=yes $command \
    --private-key /run/lab/ssh/key -e ansible_python_interpreter=/usr/bin/python3 $* \
    >log 2>&1 && grep ' changed=' log || { tail -n 40 log >&2; exit 1; }"
}
# has_lease SECONDS: on each node.
has_lease() {
  for node in $(lab/lab nodes); do lab/lab on "$node" root "primgr --check-config | grep \"^vote_lease = '$1s'\""; done
}
if [[ $1 == debian ]]; then lease=14 first=() other=fast; else lease=4 first=(-e primgr_timing=fast) other=tolerant; fi
play --check
lab/lab on n1 root '! command -v primgr && test ! -e /etc/primgr.conf'
play "${first[@]}"
has_lease "$lease"
# n2 stands for a host that is added or rebuilt.
lab/lab on n2 root 'systemctl stop primgr && rm -rf /etc/primgr.conf /var/lib/primgr /run/primgr'
# It must not guess the timing while a firewall hides the other daemons.
lab/lab on n2 root 'nft "add table ip wall; add chain ip wall out { type filter hook output priority 0; }; add rule ip wall out tcp dport 5999 drop"'
if refusal=$(play --limit n2,lb -e primgr_check=false 2>&1); then exit 1; fi
[[ $refusal == *'n2 cannot learn the timing'* ]]
lab/lab on n2 root 'nft delete table ip wall && ! systemctl -q is-active primgr'
play --limit n2,lb -e primgr_check=false -e "primgr_timing=$other"
again=$(play -e primgr_check=false -e "primgr_timing=$other")
has_lease "$lease"
echo "$again"
[[ $(grep -c ' changed=0 ' <<<"$again") == 4 ]]
binds() { lab/lab on lb root "ss -Hltn 'sport = :5000'" | awk '{ print $4 }' | sort | xargs; }
[[ $(binds) == '10.99.0.254:5000 127.0.0.1:5000' ]]
play --limit lb -e primgr_check=false -e "'primgr_haproxy_bind=*'"
[[ $(binds) == '0.0.0.0:5000' ]]
lab/lab on lb root '! systemctl -q is-active primgr'
lab/lab on lb root 'mkdir /etc/haproxy/conf.d && printf "listen old\n    bind :5000\n" >/etc/haproxy/conf.d/old.cfg &&
  sed -i "s|^EXTRAOPTS=.|&-f /etc/haproxy/conf.d |" /etc/default/haproxy && systemctl stop haproxy'
# A node that is down does not end a play that leaves it out.
lab/lab on n3 root 'systemctl stop ssh && { pkill -x "sshd|sshd-session" || true; }'
if refusal=$(play --limit n2,lb -e primgr_check=false 2>&1); then exit 1; fi
[[ $refusal == *'/etc/haproxy/conf.d/old.cfg:2'* ]]
