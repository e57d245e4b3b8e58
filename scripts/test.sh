#!/usr/bin/env bash
# Runs tiers of tests, one step at a time. It installs the programs that a tier needs into the user's cache directory, and fails
# if it cannot. A test fails its step by skipping, unless scripts/skips.txt lists it.
#
#   scripts/test.sh [TIER...]   by default all of them, in this order:
#
#   static       formatting and vet
#   go           go test ./..., with only Go, a shell and coreutils on PATH
#   integration  the tests with that build tag: peers, browser, bucket, earlier releases, long process tests and simulations
#   checks       the race detector, the checking allocator, other builds and the linters
#   memory       the tests with that build tag: memory bounds
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/lib.sh

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
failed=

# step NAME COMMAND... runs a command, and records its time and a failure.
step() {
  local name=$1 TIMEFORMAT="$1: %0R s (CPU: %0U s user, %0S s system)"
  shift
  echo "== $name"
  { time "$@" 2>&3; } 3>&2 2>>"$work/times" || { failed+=" $name" && echo "FAILED: $name"; }
  tail -1 "$work/times"
}

# report COMMAND... runs a `go test -json` command. It prints each failure as it happens.
report() {
  local status=0
  gotestsum --format pkgname-and-test-fails --format-icons text --format-hide-empty-pkg --hide-summary skipped,output \
    --jsonfile "$work/events" --raw-command -- "$@" || status=1
  check_skips || status=1
  return $status
}

# check_skips fails if a skipped test has no line in scripts/skips.txt for the running step.
check_skips() {
  local package test status=0
  while read -r package test; do
    skip_is_listed "${package#"$module"/} $test" && continue
    echo "UNLISTED SKIP: $package $test"
    grep -F "\"Package\":\"$package\",\"Test\":\"$test\",\"Output\"" "$work/events" | tail -2 | sed 's/.*"Output"://'
    status=1
  done < <(sed -n 's/.*"Action":"skip","Package":"\([^"]*\)","Test":"\(.*\)","Elapsed".*/\1 \2/p' "$work/events")
  return $status
}

skip_is_listed() {
  local steps package test
  while read -r steps package test _; do
    # shellcheck disable=SC2053 # the name of a test may have wildcards
    [[ ,$steps, != *,$name,* || $1 != "$package "$test ]] || return 0
  done <scripts/skips.txt
  return 1
}

# tests NAME ARGUMENTS... is a step that runs go test. The result cache is off, because it does not see the servers that tests start.
tests() { step "$1" report go test -json -count=1 -vet=off -timeout 30m "${@:2}"; }

# test_files [FLAG...] lists the test files that go test would compile.
test_files() {
  # shellcheck disable=SC2016 # a Go template
  go list "$@" -f '{{$d := .Dir}}{{range .TestGoFiles}}{{$d}}/{{println .}}{{end}}{{range .XTestGoFiles}}{{$d}}/{{println .}}{{end}}' ./... | sort
}

# tagged TAG ARGUMENTS... is a step that runs only the tests that a build tag adds.
tagged() {
  local files packages
  test_files >"$work/untagged"
  test_files -tags "$1" | comm -13 "$work/untagged" - | grep . >"$work/tagged"
  mapfile -t files <"$work/tagged"
  mapfile -t packages < <(dirname "${files[@]}" | sort -u)
  tests "$1" -tags "$@" -run "^($(sed -n 's/^func \(\(Test\|Fuzz\)[^(]*\)(.*/\1/p' "${files[@]}" | sort -u | paste -sd'|'))\$" "${packages[@]}"
}

# build_server builds the server for the process tests as scripts/package.sh does, with profile-guided optimization.
build_server() {
  export SEXTANT_TEST_BINARY=$work/sextant
  [ -x "$SEXTANT_TEST_BINARY" ] || go build -pgo=auto -o "$SEXTANT_TEST_BINARY" ./cmd/sextant
}

tier_static() { step static scripts/check.sh format vet; }

tier_go() {
  local program
  mkdir -p "$work/path"
  for program in go sh cat echo env mkdir rm sleep touch true; do ln -sf "$(type -P $program)" "$work/path"; done
  step go report env -u SEXTANT_PEERS -u SEXTANT_TEST_BINARY PATH="$work/path" go test -json -count=1 -pgo=auto ./...
}

tier_integration() {
  install_peers
  install_renderers
  install_object_store
  install_node_apps
  debian_tool openssl openssl
  debian_tool iproute2 ip
  debian_tool nftables nft
  debian_tool prometheus prometheus
  debian_tool strace strace
  debian_tool systemd systemd-analyze
  [ -n "${SEXTANT_CHROMIUM:-}" ] || debian_tool chromium chromium
  scripts/release-binary.sh >/dev/null
  build_server
  tagged integration -p 2 -parallel 4
}

tier_checks() {
  local concurrent sequential
  install_peers
  debian_tool openssl openssl
  debian_tool iproute2 ip
  build_server
  # The race detector is for the packages that start goroutines, in their code or their tests. The keyspace and its indexes are
  # too slow under it, and get it in scripts/soak.sh.
  git grep -lE --untracked '^\s*go [a-z]|\.(Go|AfterFunc)\(' -- '*.go' ':!integration' ':(glob,exclude)store/*.go' ':!store/value' \
    ':!cluster/internal/search/ft' | xargs dirname | sed "s|^|$module/|" | sort -u >"$work/concurrent"
  go list ./store/... ./resp/command/... ./cluster/internal/search/... | grep -vxFf "$work/concurrent" >"$work/sequential"
  mapfile -t concurrent <"$work/concurrent"
  mapfile -t sequential <"$work/sequential"
  # One goroutine owns the cluster machine, and instrumenting its slot tables slows every cluster test.
  CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 tests race -race -gcflags=./cluster/core=-race=false -tags integration -p 3 -parallel 3 "${concurrent[@]}"
  # The race detector also turns on these checks.
  tests invariants -tags arenacheck,invariants,integration -skip Allocat -p 3 "${sequential[@]}"
  SEXTANT_EVENT_LOOPS=3 tests loops -run '^TestKillNine' ./cluster/node
  tests portable -tags portable ./resp/server ./resp/dispatch
  step linters scripts/check.sh lint shell js api cross
}

tier_memory() {
  build_server
  tagged memory -p 1 -parallel 4
}

[ $# -gt 0 ] || set -- static go integration checks memory
for tier; do have "tier_$tier" || { echo "unknown tier: $tier" >&2; exit 2; }; done
module=$(go list -m)
go_tool gotest.tools/gotestsum v1.13.0
for tier; do
  "tier_$tier"
  [ -z "$failed" ] || break
done
echo "== summary after $SECONDS s"
cat "$work/times"
[ -z "$failed" ] || { echo "FAILED:$failed"; exit 1; }
