#!/usr/bin/env bash
# Runs tests in steps. It installs the programs that a step needs into the user's cache directory, and fails if it cannot.
# It does not install the toolchains that docs/internals/testing.md lists.
# A test fails its step by skipping, unless scripts/skips.txt lists it.
#
#   scripts/test.sh [--whole] [full|TIER|STEP...]   by default the tier ci; full is all tiers. Only a failure of static stops it.
#
#   TIER         STEP
#   ci           readme         the test command of the README
#                static         formatting, vet, and that the patches in scripts/mutants apply
#                go             the other tests without a build tag, with only Go, a shell and coreutils on PATH
#                linters        the linters; those of Java and Rust only if that code has changed since the last release
#                core           the tests in scripts/core-tests.txt: stored data, an upgrade, and what is acknowledged and recovered
#                race           the race detector on the request path, replication and the endpoint
#   integration  long           the other tests with the tag integration: peers, browser, bucket, applications and processes
#                failures       those that the harness postponed because they need a quiet machine, one package at a time; implies long
#                simulator      the simulator's other tests with that tag
#   variants     race-rest      the race detector on the other packages in scripts/race.txt
#                invariants     the checking allocator and the portable vector kernels
#                portable       the network path of systems other than Linux
#                one-loop       the smoke tests, crash recovery and forwarding with one event loop
#                toolchains     the linters of Java and Rust, and builds for other systems
#   memory       memory         the tests with the tag memory: memory bounds
#   packages     packages       builds the .deb, and runs six nodes from it and from `go install`
#
# Large matrices run in part. With --whole they run whole, on a server built as for a release, with profile-guided optimization.
# The number of tests that run at once follows the available CPUs, or GOMAXPROCS if that is set.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/lib.sh

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
failed=

export SEXTANT_TEST_SAMPLE=1
pgo=off
if [ "${1:-}" = --whole ]; then
  shift
  unset SEXTANT_TEST_SAMPLE
  pgo=auto
fi

# The steps invariants and portable share these tags, and so their compiled packages.
variant=arenacheck,invariants,portable

# The packages of scripts/race.txt that the step race runs. cluster/node has the tests that join them in one process.
request_path='/(resp/(server|dispatch.*|forwarding)|store/(journal|aof)|cluster/(repl|endpoint.*|shard/commit|node))$'

tiers=(ci integration variants memory packages)
declare -A steps_of=(
  [ci]="readme static go linters core race"
  [integration]="long failures simulator"
  [variants]="race-rest invariants portable one-loop toolchains"
  [memory]=memory
  [packages]=packages
)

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
  test_times >>"$work/test-times"
  return $status
}

# tests_that ACTION prints "PACKAGE TEST" for each test of the last step that ended with that action.
tests_that() { sed -n 's/.*"Action":"'"$1"'","Package":"\([^"]*\)","Test":"\(.*\)","Elapsed".*/\1 \2/p' "$work/events"; }

# output_of PACKAGE TEST prints what a test of the last step has printed.
output_of() {
  grep -F "\"Package\":\"$1\",\"Test\":\"$2\",\"Output\"" "$work/events" |
    sed 's/,"OutputType":"[a-z-]*"}$/}/; s/.*"Output":"//; s/\(\\n\)\{0,1\}"}$//; s/\\t/ /g; s/\\u003c/</g; s/\\u003e/>/g; s/\\\(["\\]\)/\1/g' || true
}

# failure_reasons prints what each failed test has printed last, without the logs of its processes, which would bury the assertion.
failure_reasons() {
  local package test
  while read -r package test; do
    echo "${package#"$module"/} $test:"
    output_of "$package" "$test" | sed '/^=== /d; /^ *--- FAIL/d; / the end of what .* printed:$/,$d' | tail -15 | cut -c1-400
  done < <(tests_that fail)
}

# test_times prints "SECONDS STEP PACKAGE TEST" for each top-level test of the last step. Go leaves parallel subtests out of their
# parent's time, so the slowest subtest counts if it took longer.
test_times() {
  sed -n 's|.*"Package":"'"$module"'/\([^"]*\)","Test":"\([^/"]*\).*","Elapsed":\([0-9.]*\).*|\3 \1 \2|p' "$work/events" |
    LC_ALL=C sort -rn | awk -v step="$name" '!seen[$2, $3]++ { print $1, step, $2, $3 }'
}

