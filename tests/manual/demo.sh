#!/bin/bash
# demo.sh: runs the demo as README.md prints it under 'Try it'. The demo checks what it shows, and must leave no cluster behind.
# play:
set -euo pipefail
cd "$(dirname "$0")/../.."
export LAB=demo-$$

demo=$(sed -n '/^## Try it/,/^## Install/s/^    \(make demo\) .*/\1/p' README.md)
[[ $demo ]] || { echo 'expected: README.md has the command of the demo' && exit 1; }
$demo
! lab/lab nodes || { echo 'expected: the demo removes its cluster' && exit 1; }
