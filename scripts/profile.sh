#!/usr/bin/env bash
# Regenerates the profile for profile-guided optimization from the benchmark's workloads, except the held-out ones.
# Run it on an idle machine after the request path has changed, and measure before committing.
#
#   scripts/profile.sh [file]     default: cmd/sextant/default.pgo
set -euo pipefail
out=$(realpath "${1:-$(dirname "$0")/../cmd/sextant/default.pgo}")
cd "$(dirname "$0")/.."
. scripts/lib.sh
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

go build -o "$work/sextant" ./cmd/sextant
go run ./scripts/bench -dir "$work" -train -suites 'broad paced production standalone persistence costs' -rounds 3 -keys 300000 \
  "$work/sextant" >/dev/null

# Naming the binary replaces its temporary path in the profile.
(cd "$work" && go tool pprof -proto -symbolize=none -output merged sextant ./*.prof)
cp "$work/merged" "$out"
ls -l "$out"
