# shellcheck shell=bash disable=SC2154
# For players of doc/loadbalancer.md: gives HAProxy the configuration that the nodes print now.

# fetch_configuration [PARAMETER]: "Change the list of servers", with the generated file on a managed cluster, and otherwise the
# sections. PARAMETER is added to the URL's query.
# shellcheck disable=SC2120  # players pass it
fetch_configuration() {
  if is_managed; then
    lab/commands doc/loadbalancer.md 'The generated file' | sed "s|//n1:|//$primary:|g; s|5999/haproxy.cfg|&${1:+?$1}|" | follow
    return
  fi
  follow < <(commands_of doc/loadbalancer.md 'A minimal configuration' | sed "s|?sections|&${1:+\&$1}|")
  # shellcheck disable=SC2016  # for perl
  SECTIONS=$said edit_haproxy 's/^# primgr.s sections .*?(?=^defaults$)/$ENV{SECTIONS}\n/ms'
  apply_change
}

# add_admin_socket [HOST]: gives that host the file of lb, with the lines of "Add a server" for a file without a socket.
# shellcheck disable=SC2120  # players pass it
add_admin_socket() {
  local host=${1:-lb}
  { block doc/loadbalancer.md 'Add a server' 'stats socket' && on lb root 'cat /etc/haproxy/haproxy.cfg'; } >"$LAB_DIR/with-socket.cfg"
  put "$host" /etc/haproxy/haproxy.cfg <"$LAB_DIR/with-socket.cfg"
  apply_change "$host"
}

# "Add a server", for the node that `instead` calls n4. REQUIRES: HAProxy has the socket.
add_server() {
  recipe doc/loadbalancer.md 'Add a server'
  take_installation socat
  play socat
  [[ $(grep -c 'New server registered' <<<"$said") == 2 ]] || fail "HAProxy adds the server to both sections: $said"
  play
  # shellcheck disable=SC2016  # for perl
  ADDED=$said edit_haproxy 'my @added = split /\n/, $ENV{ADDED}; s/^(?: +server \S+ \S+:5432 .*\n)+\K/shift(@added) . "\n"/mge'
  must lb root 'haproxy -c -f /etc/haproxy/haproxy.cfg'
}

# remove_server NODE: "Remove a server". REQUIRES: HAProxy has the socket, and `instead` calls that node n4.
remove_server() {
  recipe doc/loadbalancer.md 'Remove a server'
  delete_server_lines "$1"
  take remove=
  await "HAProxy has deleted $1" lacks_server_after "${taken#*# }" "$1"
}

# lacks_server_after COMMAND NODE
lacks_server_after() { on lb root "$1 && echo 'show stat' | socat - /run/haproxy.sock >stat && ! grep ',$2,' stat"; }

# delete_server_lines NODE: in the file only.
delete_server_lines() { edit_haproxy "s/^ +server $1 .*\\n//mg"; }
