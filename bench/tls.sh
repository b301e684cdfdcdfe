# shellcheck shell=bash disable=SC2153
# Part of bench/bench: turns mutual TLS on and off for the votes and health checks of running hosts, as in doc/security.md.

readonly TLS_CHECKS=' check-ssl verify required ca-file /etc/haproxy/primgr-ca.crt crt /etc/haproxy/primgr.pem'
readonly TLS_DROP_IN=/etc/systemd/system/primgr.service.d/priority.conf

make_certificates() {
  local host new_key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)
  openssl req -x509 "${new_key[@]}" -days 2 -subj /CN=primgr -keyout "$TMP/ca.key" -out "$TMP/ca.crt"
  for host in "${HOSTS[@]}" lb; do
    openssl req "${new_key[@]}" -subj "/CN=$host" -addext "subjectAltName = DNS:$host" -keyout "$TMP/$host.key" |
      openssl x509 -req -days 2 -copy_extensions copy -CA "$TMP/ca.crt" -CAkey "$TMP/ca.key" -out "$TMP/$host.crt"
  done
} 2>"$TMP/openssl.log"

configure_https() {
  local host
  make_certificates
  for host in "${HOSTS[@]}"; do
    on "$host" root 'install -D -m 640 -o primgr -g postgres /dev/null /etc/primgr/node.key'
    put "$host" /etc/primgr/node.key <"$TMP/$host.key"
    put "$host" /etc/primgr/node.crt <"$TMP/$host.crt"
    put "$host" /etc/primgr/ca.crt <"$TMP/ca.crt"
    on "$host" root "printf 'tls_%s = /etc/primgr/%s\n' cert node.crt key node.key ca ca.crt >>/etc/primgr.conf"
    on "$host" root "printf '[Service]\nNice=-10\n' | install -D -m 644 /dev/stdin $TLS_DROP_IN"
  done
  put lb /etc/haproxy/primgr-ca.crt <"$TMP/ca.crt"
  cat "$TMP"/lb.{crt,key} | put lb /etc/haproxy/primgr.pem
  on lb root "sed -i '/default-server port 5999 /s|\$|$TLS_CHECKS|' /etc/haproxy/haproxy.cfg"
}

configure_http() {
  local host
  for host in "${HOSTS[@]}"; do on "$host" root "sed -i '/^tls_/d' /etc/primgr.conf && rm $TLS_DROP_IN"; done
  on lb root "sed -i 's|$TLS_CHECKS||' /etc/haproxy/haproxy.cfg"
}

# use_scheme http|https
use_scheme() {
  local host
  [[ $scheme != "$1" ]] || return 0
  scheme=$1
  "configure_$scheme"
  for host in "${HOSTS[@]}"; do on "$host" root 'systemctl daemon-reload && systemctl restart primgr'; done
  on lb root 'systemctl restart haproxy'
}
