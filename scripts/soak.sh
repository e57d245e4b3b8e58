#!/usr/bin/env bash
# Runs the long randomized tests on new seeds: the cluster simulator and, beside it, the availability
# tests, which apply the same operator sequences to real Sextant and Redis processes.
#
#   scripts/soak.sh [duration] [first seed]     e.g. scripts/soak.sh 2h
#   scripts/soak.sh sweep [duration] [first seed] [tests]  the simulator's seeded tests, on all CPUs
#   scripts/soak.sh system [seeds] [first seed] e.g. scripts/soak.sh system 200 1
#   scripts/soak.sh archive [seeds] [first seed] [MB]  e.g. scripts/soak.sh archive 1 1 2048
#   scripts/soak.sh standby [rounds]            starts a standby and backs it up, beside two busy loops per CPU
#   scripts/soak.sh matrix [cells] [seed]       e.g. scripts/soak.sh matrix 'sync|backup/flush'
#   scripts/soak.sh fuzz [duration] [targets]   e.g. scripts/soak.sh fuzz 5m AOF
#   scripts/soak.sh apps [names] [shards] [parallel]  e.g. scripts/soak.sh apps 'sidekiq|celery' 1
#   scripts/soak.sh suites [runs]               the libraries' own tests, e.g. scripts/soak.sh suites rq/endpoint
#   scripts/soak.sh clients [rounds]            client libraries with default settings, through failovers and a reshard
#   scripts/soak.sh deploy [tests]              e.g. scripts/soak.sh deploy Compose
#   scripts/soak.sh containers [tests]          the image under Docker or Podman, e.g. scripts/soak.sh containers Swap
#   scripts/soak.sh compact [tests]             with value-compression and allkeys-adaptive
#   scripts/soak.sh mutants [names]             e.g. scripts/soak.sh mutants early
#   scripts/soak.sh budget [tests]              working memory on a full cache of 2 GB
#   scripts/soak.sh costs [MB]                  the bytes, calls and memory of each operation, beside the last release
#   scripts/soak.sh parity [seeds] [first seed] e.g. scripts/soak.sh parity 100 1
#   scripts/soak.sh stress [seeds] [first seed] [race]  every kind of work at once; "race" uses the race detector for all seeds
#   scripts/soak.sh valkey [seeds] [first seed] the same faults on caches of Sextant and of Valkey
#   scripts/soak.sh search [percent]            a shard with 100,000 embeddings and 500,000 texts, or a part of that
#   scripts/soak.sh embeddings                  the recall of vector search on embedded texts; it downloads a model of 90 MB
#   scripts/soak.sh whole                       the full suite's process tests with their whole matrices, on a server built as for a release
#   scripts/soak.sh arm64
#
# After the duration, the simulator sweeps alone for an hour.
# Then the integration tests run whole, and again with one event loop per server, and the comparisons with Redis and
# Valkey through the endpoint of a replica. The whole-system test and the matrix of background jobs and loads follow, then
# every fuzz target for 10 s. The Helm chart on a Kubernetes control plane, the Compose file, the image
# and the arm64 smoke test run last.
#
# The whole-system test runs its scenarios and by default 200 seeds, $SOAK_PARALLEL (default: two per CPU) at a time.
# With one seed, it leaves out the scenarios. Unlike in CI, it enforces the promises about time, so use an idle machine.
#
# The matrix uses 2 GB of data, and needs about 10 GB each of memory and temporary disk space. "cells" is
# JOBS/LOADS, where each part is a regular expression; see integration/busy for the names.
#
# Failures leave files in $SOAK_DIR (default: a new directory under /tmp): server logs, and shrunk
# simulator plans. Copy a plan to cluster/sim/testdata/swept to keep it as a test. Go writes
# a failing fuzz input to its package's testdata directory.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/lib.sh
untagged_flags=$GOFLAGS
GOFLAGS+=" -tags=integration,memory"
[ -z "${SOAK_DIR:-}" ] || mkdir -p "$SOAK_DIR"

whole() { env -u SEXTANT_SOAK GOFLAGS="$untagged_flags" scripts/test.sh --whole core integration memory; }

if [ "${1:-}" = whole ]; then
  whole
  exit
fi

