# shellcheck shell=bash
# Part of lab/lab: what configures the servers of a lab. templates/ has the lab's own settings;
# deploy/haproxy.cfg and deploy/primgr.sql are run as they are shipped.

readonly TEMPLATES=$HERE/templates DEPLOY=$HERE/../deploy

# ---- templates ----------------------------------------------------------------------------------

# For state files, on a tmpfs as in the unit: votes need not wait for a disk that the servers keep busy.
readonly STATE_DIR=/dev/shm/primgr-lab-$LAB

# fill TEMPLATE [NODE]: templates/TEMPLATE with each @PLACEHOLDER@ filled in: of those below, the second
# lot only where there is a NODE.
fill() {
  local text key listen=127.0.0.1
  [[ $LAB_NET != netns ]] || listen=0.0.0.0
  local -A value=([LAB_DIR]=$DIR [PGBIN]=$PGBIN [NETWORK]=$NETWORK [LISTEN]=$listen [STATE_DIR]=$STATE_DIR)
  (($# == 1)) || value+=([NAME]=$2 [ID]=${ID[$2]} [SITE]=${SITE[$2]} [ADDRESS]=${ADDRESS[$2]} [PORT]=${PG_PORT[$2]}
    [HTTP_PORT]=${HTTP_PORT[$2]} [DIR]=$DIR/$2 [CONNINFO]=$(conninfo_of "$2"))
  [[ -r $TEMPLATES/$1 ]] || fail "cannot read $TEMPLATES/$1"
  text=$(<"$TEMPLATES/$1")
  for key in "${!value[@]}"; do
    [[ $text == *"@$key@"* ]] || continue
    [[ -n ${value[$key]} ]] || fail "lab/templates/$1: @$key@ is empty${2:+ for $2}"
    text=${text//"@$key@"/"${value[$key]}"}
  done
  [[ ! $text =~ @[A-Z_]+@ ]] || fail "lab/templates/$1: nothing is known to fill in for ${BASH_REMATCH[0]}${2:+ of $2}"
  say "$text"
}

# set_lines NODE LINE…: the lines with %n, %d and %b filled in.
set_lines() {
  local name=$1 line bin=$PGBIN
  shift
  # Hosts have LAB_PGBIN there too. The daemon's sandbox hides /var/tmp.
  ! is_hosts || [[ -z ${LAB_PGBIN:-} ]] || bin=/usr/lib/postgresql/$(version)/bin
  for line in "$@"; do
    line=${line//%n/"$name"}
    line=${line//%b/"$bin"}
    customized "${line//%d/"$DIR/$name"}"
  done
}

# key_of LINE: its key, in KEY: a substitution for each line would take half of the time that `up` takes for its files.
key_of() {
  KEY=${1%%=*}
  KEY=${KEY//[[:space:]]/}
}

# set_in FILE NODE LINE…: what was asked for with --set, --repmgr-set or --postgres-set goes into FILE, in place of what
# is there for the same keys. Of several LINEs for a key, the last counts. A key that a template has twice is a mistake there.
set_in() {
  local file=$1 name=$2 line KEY lines=()
  local -A asked=() seen=()
  shift 2
  for line in "$@"; do key_of "$line"; asked[$KEY]=$line; done
  mapfile -t lines <"$file"
  {
    for line in "${lines[@]}"; do
      key_of "$line"
      [[ -z ${seen[$KEY]:-} ]] || fail "lab/templates: $KEY is there twice for $file"
      seen[$KEY]=1
      [[ -n ${asked[$KEY]:-} ]] || say "$line"
    done
    for line in "$@"; do
      key_of "$line"
      [[ $line == "${asked[$KEY]}" ]] || continue
      asked[$KEY]=''
      set_lines "$name" "$line"
    done
  } >"$file"
}

# The configuration files of a node.
configure() {
  local name=$1 dir=$DIR/$1 other owner=()
  fill postgresql.conf "$name" >"$dir/postgresql.conf"
  set_in "$dir/postgresql.conf" "$name" "${OPT_POSTGRES_SET[@]}"
  {
    fill repmgr.conf "$name"
    [[ -z $OPT_SSH ]] || fill repmgr-ssh.conf "$name"
  } >"$dir/repmgr.conf"
  set_in "$dir/repmgr.conf" "$name" "${OPT_REPMGR_SET[@]}"
  # As the shipped unit makes it: primgr's user alone may use it.
  ! is_root || owner=(-o "${OPT_PRIMGR_USER:-postgres}")
  [[ -z $OPT_STATE_FILE ]] || install -d -m 700 "${owner[@]}" "$STATE_DIR/$name.d"
  {
    fill primgr.conf "$name"
    [[ $OPT_TIMING == fast ]] || fill primgr-tolerant.conf
    [[ -z $OPT_STATE_FILE ]] || fill primgr-state.conf "$name"
    [[ -z $OPT_TLS ]] || fill primgr-tls.conf "$name"
    # With one address for all, a node is known by its port.
    [[ $LAB_NET == netns ]] || for other in "${NODES[@]}"; do fill primgr-peer.conf "$other"; done
  } >"$dir/primgr.conf"
  set_in "$dir/primgr.conf" "$name" "${OPT_SET[@]}"
}

# ---- the shipped files --------------------------------------------------------------------------

# What HAProxy runs is GET /haproxy.cfg of the primary's primgr, with what is the lab's own in place of its addresses, files
# and, if it is not root who runs the lab, user.
haproxy_cfg() {
  local edits=(-e "s|^    bind .*:5000\$|    bind $WRITE_HOST:$WRITE_PORT|; s|^    bind .*:5001\$|    bind $WRITE_HOST:$READ_PORT|"
    -e "s|/run/haproxy\.|$DIR/haproxy.|; s|/etc/haproxy/primgr-ca.crt|$DIR/tls/ca.crt|; s|/etc/haproxy/primgr.pem|$DIR/tls/haproxy.pem|")
  edits+=(-e '/^#     https\?:/d')  # its URL depends on the node
  is_root || edits+=(-e '/^    \(user\|group\|chroot\) /d')
  [[ $1 == *' 200' ]] || return 1
  sed "${edits[@]}" <<<"${1% 200}"
}

# get_haproxy_cfg NODE…: gets it when that node knows each of these.
get_haproxy_cfg() {
  local name answer
  answer=$(ask "${PRIMARY:?}" "/haproxy.cfg?bind=127.0.0.1")
  for name in "$@"; do
    [[ ${KIND[$name]} == witness || $answer == *"    server $name ${ADDRESS[$name]}:${PG_PORT[$name]} check"* ]] || return 1
  done
  haproxy_cfg "$answer" >"$DIR/haproxy.cfg"
}

# The role primgr, as an operator makes it.
shipped_role() { psql_on "$1" -q -f "$DIR/primgr.sql" >>"$DIR/lab.log" 2>&1; }

# print_haproxy_cfg NODE: fails if the answer is late, as it can be on a busy machine.
print_haproxy_cfg() { haproxy_cfg "$(ask "$1" "/haproxy.cfg?bind=127.0.0.1")"; }

### The files of deploy/

## shipped              whether HAProxy runs what primgr makes for this cluster, and the role primgr is as
##                      deploy/primgr.sql has it; the differences, if not
verb_shipped() {
  local primary twin shipped there pid arguments generated
  primary=$(only_primary shipped)
  if [[ -n $OPT_HAPROXY ]]; then
    pid=$(live_pid haproxy) || fail 'haproxy is not running'
    mapfile -t -d '' arguments <"/proc/$pid/cmdline"
    [[ ${arguments[*]} == *" -f $DIR/haproxy.cfg -f $DIR/haproxy-lab.cfg "* ]] || fail "HAProxy runs something else: ${arguments[*]}"
    generated=$(eventually print_haproxy_cfg "$primary" && echo .) || fail "$primary does not answer /haproxy.cfg"
    diff -u --label /haproxy.cfg --label 'what runs' <(printf %s "${generated%.}") "$DIR/haproxy.cfg" ||
      fail "HAProxy does not run what primgr makes for it: the differences are above"
  fi
  # In a transaction that is not committed, the shipped file makes a twin of the role. That writes WAL: who
  # kills the primary right after this may find the standbys at different positions.
  twin=$(sed -E '/^COMMIT;$/d; s/\<primgr\>/primgr_shipped/g' "$DEPLOY/primgr.sql")
  [[ $(grep -cx 'COMMIT;' "$DEPLOY/primgr.sql") == 1 && $twin == *$'\nBEGIN;\n'* ]] || fail 'deploy/primgr.sql is no transaction'
  shipped=$(psql_on "$primary" -q -At -v role=primgr_shipped -f - < <(
    say "$twin"
    cat "$HERE/rights.sql"
  ) | sed 's/primgr_shipped/primgr/g')
  there=$(psql_on "$primary" -q -At -v role=primgr -f - <"$HERE/rights.sql")
  diff -u --label deploy/primgr.sql --label 'what is there' <(say "$shipped") <(say "$there") ||
    fail "the role primgr is not what deploy/primgr.sql makes: the differences are above"
}

# ---- certificates -------------------------------------------------------------------------------

# A certificate for $1 (its files: $1.crt and $1.key), signed by the lab's own authority, with the
# subjectAltName $2.
certificate() {
  local new=(-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes)
  if [[ ! -e $DIR/tls ]]; then
    mkdir "$DIR/tls"
    openssl req -x509 "${new[@]}" -days 2 -subj "/CN=lab $LAB" -keyout "$DIR/tls/ca.key" -out "$DIR/tls/ca.crt"
  fi
  openssl req "${new[@]}" -subj "/CN=${1##*/}" -addext "subjectAltName=$2" -keyout "$1.key" -out "$1.csr"
  openssl x509 -req -days 2 -copy_extensions copy -in "$1.csr" -out "$1.crt" \
    -CA "$DIR/tls/ca.crt" -CAkey "$DIR/tls/ca.key" -CAcreateserial
} >>"$DIR/lab.log" 2>&1

node_certificate() { certificate "$DIR/$1/tls" "IP:${ADDRESS[$1]},IP:127.0.0.1"; }

certificates() {
  local name
  for name in "${NODES[@]}"; do node_certificate "$name"; done
  certificate "$DIR/tls/haproxy" DNS:haproxy
  cat "$DIR"/tls/haproxy.{crt,key} >"$DIR/tls/haproxy.pem"
}
