#!/usr/bin/env bash
# Runs tests in steps. It installs the programs that a step needs into the user's cache directory, and fails if it cannot.
# It does not install the toolchains that docs/internals/testing.md lists.
# A test fails its step by skipping, unless scripts/skips.txt lists it.
#
#   scripts/test.sh [--whole] [TIER|STEP...]   by default all tiers, in this order. Only a failure of static stops it.
#
#   TIER         STEP
#   static       static         formatting, vet, and that the patches in scripts/mutants apply
#   go           go             the tests without a build tag, with only Go, a shell and coreutils on PATH
#   integration  long           the tests with the tag integration: peers, browser, bucket, earlier releases and processes
#                failures       those that the harness postponed because they need a quiet machine, one package at a time; implies long
#                simulator      the simulator's tests with that tag
#   checks       linters        the linters, the API comparison and a type check for other systems
#                race           the race detector, on the packages in scripts/race.txt
#                invariants     the checking allocator and the portable vector kernels
#                portable       the network path of systems other than Linux
#                one-loop       the smoke tests with one event loop
#                one-loop-node  crash recovery and forwarding with one event loop
#   memory       memory         the tests with the tag memory: memory bounds
#
# Steps run one at a time. If they are named in this order, linters runs on the CPU time that long leaves idle, and simulator on that
# of failures.
# Large matrices run in part. With --whole they run whole, on a server built as for a release, with profile-guided optimization.
# The number of tests that run at once follows the available CPUs, or GOMAXPROCS if that is set.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/lib.sh

work=$(mktemp -d)
release_builds= # the process ID of the job that builds the releases, while it runs
trap 'rm -rf "$work"; [ -z "$release_builds" ] || kill "$release_builds" 2>/dev/null || true' EXIT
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

tiers=(static go integration checks memory)
declare -A steps_of=(
  [static]=static
  [go]=go
  [integration]="long failures simulator"
  [checks]="linters race invariants portable one-loop one-loop-node"
  [memory]=memory
)