# Runs the simulator's seeded tests whose name matches $3 for the duration $1, from seed $2.
sweep() {
  local dir=${SOAK_DIR:-$(mktemp -d /tmp/sextant-soak.XXXXXX)}
  dir=$(cd "$dir" && pwd) || return
  echo "sweeping from seed $2 for $1; failures go to $dir"
  nice -n 19 go test ./cluster/sim -count=1 -v -timeout 0 -run '^TestSweep$' -sweep.duration="$1" -sim.seed="$2" -sweep.tests="$3" -sweep.dir="$dir"
}

if [ "${1:-}" = sweep ]; then
  sweep "${2:-1h}" "${3:-$(date +%s)000000}" "${4:-.}"
  exit
fi

matrix() {
  local jobs=${1%%/*} loads=
  [[ $1 != */* ]] || loads=${1#*/}
  go test ./integration/busy -count=1 -v -timeout 0 -run "^TestMatrix$/($jobs)/($loads)" -busy.full -busy.seed="$2"
}

# Runs each fuzz target whose name matches $2 for the duration $1.
fuzz() {
  local file target failed=0
  while IFS=: read -r file target; do
    target=${target#func }
    [[ $target =~ $2 ]] || continue
    echo "$file: $target"
    go test "$(dirname "$file")" -run '^$' -fuzz "^$target\$" -fuzztime "$1" </dev/null || failed=1
  done < <(grep -rEo --include='*_test.go' '^func Fuzz[A-Za-z0-9_]*' . | sort)
  return $failed
}

# Runs the applications whose name matches $1 on the endpoint of a cluster with $2 shards (default: 3). A third
# argument sets cluster-endpoint-parallel.
# The name "manual" selects the manual's long examples.
apps() (
  install_apps && install_peers || exit
  failed=0
  SEXTANT_SOAK=1 go test ./integration/apps -count=1 -v -timeout 0 -apps="$1" -apps.shards="$2" ${3:+-apps.parallel} -caches.turnovers=10 || failed=1
  [[ ! manual =~ $1 ]] || go test ./integration/readme -count=1 -v -timeout 0 -run TestLong -long || failed=1
  exit $failed
)

if [ "${1:-}" = apps ]; then
  apps "${2:-.}" "${3:-3}" "${4:-}"
  exit
fi

# Runs the libraries' own tests on Redis and on Sextant, for the runs whose name matches $1. They need unprivileged user namespaces.
# $SOAK_DIR keeps the reports, and a run whose report is there is not repeated.
suites() {
  local dir=${SOAK_DIR:-$(mktemp -d /tmp/sextant-soak.XXXXXX)}
  dir=$(cd "$dir" && pwd) && install_suites && install_redisvl_suite && install_peers && debian_tool iproute2 ip || return
  echo "the reports go to $dir"
  go test ./integration/suites -count=1 -v -timeout 0 -parallel "${SOAK_PARALLEL:-$((2 * $(nproc)))}" -suites="$1" -suites.dir="$dir"
}

if [ "${1:-}" = suites ]; then
  suites "${2:-.}"
  exit
fi

# Runs client libraries with their default settings through each event, $1 times.
clients() (
  install_node_apps && install_redis_py && dir=$(mktemp -d) || exit
  trap 'rm -rf "$dir"' EXIT
  # A separate module file keeps the newest go-redis from changing the server's dependencies.
  cp go.mod go.sum "$dir" && go get -modfile="$dir/go.mod" github.com/redis/go-redis/v9@v9.24.1 || exit
  go test -modfile="$dir/go.mod" ./integration/apps -count="$1" -v -timeout 0 -run '^TestDefaultClientSettings$' -defaults.events=.
)

if [ "${1:-}" = clients ]; then
  clients "${2:-1}"
  exit
fi

# Runs the tests of integration/deploy whose name matches $1. They need unprivileged user namespaces.
deploy() {
  local package
  install_renderers && debian_tool strace strace || return
  for package in etcd=3.4.16 kubernetes-server=1.34.3 kubernetes-client=1.34.3; do conda_tool "$package" || return; done
  SEXTANT_SOAK=1 go test ./integration/deploy -count=1 -v -timeout 0 -run "$1"
}

# Runs $1 seeds of the whole-system test, beginning with seed $2.
system() {
  local tests=.
  [ "$1" != 1 ] || tests=TestRandomRounds
  debian_tool strace strace && debian_tool iproute2 ip && debian_tool nftables nft || return
  SEXTANT_SOAK=1 go test ./integration/system -count=1 -v -timeout 0 -run $tests -parallel "${SOAK_PARALLEL:-$((2 * $(nproc)))}" -system.seeds="$1" -system.seed="$2"
}

# Runs the differential, conformance and memory-bound tests whose name matches $1 with value-compression and allkeys-adaptive.
# The generated comparison with Redis also runs on a server that compresses every value after every command.
compact() {
  local failed=0 dir
  install_peers || return
  dir=$(mktemp -d)
  go build -pgo=off -tags compressall -o "$dir/sextant" ./cmd/sextant &&
    SEXTANT_TEST_COMPACT=1 SEXTANT_TEST_BINARY=$dir/sextant go test ./integration/compat -count=1 -timeout 0 -run 'CommandScripts|Sequences' || failed=1
  rm -r "$dir"
  SEXTANT_TEST_COMPACT=1 go test ./integration/{compat,datatypes} -count=1 -p 1 -timeout 0 -run "$1" || failed=1
  SEXTANT_TEST_COMPACT=1 SEXTANT_SOAK=1 go test ./integration/memory -count=1 -v -timeout 0 -run "$1" || failed=1
  return $failed
}

if [ "${1:-}" = compact ]; then
  compact "${2:-.}"
  exit
fi

# Runs the tests of working memory whose name matches $1 with ten times the data. Each server gets a memory limit if $SOAK_CGROUP
# names a directory in which this user may create memory cgroups.
budget() {
  [ -n "${SOAK_CGROUP:-}" ] || echo "SOAK_CGROUP is not set: the servers run without a cgroup limit"
  go test ./integration/memory -count=1 -v -timeout 0 -run "^TestWorkingMemory/./$1" -budget.scale=10 -budget.cgroup="${SOAK_CGROUP:-}"
}

if [ "${1:-}" = budget ]; then
  budget "${2:-.}"
  exit
fi

# Counts the work of each operation with $1 MB of data and with a tenth of that, on this build and on the last release.
costs() { go test ./integration/costs -count=1 -v -timeout 0 -costs.mb="$1" -costs.compare; }

if [ "${1:-}" = costs ]; then
  costs "${2:-400}"
  exit
fi

# Takes a shard with search indexes through a restart, a full sync, a failover and a reshard, and prints the times. At 100 percent it
# needs about 6 GB of memory and 3 GB of temporary disk space.
search() { SEXTANT_SOAK=1 go test ./integration/search -count=1 -v -timeout 0 -run '^TestLifecycle$' -search.percent="$1"; }

if [ "${1:-}" = search ]; then
  search "${2:-100}"
  exit
fi

if [ "${1:-}" = embeddings ]; then
  install_embeddings
  go test ./integration/datatypes -timeout 0 -run '^$' -bench RecallOfEmbeddings -benchtime 1x
  exit
fi

# Runs $1 mixes of clients against Redis, and a fifth as many against the last release, from seed $2. The clients mostly sleep.
parity() {
  install_peers || return
  go test ./integration/parity -count=1 -timeout 0 -parallel "${SOAK_PARALLEL:-$((4 * $(nproc)))}" \
    -parity.seeds="$1" -parity.release-seeds=$((($1 + 4) / 5)) -parity.seed="$2"
}

if [ "${1:-}" = parity ]; then
  parity "${2:-100}" "${3:-$(date +%s)000}"
  exit
fi

# Runs $1 seeds of the stress test from seed $2. The servers run under the race detector in the last tenth, or in all if $3 is "race".
stress() (
  raced=$(($1 / 10)) failed=0
  [ "$3" != race ] || raced=$1
  seeds() { go test ./integration/stress -count=1 -v -timeout 0 -run '^TestEverythingAtOnce$' -stress.seeds="$1" -stress.seed="$2" "${@:3}"; }
  [ "$raced" = "$1" ] || seeds $(($1 - raced)) "$2" || failed=1
  [ "$raced" != 0 ] || exit $failed
  dir=$(mktemp -d) || exit
  trap 'rm -rf "$dir"' EXIT
  CGO_ENABLED=1 go build -race -o "$dir/sextant" ./cmd/sextant || exit
  # Under the race detector, one command can take over half a minute.
  SEXTANT_TEST_BINARY=$dir/sextant seeds "$raced" $(($2 + $1 - raced)) -stress.round=4s -stress.patience=3m -stress.starvation=2m || failed=1
  exit $failed
)

if [ "${1:-}" = stress ]; then
  stress "${2:-200}" "${3:-$(date +%s)000}" "${4:-}"
  exit
fi

# Plays $1 seeds of faults on Sextant and on Valkey, from seed $2.
valkey() {
  install_peers || return
  debian_tool iproute2 ip && debian_tool nftables nft || return
  go test ./integration/availability -count=1 -v -timeout 0 -run 'FailsOverWheneverValkeyDoes$' \
    -parallel "${SOAK_PARALLEL:-$((2 * $(nproc)))}" -valkey.seeds="$1" -valkey.seed="$2"
}

if [ "${1:-}" = valkey ]; then
  valkey "${2:-50}" "${3:-$(date +%s)000}"
  exit
fi

# Restores random times of a continuous backup, for $1 seeds from seed $2, with $3 MB of data.
archive() {
  local rounds=5 restores=50
  [ "$3" -lt 100 ] || rounds=1 restores=2
  debian_tool strace strace && install_object_store || return
  SEXTANT_SOAK=1 go test ./integration/system -count=1 -v -timeout 0 -run '^TestArchive$' -parallel "${SOAK_PARALLEL:-$(nproc)}" -archive.seeds="$1" \
    -system.seed="$2" -archive.mb="$3" -archive.rounds=$rounds -archive.restores=$restores -archive.outage=1m
}

standby() {
  go test ./integration/cluster -count="$1" -v -timeout 0 -run '^TestANewStandbyIsBackedUpWithoutAStall$' -standby.busy=$((2 * $(nproc)))
}

if [ "${1:-}" = standby ]; then
  standby "${2:-100}"
  exit
fi

# Compares the arm64 binary, under emulation, with the native one.
arm64() (
  debian_tool qemu-user qemu-aarch64 && dir=$(mktemp -d) || exit
  trap 'rm -rf "$dir"' EXIT
  GOARCH=arm64 CGO_ENABLED=0 go build -o "$dir/arm64" ./cmd/sextant || exit
  printf '#!/bin/bash\nexec qemu-aarch64 %q "$@"\n' "$dir/arm64" >"$dir/sextant"
  chmod +x "$dir/sextant"
  go test ./integration/compat -count=1 -v -run '^TestArm64$' -arm64="$dir/sextant"
)

# Plants each bug of scripts/mutants whose name matches $1 in a copy of the tree, and fails unless the tests that it names fail.
mutants() (
  install_peers || exit
  dir=$(mktemp -d) || exit
  trap 'rm -rf "$dir"' EXIT
  git ls-files -z --cached --others --exclude-standard | xargs -0 cp --parents -t "$dir" && cd "$dir" && git init -q || exit
  unset SEXTANT_SOAK
  export SEXTANT_TEST_SAMPLE=1 # as in scripts/test.sh
  GOFLAGS+=" -ldflags=-w" # links faster
  go build -o correct-server ./cmd/sextant || exit
  run_tests() { SEXTANT_TEST_BINARY=$dir/$1 go test -count=1 -vet=off -failfast "${tests[@]}" >output 2>&1; }
  failed=0
  declare -A passes # the tests that have passed without a bug
  for patch in scripts/mutants/*.patch; do
    name=$(basename "$patch" .patch)
    [[ $name =~ $1 ]] || continue
    read -ra tests < <(sed -n 's/^Tests: //p' "$patch")
    [ -n "${passes[${tests[*]}]:-}" ] || run_tests correct-server || { echo "$name: the tests fail without the bug"; tail output; exit 1; }
    passes[${tests[*]}]=1
    git apply "$patch" && rm -f mutant-server || exit
    # Only tests that call proc.Main run the server.
    if grep -qs 'proc\.Main' "${tests[0]}"/*_test.go; then go build -o mutant-server ./cmd/sextant || exit; fi
    run_tests mutant-server || true
    if caught=$(grep -m1 -e '^--- FAIL' output); then
      echo "$name: caught by ${caught#*: }"
      grep -m2 -E '^\s+(Error|Messages):' output | cut -c1-160 || true
    else
      echo "$name: SURVIVED"
      tail output
      failed=1
    fi
    git apply -R "$patch" || exit
  done
  exit $failed
)

if [ "${1:-}" = mutants ]; then
  mutants "${2:-.}"
  exit
fi
if [ "${1:-}" = arm64 ]; then
  arm64
  exit
fi
if [ "${1:-}" = system ]; then
  system "${2:-200}" "${3:-$(date +%s)000}"
  exit
fi
if [ "${1:-}" = archive ]; then
  archive "${2:-10}" "${3:-$(date +%s)000}" "${4:-1}"
  exit
fi
if [ "${1:-}" = deploy ]; then
  deploy "${2:-.}"
  exit
fi
if [ "${1:-}" = containers ]; then
  exec scripts/test-containers.sh "${2:-.}"
fi
if [ "${1:-}" = fuzz ]; then
  fuzz "${2:-10s}" "${3:-.}"
  exit
fi
if [ "${1:-}" = matrix ]; then
  matrix "${2:-}" "${3:-$(date +%s)}"
  exit
fi

duration=${1:-10m}
seed=${2:-$(date +%s)000000}
export SEXTANT_SOAK=1 SOAK_DIR=${SOAK_DIR:-$(mktemp -d /tmp/sextant-soak.XXXXXX)}
install_peers
echo "seeds from $seed for $duration; failures go to $SOAK_DIR"

set -m # gives the simulator its own process group, for the trap
sweep "$duration" "$seed" . </dev/null &
simulator=$!
set +m
trap 'kill -- -$simulator 2>/dev/null || true' EXIT

status=0
go test ./integration/availability -count=1 -v -timeout 0 -diff.duration="$duration" -diff.seed="$seed" -diff.steps=40 || status=1
wait $simulator || status=1
sweep 1h $((seed + 500000)) . || status=1
go test ./cluster/sim -count=1 -timeout 0 || status=1
go test ./integration/cluster -count=1 -timeout 0 -run TestCrossShardUnderFaults -crossshard.rounds=20 || status=1
go test ./integration/cluster -count=1 -timeout 0 -run TestCrossShardUnderFaults -crossshard.rounds=3 -crossshard.delay=10ms || status=1
go test ./integration/cluster -count=1 -timeout 0 -run 'Test(Import|Archive)OfRandomWrites' -import.seed="$seed" -import.seeds=20 -import.rounds=20 || status=1
go list ./... | grep -Ev '/integration/|/cluster/(core|sim)$' | CGO_ENABLED=1 xargs go test -race -count=1 -timeout 0 || status=1
go test ./cluster/node -count=1 -run TestKillNine || status=1
go test ./cmd/sextant -count=1 -run RollingRestart || status=1
go test ./integration/{cluster,oneserver} -count=1 -p 1 -run 'TestFailoverUnderLoad|TestUnfitReplicasDelayNoCommand|TestReadsLeaveACopy|TestReadsThroughFailovers' || status=1
whole || status=1
env -u SEXTANT_SOAK SEXTANT_EVENT_LOOPS=1 go test ./integration/... -count=1 -p 1 -timeout 0 || status=1
go test ./integration/compat -count=1 -timeout 0 -sequences 3000 || status=1
go test ./integration/compat -count=1 -timeout 0 -sequences 3000 -endpoint || status=1
go test ./integration/memory -count=1 -v -timeout 0 || status=1
budget . || status=1
costs 400 || status=1
parity 100 "$seed" || status=1
stress 200 "$seed" "" || status=1
valkey 50 "$seed" || status=1
search 100 || status=1
compact . || status=1
clients 5 || status=1
suites . || status=1
apps . 1 || status=1
apps '^[^m]' 3 || status=1 # all but "manual"
system 200 "$seed" || status=1
go test ./integration/cluster -count=1 -timeout 0 -run 'TestStandby|TestSwitchover' -import.seed="$seed" -standby.rounds=20 || status=1
standby 100 || status=1
archive 10 "$seed" 1 || status=1
archive 1 "$seed" 2048 || status=1
matrix "" "$seed" || status=1
mutants . || status=1
fuzz 10s . || status=1
deploy . || status=1
scripts/test-containers.sh || status=1
arm64 || status=1
exit $status
