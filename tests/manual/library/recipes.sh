# shellcheck shell=bash disable=SC2154
# Part of tests/manual/player.sh: takes commands and files from the text of the manual.

# The names, addresses and versions that replace those of the manual: instead[n4]=n5. Nothing else may be replaced.
declare -A instead=()

# Copies its standard input, and replaces all whole words of `instead` at once, so that two names can be swapped.
replaced() {
  local word pairs=()
  for word in "${!instead[@]}"; do pairs+=("$word" "${instead[$word]}"); done
  perl -pe 'BEGIN { %instead = splice @ARGV; $words = join "|", map quotemeta, sort { length $b <=> length $a } keys %instead }
    s/(?<![A-Za-z0-9])($words)(?![A-Za-z0-9])/$instead{$1}/g if %instead' -- "${pairs[@]}"
}

# section PAGE HEADING: its text as it is printed, up to the next heading of any level. HEADING has no `#`.
section() {
  HEADING=$2 awk '/^#+ / { inside = (substr($0, index($0, " ") + 1) == ENVIRON["HEADING"]); next } inside' "$1" | grep '' ||
    fail "$1 has the section \"$2\""
}

# block PAGE HEADING TEXT: the first block of code in that section that has the text, without its indentation.
block() {
  section "$1" "$2" | TEXT=$3 perl -00 -ne 'next if $found or !/\A( {4,})/ or index($_, $ENV{TEXT}) < 0;
    $indent = $1; s/^$indent//mg; s/\n+\z/\n/; print; $found = 1; END { $? = !$found }' | replaced ||
    fail "\"$2\" in $1 has a block with: $3"
}

# quoted PAGE HEADING TEXT: the first piece of code within the sentences of that section that has the text.
quoted() {
  section "$1" "$2" | TEXT=$3 perl -0777 -ne 's/^ {4}.*`.*$//mg; s/\s+/ /g;
    ($code) = grep { index($_, $ENV{TEXT}) >= 0 } /`([^`]+)`/g; print "$code\n"; exit !$code' | replaced ||
    fail "\"$2\" in $1 quotes: $3"
}

# commands_of PAGE HEADING: the commands of that section, with their prompts.
commands_of() { lab/commands "$1" "$2" | replaced; }

# Runs the commands on its standard input, each on the hosts of its prompt. The output of the last command stays in `said`.
follow() {
  local line host prompt='^ *([a-z]+)@([a-z0-9,]+)[#$] (.*)' user hosts command
  while IFS= read -r line; do
    if [[ $line =~ $prompt ]]; then
      user=${BASH_REMATCH[1]} hosts=${BASH_REMATCH[2]} command=${BASH_REMATCH[3]}
      step "  $user@$hosts: $command"
      for host in ${hosts//,/ }; do must "$host" "$user" "$command"; done
    fi
  done
}

# The commands of the current recipe that have not been played yet.
pending=()

# recipe PAGE HEADING: begins a section. Each of its commands must be played or taken before the next recipe begins or the player ends.
recipe() {
  local commands
  end_recipe
  step "$1: $2"
  commands=$(lab/commands "$1" "$2") || fail 'the section exists'
  [[ -z $commands ]] || mapfile -t pending <<<"$commands"
}

end_recipe() { ((${#pending[@]} == 0)) || fail "this command is played: ${pending[0]}"; }

# take TEXT: takes the next command, which must have that text, without running it. It stays in `taken`, with its prompt.
take() {
  [[ ${pending[0]:-} == *"$1"* ]] || fail "the next command has \"$1\": ${pending[0]:-there is none}"
  taken=$(replaced <<<"${pending[0]}")
  pending=("${pending[@]:1}")
}

# take_installation PACKAGE: the lab's hosts have this machine's packages, and apt would take seconds to find that out.
take_installation() {
  take "apt-get install $1"
  dpkg -s "$1" >/dev/null || fail "$1 is installed: make test-deps"
}

# play [TEXT]: runs the next commands of the recipe, up to and including the first that has that text, or all of them.
# shellcheck disable=SC2120  # players pass it
play() {
  local printed
  while ((${#pending[@]})); do
    printed=${pending[0]}
    take ''
    follow <<<"$taken"
    [[ $# == 0 || $printed != *"$1"* ]] || return 0
  done
  (($# == 0)) || fail "the recipe has a command with: $1"
}
