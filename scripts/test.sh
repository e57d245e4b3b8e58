#!/usr/bin/env bash
# Runs tiers of tests, one step at a time. It installs the programs that a tier needs into the user's cache directory, and fails
# if it cannot. A test fails its step by skipping, unless scripts/skips.txt lists it.
#
#   scripts/test.sh [TIER...]   by default all of them, in this order:
#
#   static       formatting and vet
#   go           go test -pgo=off ./..., with only Go, a shell and coreutils on PATH
#   integration  the tests with that build tag: peers, browser, bucket, earlier releases, long process tests and simulations
#   checks       the race detector, the checking allocator, one event loop, other builds and the linters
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
  failure_reasons >>"$work/reasons"
  return $status
}

# tests_that ACTION prints "PACKAGE TEST" for each test of the last step that ended with that action.
tests_that() { sed -n 's/.*"Action":"'"$1"'","Package":"\([^"]*\)","Test":"\(.*\)","Elapsed".*/\1 \2/p' "$work/events"; }

# output_of PACKAGE TEST prints what a test of the last step has printed.
output_of() {
  grep -F "\"Package\":\"$1\",\"Test\":\"$2\",\"Output\"" "$work/events" |
    sed 's/.*"Output":"//; s/\(\\n\)\{0,1\}"}$//; s/\\t/ /g; s/\\u003c/</g; s/\\u003e/>/g; s/\\\(["\\]\)/\1/g' || true
}

# failure_reasons prints what each failed test has printed last, without the logs of its processes, which would bury the assertion.
failure_reasons() {
  local package test
  while read -r package test; do
    echo "${package#"$module"/} $test:"
    output_of "$package" "$test" | sed '/^=== /d; /^ *--- FAIL/d; / the end of what .* printed:$/,$d' | tail -15 | cut -c1-400
  done < <(tests_that fail)
}

# check_skips fails if a skipped test has no line in scripts/skips.txt for the running step.
check_skips() {
  local package test status=0
  while read -r package test; do
    skip_is_listed "${package#"$module"/} $test" && continue
    echo "UNLISTED SKIP: $package $test"
    output_of "$package" "$test" | tail -2
    status=1
  done < <(tests_that skip)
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

# tests NAME ARGUMENTS... is a step that runs go test. Go repeats a cached result if neither the package nor the files and variables
# that its tests read have changed. Tests of the server's binary always run, because SEXTANT_TEST_BINARY has a new value.
tests() { step "$1" report go test -json -vet=off -timeout 30m "${@:2}"; }

# test_files [FLAG...] lists the test files that go test would compile.
test_files() {
  # shellcheck disable=SC2016 # a Go template
  go list "$@" -f '{{$d := .Dir}}{{range .TestGoFiles}}{{$d}}/{{println .}}{{end}}{{range .XTestGoFiles}}{{$d}}/{{println .}}{{end}}' ./... | sort
}

# tagged_tests TAG prints "KIND PACKAGE TEST" for each test that a build tag adds. KIND is "timed" for a test that needs punctual nodes:
# it sets a node timeout below five seconds, or its package is about failure detection or saturates the machine.
# Otherwise it is "patient".
tagged_tests() {
  test_files >"$work/untagged"
  # shellcheck disable=SC2016 # an awk program
  test_files -tags "$1" | comm -13 "$work/untagged" - | grep . | xargs -d '\n' awk -v root="$PWD" -v module="$module" '
    /^func (Test|Fuzz)/ && !/^func TestMain\(/ {
      test = $2; sub(/\(.*/, "", test)
      package = module substr(FILENAME, length(root) + 1); sub(/\/[^\/]*$/, "", package)
      kind = package ~ /integration\/(apps|availability|stress|system)$/ ? "timed" : "patient"
    }
    test && /node-timeout[", ]+[1-4]?[0-9][0-9][0-9][^0-9]|nodeTimeoutMs/ { kind = "timed" }
    test && /[ \t(](failover|newUndecidedShards|startEndpoints)\(t[,)]/ { kind = "timed" } # helpers that set one
    test && /^}|^func .*}$/ { print kind, package, test; test = "" }'
}

# listed NAME ARGUMENTS... is a step that runs the tests on its input, which has the form of tagged_tests. It does not use the result
# cache, which cannot see the files that other programs read.
listed() {
  local packages
  cat >"$work/listed"
  mapfile -t packages < <(cut -d' ' -f2 "$work/listed" | sort -u)
  tests "$@" -count=1 -run "^($(cut -d' ' -f3 "$work/listed" | sort -u | paste -sd'|'))\$" "${packages[@]}"
}

# find_instrumented lists the packages of the steps race and invariants in $work/concurrent and $work/sequential. The race detector is
# for the packages that start goroutines, in their code or their tests. The keyspace and its indexes are too slow under it, and get it
# in scripts/soak.sh.
find_instrumented() {
  git grep -lE --untracked '^\s*go [a-z]|\.(Go|AfterFunc)\(' -- '*.go' ':!integration' ':(glob,exclude)store/*.go' ':!store/value' \
    ':!cluster/internal/search/ft' | xargs dirname | sed "s|^|$module/|" | sort -u >"$work/concurrent"
  go list ./store/... ./resp/command/... ./cluster/internal/search/... | grep -vxFf "$work/concurrent" >"$work/sequential"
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
  step go report env -u SEXTANT_PEERS -u SEXTANT_TEST_BINARY PATH="$work/path" go test -json -pgo=off ./...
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
  find_instrumented
  sed 's/.*/ & /' "$work/concurrent" "$work/sequential" >"$work/instrumented" # the tier checks runs their tagged tests
  tagged_tests integration | grep -vFf "$work/instrumented" >"$work/tagged"
  listed integration -tags integration -p 2 -parallel 4 < <(grep '^patient ' "$work/tagged")
  listed failures -tags integration -p 1 -parallel 4 < <(grep '^timed ' "$work/tagged")
}

tier_checks() {
  local concurrent sequential
  install_peers
  debian_tool openssl openssl
  debian_tool iproute2 ip
  build_server
  find_instrumented
  mapfile -t concurrent <"$work/concurrent"
  mapfile -t sequential <"$work/sequential"
  # One goroutine owns the cluster machine, and instrumenting its slot tables slows every cluster test.
  CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 tests race -race -gcflags=./cluster/core=-race=false -tags integration -p 3 -parallel 3 "${concurrent[@]}"
  # The race detector also turns on these checks.
  tests invariants -tags arenacheck,invariants,integration -skip Allocat -p 3 "${sequential[@]}"
  SEXTANT_EVENT_LOOPS=1 tests one-loop ./integration/smoke
  SEXTANT_EVENT_LOOPS=1 tests one-loop-node -count=1 -tags integration -run '^Test(KillNine|EndpointForwardsCommands)' ./cluster/node ./integration/cluster
  tests portable -tags portable ./resp/server ./resp/dispatch
  step linters scripts/check.sh lint shell js api cross
}

tier_memory() {
  build_server
  tagged_tests memory >"$work/tagged"
  listed memory -tags memory -p 1 -parallel 4 <"$work/tagged"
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
[ ! -s "$work/reasons" ] || head -200 "$work/reasons"
[ -z "$failed" ] || { echo "FAILED:$failed"; exit 1; }