# check_skips fails if a skipped test is not postponed, and has no line in scripts/skips.txt for the running step or its tier.
check_skips() {
  local package test status=0
  while read -r package test; do
    skip_is_listed "${package#"$module"/} $test" && continue
    [ -n "${SEXTANT_TEST_POSTPONED:-}" ] && grep -qxF "${test%%/*} $PWD${package#"$module"}" "$SEXTANT_TEST_POSTPONED" && continue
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
    if [[ (,$steps, == *,$name,* || ,$steps, == *,${tier_of[$name]},*) && $1 == "$package "$test ]]; then return 0; fi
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

# tests_in prints "PACKAGE TEST" for each test in the files on its input.
tests_in() {
  grep . | xargs -d '\n' grep -HoE '^func (Test|Fuzz)\w*' | sed "/ TestMain\$/d; s|^$PWD|$module|; s|/[^/]*:func | |"
}

all_tests() { test_files -tags integration | tests_in; }

# tagged_tests TAG prints the tests that a build tag adds.
tagged_tests() { comm -13 <(test_files) <(test_files -tags "$1") | tests_in; }

# listed NAME ARGUMENTS... is a step that runs the tests on its input, which has the form of tests_in. It does not use the result
# cache, which cannot see the files that other programs read.
listed() {
  local packages
  cat >"$work/listed"
  mapfile -t packages < <(cut -d' ' -f1 "$work/listed" | sort -u)
  tests "$@" -count=1 -run "^($(cut -d' ' -f2 "$work/listed" | sort -u | paste -sd'|'))\$" "${packages[@]}"
}

# crowded LIST COMMAND... runs a step in which the harness postpones the tests that need a quiet machine. See integration/internal/quiet.
crowded() {
  : >"$1"
  SEXTANT_TEST_POSTPONED=$1 "${@:2}"
}

# postponed LIST CANDIDATES NAME ARGUMENTS... is a step that runs the tests that crowded has put on a list, one package at a time. A
# package can postpone itself as a whole, so only the tests in the file CANDIDATES count.
postponed() {
  local pattern dir
  [ -s "$1" ] || return 0
  all_tests >"$work/known"
  while read -r pattern dir; do
    grep -x "$module${dir#"$PWD"} $pattern" "$work/known" || { echo "unknown postponed test: $pattern $dir" >&2 && failed+=" $3"; }
  done < <(sort -u "$1") >"$work/postponed"
  grep -xFf "$2" "$work/postponed" >"$work/quiet" || return 0
  listed "${@:3}" -tags integration -p 1 -parallel $((4 * factor)) <"$work/quiet"
}

# find_instrumented lists the packages that run under the race detector, and those of the step invariants,
# in $work/concurrent and $work/sequential.
find_instrumented() {
  sed "/^#/d; s|^|$module/|" scripts/race.txt >"$work/concurrent"
  go list ./store/... ./resp/command/... ./cluster/search/... | grep -vxFf "$work/concurrent" >"$work/sequential"
}

# build_server builds the server for the process tests.
build_server() {
  export SEXTANT_TEST_BINARY=$work/sextant
  [ -x "$SEXTANT_TEST_BINARY" ] || go build -pgo=$pgo -o "$SEXTANT_TEST_BINARY" ./cmd/sextant
}

# parallelism_factor prints the number of CPU pairs, from one to four, by which the steps multiply their parallelism. Unlike nproc, Go's
# runtime also observes the CPU limit of a container.
parallelism_factor() {
  echo 'package main; import ("fmt"; "runtime"); func main() { fmt.Println(min(max(runtime.GOMAXPROCS(0)/2, 1), 4)) }' >"$work/cpus.go"
  go run "$work/cpus.go"
}

# prepare_basics provides the programs that most process tests need.
prepare_basics() {
  install_peers
  debian_tool openssl openssl
  debian_tool iproute2 ip
  build_server
}

# prepare_processes also provides the previous release, and the programs that inject faults.
prepare_processes() {
  prepare_basics
  debian_tool nftables nft
  debian_tool strace strace
  scripts/release-binary.sh >/dev/null
}

# split_tagged lists the tests with the tag integration in $work/core and $work/rest. It fails if a line of the list matches no test.
split_tagged() {
  local package names
  tagged_tests integration | sort -u >"$work/tagged"
  while read -r package names; do
    grep -xE "$module/$package Test($names)" "$work/tagged" || { echo "scripts/core-tests.txt: no test $package $names" >&2 && return 1; }
  done < <(grep '^[^#]' scripts/core-tests.txt) >"$work/core"
  grep -vxFf "$work/core" "$work/tagged" >"$work/rest"
}

readme_command() { sed -n '/^## Test it/,/^## /p' README.md | grep '^scripts/go.sh test '; }

step_readme() { step readme sh -c "$(readme_command)"; }

step_static() { step static scripts/check.sh format vet mutants; }

# The step static runs all analyzers of vet, so this one omits the few that go test would run. The step race runs all tests of
# cluster/node, which is the slowest package, so this one runs only those that measure the real allocators.
step_go() {
  local program packages only_go=(env -u SEXTANT_PEERS -u SEXTANT_TEST_BINARY PATH="$work/path" go test -json -vet=off)
  mkdir -p "$work/path"
  for program in go sh cat cp echo env mkdir rm sleep touch true; do ln -sf "$(type -P $program)" "$work/path"; done
  readme_command | grep -o ' \./[^ ]*' | xargs go list ./cluster/node >"$work/elsewhere"
  mapfile -t packages < <(go list ./... | grep -vxFf "$work/elsewhere")
  step go report "${only_go[@]}" "${packages[@]}"
  step go-node report "${only_go[@]}" -run 'Allocat|InfoMeasuresBackgroundWork' ./cluster/node
}

step_linters() {
  local checks=(lint shell js python workflows)
  git diff --quiet "$previous_commit" -- '*.java' '*/pom.xml' || checks+=(java)
  git diff --quiet "$previous_commit" -- '*.rs' '*/Cargo.*' || checks+=(rust)
  step linters scripts/check.sh "${checks[@]}"
}

step_core() {
  prepare_processes
  split_tagged
  crowded "$work/after-core" listed core -tags integration -p $((2 * factor)) -parallel 4 <"$work/core"
  postponed "$work/after-core" "$work/core" core-failures
}

# raced NAME PACKAGE... is a step that runs packages under the race detector.
raced() {
  # One goroutine owns the cluster machine, and instrumenting its slot tables slows every cluster test.
  local flags=(-race -gcflags=./cluster/core=-race=false)
  prepare_basics
  # Uninstrumented code would call Go's specialized allocators, which the race detector does not see. It then reports reused memory.
  local -x CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 GOEXPERIMENT=nosizespecializedmalloc
  crowded "$work/after-$1" tests "$1" "${flags[@]}" -tags integration -p $((3 * factor)) -parallel 3 "${@:2}"
  all_tests >"$work/all"
  postponed "$work/after-$1" "$work/all" "$1-failures" "${flags[@]}"
}

step_race() {
  local packages
  find_instrumented
  mapfile -t packages < <(grep -E "$request_path" "$work/concurrent")
  raced race "${packages[@]}"
}

step_long() {
  prepare_processes
  install_renderers
  install_object_store
  install_node_apps
  install_redis_py
  install_java
  debian_tool prometheus prometheus
  debian_tool systemd systemd-analyze
  [ -n "${SEXTANT_CHROMIUM:-}" ] || debian_tool chromium chromium
  find_instrumented
  split_tagged
  # Other steps run the tagged tests of these packages.
  echo "$simulator" | cat - "$work/concurrent" "$work/sequential" | sed 's/$/ /' >"$work/elsewhere"
  grep -vFf "$work/elsewhere" "$work/rest" >"$work/long"
  crowded "$work/after-long" listed long -tags integration -p $((2 * factor)) -parallel 4 <"$work/long"
}

step_failures() {
  [ -e "$work/after-long" ] || name=long step_long
  postponed "$work/after-long" "$work/long" failures
}

step_simulator() {
  split_tagged
  grep "^$simulator " "$work/rest" >"$work/simulations"
  listed simulator -tags integration <"$work/simulations"
}

step_race-rest() {
  local packages
  find_instrumented
  mapfile -t packages < <(grep -vE "$request_path" "$work/concurrent")
  raced race-rest "${packages[@]}"
}

# The race detector also turns on these checks, so this step covers only the remaining packages.
step_invariants() {
  local packages
  prepare_basics
  find_instrumented
  mapfile -t packages <"$work/sequential"
  tests invariants -tags $variant,integration -skip Allocat -p $((3 * factor)) "${packages[@]}"
}

step_portable() {
  install_peers
  tests portable -tags $variant ./resp/server ./resp/dispatch
  go build -pgo=off -tags $variant -o "$work/sextant-portable" ./cmd/sextant
  SEXTANT_TEST_BINARY=$work/sextant-portable tests portable-lease -count=1 -tags integration -run '^TestResumedPrimary' ./integration/availability
}

step_one-loop() {
  prepare_basics
  SEXTANT_EVENT_LOOPS=1 tests one-loop ./integration/smoke
  SEXTANT_EVENT_LOOPS=1 tests one-loop-node -count=1 -tags integration -run '^Test(KillNine|EndpointForwardsCommands)' ./cluster/node ./integration/cluster
}

step_toolchains() { step toolchains scripts/check.sh java rust cross; }

step_memory() {
  build_server
  tagged_tests memory >"$work/memory"
  listed memory -tags memory -p 1 -parallel $((4 * factor)) <"$work/memory"
}

step_packages() { step packages scripts/test-install.sh; }

declare -A tier_of
for tier in "${tiers[@]}"; do
  for name in ${steps_of[$tier]}; do tier_of[$name]=$tier; done
done

[ $# -gt 0 ] || set -- ci
[ "$*" != full ] || set -- "${tiers[@]}"
steps=
for argument; do
  [[ -n $argument && -n ${steps_of[$argument]:-}${tier_of[$argument]:-} ]] ||
    { echo "unknown tier or step: $argument (the top of scripts/test.sh lists them)" >&2; exit 2; }
  steps+=" ${steps_of[$argument]:-$argument}"
done
module=$(go list -m)
simulator=$module/cluster/sim
factor=$(parallelism_factor)
go_tool gotest.tools/gotestsum v1.13.0
while [[ -n $steps && $failed != *static* ]]; do
  read -r name steps <<<"$steps"
  "step_$name"
done
if [ -s "$work/test-times" ]; then
  echo "== slowest tests"
  LC_ALL=C sort -rn "$work/test-times" | awk 'NR <= 20 { printf "%5.0f s  %-13s  %s %s\n", $1, $2, $3, $4 }'
fi
echo "== summary after $SECONDS s"
cat "$work/times"
[ ! -s "$work/reasons" ] || head -200 "$work/reasons"
[ -z "$failed" ] || { echo "FAILED:$failed"; exit 1; }
