#!/bin/sh
# Runs the go command with the flags that the README and all scripts use, because Go compiles every package again for each set of flags.
#
#   scripts/go.sh run ./cmd/sextant cluster up
#
# With -trimpath, clones share their compiled packages. Without debug information, a first build takes a quarter less CPU time.
# Profile-guided optimization is left to release builds.
export GOFLAGS="${GOFLAGS:-} -trimpath -pgo=off -buildvcs=false -gcflags=all=-dwarf=false" CGO_ENABLED=0
exec go "$@"
