#!/usr/bin/env bash
# Prints the path of a release's binary, which it builds from the git history once. Prints nothing
# if the history is not available.
#
#   scripts/release-binary.sh                  the server of every release
#   scripts/release-binary.sh VERSION          the server of one release
#   scripts/release-binary.sh VERSION FILE.go  a program compiled against that release's packages
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/lib.sh

# A test in the step race passes on that step's GOEXPERIMENT, with which Go would compile every release a second time.
unset GOEXPERIMENT

src=$tools/source.$$
trap 'rm -rf "$src"' EXIT

for release in ${1:-$releases}; do
  commit=$(commit_of "$release") || { echo "unknown release: $release" >&2; exit 2; }
  have_release "$release" || continue
  binary=$tools/sextant-$commit
  [ $# -lt 2 ] || binary+=-$(git hash-object "$2")
  if [ ! -x "$binary" ]; then
    unpack_release "$release" "$src"
    program=./cmd/sextant
    [ $# -lt 2 ] || { program=program.go && cp "$2" "$src/$program"; }
    # A release compiles faster without inlining. A baseline keeps inlining, because tests compare its speed and memory.
    flags=()
    grep -qxF "$release" <<<"$baselines" || flags=('-gcflags=./...=-l -dwarf=false')
    go -C "$src" build "${flags[@]}" -o sextant "$program"
    mv "$src/sextant" "$binary"
    rm -rf "$src"
  fi
  echo "$binary"
done
