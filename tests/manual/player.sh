# shellcheck shell=bash
# What every player sources. A player is a script that follows recipes of the manual from their text, on a lab of its own, as root in
# a built checkout. It ends with status 1 at the first thing that does not hold, and brings its lab down.
#
# `make check-manual` runs a player once for each of its lines `# play: ARGUMENTS`, also with `in CI` before the colon.
# `make check-long` runs those with `in CI`, and `make check-release` the others.
# KEEP=1 leaves the lab up. LAB_CACHE=DIRECTORY keeps each kind of cluster with a past, so that it is made only once.
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/../.."

export LAB=${LAB:-play-$$}
export LAB_DIR=${LAB_DIR:-/tmp/primgr-lab-$LAB}
# How long `await` waits, in seconds.
patience=${PATIENCE:-120}

# shellcheck source=tests/manual/library/hosts.sh
. tests/manual/library/hosts.sh
# shellcheck source=tests/manual/library/recipes.sh
. tests/manual/library/recipes.sh
# shellcheck source=tests/manual/library/clients.sh
. tests/manual/library/clients.sh
# shellcheck source=tests/manual/library/cluster.sh
. tests/manual/library/cluster.sh

end_player() {
  local status=$?
  ((status)) || (end_recipe) || status=1
  [[ ${KEEP:-} ]] || lab/lab down
  ((status)) || step passed
  exit "$status"
}
trap end_player EXIT
trap 'exit 1' INT TERM HUP
