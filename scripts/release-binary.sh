#!/usr/bin/env bash
# Prints the path of release 0.1.0's binary, which it builds from the git history once.
# Prints nothing if the history is not available.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/lib.sh

have_release || exit 0
binary=$tools/sextant-$release
if [ ! -x "$binary" ]; then
  src=$binary.$$
  trap 'rm -rf "$src"' EXIT
  unpack_release "$src"
  go -C "$src" build -o sextant ./cmd/sextant
  mv "$src/sextant" "$binary"
fi
echo "$binary"
