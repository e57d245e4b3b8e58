#!/usr/bin/env bash
# Runs the static checks and all tests, then lists what failed and what was skipped. It needs Go and
# a C compiler. Missing tools, and the servers to compare with, go into the user's cache directory.
#
#   scripts/test.sh           everything
#   scripts/test.sh --quick   formatting, vet and `go test -short`, without the simulator, the comparisons with Redis and whole clusters
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/lib.sh

case "$*" in
  '' | --quick) ;;
  *) echo "usage: scripts/test.sh [--quick]" >&2; exit 2 ;;
esac

work=$(mktemp -d)
export SEXTANT_SKIPPED=$work/skipped SEXTANT_TEST_BINARY=$work/sextant
touch "$SEXTANT_SKIPPED" "$work/failed"
trap 'for job in $(jobs -p); do kill -- "-$job" 2>/dev/null || true; done; rm -rf "$work"' EXIT

# step NAME COMMAND... runs a command at the priority in $niceness and records a failure.
step() {
  local name=$1 result=ok times TIMEFORMAT='%0R s (CPU: %0U s user, %0S s system)'
  shift
  times=$({ time nice -n "${niceness:-0}" "$@" >"$work/$name.log" 2>&1; } 2>&1) || { result=FAILED; echo "FAILED: $name" >>"$work/failed"; }
  echo "== $name: $result after $times"
  cat "$work/$name.log"
}

# tests NAME ARGUMENTS... is a step that runs go test. The result cache is off, because it does not
# see the servers that tests start.
tests() {
  local name=$1
  shift
  step "$name" gotestsum --format standard-quiet --hide-summary skipped,failed --jsonfile "$work/$name.json" -- -count=1 -vet=off -timeout "${timeout:-20m}" "$@"
}

packages() { go list ./... | grep -E "$@"; }

# The race detector is for packages with goroutines of their own, so it leaves out these.
sequential='/(slot|value|glob|core|sentinel|topology|sim|formation|shape|shared|internal/txn|plan|filter|grisu|libm|jsondoc|hnsw|datadir|store/internal/(sketch|sparse)|listpack)$'
# These start no goroutines either, but need the checking allocator and the invariants, which the race detector also turns on.
# scripts/soak.sh runs them with the race detector.
checked='/(command/(bitmap|generic|geo|hash|hll|list|set|sorting|str|stream|zset)|store|value/internal/(quicklist|sorted|stream|vector)|search/ft)$'
external='/(manage|rdb|integration/[a-z]+)$'
allocator='/store(/arena|/internal/pool)?$'
clusters='/integration/(cluster|availability|system|busy)$'
# One goroutine owns the cluster machine, and instrumenting its slot tables slows every cluster test.
race=(-race -gcflags=./cluster/core=-race=false)

# This work has no deadlines. It uses the CPU time that is left while the other tests wait.
compute_jobs() {
  local niceness=19 timeout=1h
  step compile-race go list "${race[@]}" -test -export -f '{{""}}' $(packages -v "$sequential|$checked|$external")
  step static scripts/check.sh
  # The race detector replaces the allocator with a checking one, so these packages also run without it.
  tests allocator $(packages "$allocator")
  tests sequential $(packages "$sequential" | grep -Ev '/(core|sim)$')
  GOGC=400 tests core ./cluster/core
  step compile-pgo env CGO_ENABLED=0 go build -pgo=auto -o "$work/sextant-pgo" ./cmd/sextant # as scripts/package.sh does
}

# The simulations use one CPU, so they run beside compute_jobs.
simulations() {
  local niceness=19 timeout=1h
  GOGC=400 tests simulator -short ./cluster/sim # scripts/soak.sh runs more seeds
}

# install_tools provides the programs that only the full run uses.
install_tools() {
  debian_tool prometheus prometheus || skip "test of the alert rules and the dashboard: prometheus could not be installed"
  install_renderers || skip "tests of the Helm chart and the Compose file: helm or docker-compose could not be installed"
  debian_tool strace strace || skip "slow-disk test, whole-system test and the comparison with Redis Cluster: strace could not be installed"
  install_object_store || skip "test of backups in a bucket: minio-server could not be installed"
  install_node_apps || skip "application test on the endpoint: HAProxy or BullMQ could not be installed"
  # Ubuntu's package unpacks, but holds no browser.
  if [ -z "${SEXTANT_CHROMIUM:-}" ] && ! { debian_tool chromium chromium && chromium --version >/dev/null; }; then
    skip "browser test: Chromium could not be installed"
    export SEXTANT_CHROMIUM=/nonexistent
  fi
}

install_peers
debian_tool systemd systemd-analyze || skip "check of the systemd unit: systemd-analyze could not be installed"
go_tool gotest.tools/gotestsum v1.13.0
echo "== building the server"
go build -o "$SEXTANT_TEST_BINARY" ./cmd/sextant

if [ "$*" = --quick ]; then
  skip "linters, apidiff, cross-builds, race detector, portable network path, simulator, compatibility suite and long tests: --quick"
  step static scripts/check.sh format vet
  tests quick -short -p 4 $(packages -v '/(sim|compat)$')
else
  install_tools
  scripts/release-binary.sh >/dev/null
  set -m # gives each job its own process group, for the trap
  compute_jobs </dev/null &
  simulations </dev/null &
  set +m
  tests cluster -parallel 4 ./integration/cluster
  tests availability ./integration/availability
  tests system -parallel 4 ./integration/system
  tests busy -parallel 4 ./integration/busy
  tests external -parallel 4 $(packages "$external" | grep -Ev "$clusters")
  tests checked -tags arenacheck,invariants -skip Allocat $(packages "$checked")
  GORACE=atexit_sleep_ms=0 tests race "${race[@]}" -p 3 -parallel 3 $(packages -v "$sequential|$checked|$external")
  SEXTANT_EVENT_LOOPS=3 tests loops -run '^TestKillNine' ./cluster/node
  tests portable -tags portable ./resp/server ./resp/dispatch
  # The race detector allocates, so allocations are counted without it.
  tests allocations -run Allocat $(grep -rlE 'AllocsPerRun|Mallocs|allocatedBy' --include='*_test.go' . | xargs -n1 dirname | sort -u)
  wait
  # The other tests use a server without profile-guided optimization, but users get one with it.
  SEXTANT_TEST_BINARY=$work/sextant-pgo tests pgo -run '^TestCleanRestartsWithAOFNeedNoFullSync$' ./integration/availability
fi

echo "== summary after $SECONDS s"
gotestsum --format none --raw-command -- cat "$work"/*.json || true
cat "$SEXTANT_SKIPPED" "$work/failed"
[ ! -s "$work/failed" ]
