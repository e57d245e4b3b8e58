#!/usr/bin/env bash
# Prints the path of the previous release's server, which it builds from the git history once. That release is the last line of
# scripts/releases.txt. Prints nothing if the history is not available.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/lib.sh

# A test in the step race passes on that step's GOEXPERIMENT, with which Go would compile the release a second time.
unset GOEXPERIMENT

read -r release commit < <(tail -1 scripts/releases.txt)
have_release "$release" || exit 0
binary=$tools/sextant-$commit
if [ ! -x "$binary" ]; then
  src=$tools/source.$$
  trap 'rm -rf "$src"' EXIT
  unpack_release "$release" "$src"
  go -C "$src" build -o sextant ./cmd/sextant
  mv "$src/sextant" "$binary"
fi
echo "$binary"