# Process tests spend much of their time waiting. The steps that run beside them must tolerate long delays.
declare -A idle_step_of=(
  [long]=linters
  [failures]=simulator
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

# postponed LIST NAME ARGUMENTS... is a step that runs the tests that crowded has put on a list, one package at a time.
postponed() {
  local pattern dir
  [ -s "$1" ] || return 0
  test_files -tags integration | tests_in >"$work/known"
  while read -r pattern dir; do
    grep -x "$module${dir#"$PWD"} $pattern" "$work/known" || { echo "unknown postponed test: $pattern $dir" >&2 && failed+=" $2"; }
  done < <(sort -u "$1") >"$work/quiet"
  listed "${@:2}" -tags integration -p 1 -parallel $((4 * factor)) <"$work/quiet"
}

# find_instrumented lists the packages of the steps race and invariants in $work/concurrent and $work/sequential.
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

# prepare_checks provides the programs of the tier checks.
prepare_checks() {
  install_peers
  debian_tool openssl openssl
  debian_tool iproute2 ip
  build_server
}

# prepare_integration provides the programs of the tier integration, and lists its tests in $work/integration.
prepare_integration() {
  [ ! -e "$work/integration" ] || return 0
  # The releases compile while the installations wait for the network. A background job would ignore Ctrl-C.
  (trap - INT && exec scripts/release-binary.sh >/dev/null) &
  release_builds=$!
  prepare_checks
  install_renderers
  install_object_store
  install_node_apps
  install_redis_py
  install_java
  debian_tool nftables nft
  debian_tool prometheus prometheus
  debian_tool strace strace
  debian_tool systemd systemd-analyze
  [ -n "${SEXTANT_CHROMIUM:-}" ] || debian_tool chromium chromium
  wait "$release_builds"
  release_builds=
  find_instrumented
  # Other steps run the tagged tests of these packages.
  echo "$simulator" | cat - "$work/concurrent" "$work/sequential" | sed 's/$/ /' >"$work/elsewhere"
  tagged_tests integration | grep -vFf "$work/elsewhere" >"$work/integration"
}

step_static() { step static scripts/check.sh format vet mutants; }

# The step static runs all analyzers of vet, so this one omits the few that go test would run. The step race runs all tests of
# cluster/node, which is the slowest package, so this one runs only those that measure the real allocators.
step_go() {
  local program packages only_go=(env -u SEXTANT_PEERS -u SEXTANT_TEST_BINARY PATH="$work/path" go test -json -vet=off)
  mkdir -p "$work/path"
  for program in go sh cat cp echo env mkdir rm sleep touch true; do ln -sf "$(type -P $program)" "$work/path"; done
  mapfile -t packages < <(go list ./... | grep -vx "$module/cluster/node")
  step go report "${only_go[@]}" "${packages[@]}"
  step go-node report "${only_go[@]}" -run 'Allocat|InfoMeasuresBackgroundWork' ./cluster/node
}

step_long() {
  prepare_integration
  crowded "$work/after-long" listed long -tags integration -p $((2 * factor)) -parallel 4 <"$work/integration"
}

step_failures() {
  [ -e "$work/after-long" ] || name=long step_long
  postponed "$work/after-long" failures
}

# The time limit includes the wait for the CPU while the step failures runs.
step_simulator() {
  tagged_tests integration | grep "^$simulator " >"$work/simulations"
  listed simulator -tags integration -timeout 1h <"$work/simulations"
}

step_linters() { step linters scripts/check.sh lint shell js python java rust workflows api cross; }

step_race() {
  # One goroutine owns the cluster machine, and instrumenting its slot tables slows every cluster test.
  local packages flags=(-race -gcflags=./cluster/core=-race=false)
  prepare_checks
  find_instrumented
  mapfile -t packages <"$work/concurrent"
  # Uninstrumented code would call Go's specialized allocators, which the race detector does not see. It then reports reused memory.
  local -x CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 GOEXPERIMENT=nosizespecializedmalloc
  crowded "$work/after-race" tests race "${flags[@]}" -tags integration -p $((3 * factor)) -parallel 3 "${packages[@]}"
  postponed "$work/after-race" race-failures "${flags[@]}"
}

# The race detector also turns on these checks, so this step covers only the remaining packages.
step_invariants() {
  local packages
  prepare_checks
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
  prepare_checks
  SEXTANT_EVENT_LOOPS=1 tests one-loop ./integration/smoke
}

step_one-loop-node() {
  prepare_checks
  SEXTANT_EVENT_LOOPS=1 tests one-loop-node -count=1 -tags integration -run '^Test(KillNine|EndpointForwardsCommands)' ./cluster/node ./integration/cluster
}

step_memory() {
  build_server
  tagged_tests memory >"$work/memory"
  listed memory -tags memory -p 1 -parallel $((4 * factor)) <"$work/memory"
}

# idle_step NAME runs a step at the idle priority, with its own records in $work/NAME. Call it in a subshell.
idle_step() {
  trap - INT # a background job would ignore Ctrl-C
  chrt --idle --pid 0 $BASHPID
  local work=$work/$1 failed=
  "step_$1"
  [ -z "$failed" ]
}

# side_by_side STEP IDLE runs an integration step and, beside it, an idle step, whose output follows when both have ended.
side_by_side() {
  local pid record
  prepare_integration # first, because both steps may install the same program
  mkdir -p "$work/$2"
  idle_step "$2" >"$work/$2/output" 2>&1 &
  pid=$!
  "step_$1"
  wait $pid || failed+=" $2"
  cat "$work/$2/output"
  for record in times test-times reasons; do
    [ ! -e "$work/$2/$record" ] || cat "$work/$2/$record" >>"$work/$record"
  done
}

declare -A tier_of
for tier in "${tiers[@]}"; do
  for name in ${steps_of[$tier]}; do tier_of[$name]=$tier; done
done

[ $# -gt 0 ] || set -- "${tiers[@]}"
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
  idle=${idle_step_of[$name]:-}
  if [[ -n $idle && " $steps " == *" $idle "* ]]; then
    side_by_side "$name" "$idle"
    steps=$(tr ' ' '\n' <<<"$steps" | sed "/^$idle\$/d" | xargs)
  else
    "step_$name"
  fi
done
if [ -s "$work/test-times" ]; then
  echo "== slowest tests"
  LC_ALL=C sort -rn "$work/test-times" | awk 'NR <= 20 { printf "%5.0f s  %-13s  %s %s\n", $1, $2, $3, $4 }'
fi
echo "== summary after $SECONDS s"
cat "$work/times"
[ ! -s "$work/reasons" ] || head -200 "$work/reasons"
[ -z "$failed" ] || { echo "FAILED:$failed"; exit 1; }
