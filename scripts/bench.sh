#!/usr/bin/env bash
# Compares Sextant with Redis and Valkey and prints Markdown tables; see docs/reference/performance.md. Needs Linux.
#
#   scripts/bench.sh [--quick] [--write] [SERVER...]
#
#   --quick   three rounds on 500,000 keys, instead of fifteen on a million
#   --write   also replace the results in docs/reference/performance.md
#   SERVER    binaries to compare with; by default the Redis and Valkey that scripts/test.sh installs
#
# Environment: SEXTANT (binary), ROUNDS, MILLISECONDS (per turn), KEYS, IO_THREADS, PORT (first of 200),
#   SUITES    any of: broad paced production standalone loops bullmq persistence idle costs values memory endpoint queries json bloom series
#   ONLY      a regular expression that selects workloads
#   MODULE    the peer's module for the suite json, bloom or series; these run only on request
#   RECORDS   a Debian package list for the suite values; by default that of `apt-cache dumpavail`
set -euo pipefail
caller=$PWD
cd "$(dirname "$0")/.."
root=$PWD
. scripts/lib.sh
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

flags=(-dir "$work")
while [[ ${1:-} == -* ]]; do
  case $1 in
    --quick) flags+=(-rounds 3 -keys 500000) ;;
    --write) flags+=(-write "$root/docs/reference/performance.md") ;;
    *) echo "usage: scripts/bench.sh [--quick] [--write] [SERVER...]" >&2 && exit 2 ;;
  esac
  shift
done
for variable in SUITES ONLY ROUNDS MILLISECONDS KEYS IO_THREADS PORT MODULE RECORDS; do
  flag=${variable,,}
  [[ ! ${!variable:-} ]] || flags+=("-${flag/_/-}" "${!variable}")
done

{
  if ((!$#)); then
    install_peers
    set -- "$SEXTANT_PEERS"/redis-server=*/bin/redis-server "$SEXTANT_PEERS"/valkey-server=*/bin/valkey-server
  fi
  [[ ${SUITES:-bullmq} != *bullmq* ]] || install_node_apps
  [[ ${SUITES:-endpoint} != *endpoint* ]] || debian_tool nutcracker nutcracker
  [[ ${SUITES:-idle} != *idle* ]] || debian_tool iproute2 ss
  [[ ${SEXTANT:-} ]] || go build -pgo=auto -o "$work/sextant" ./cmd/sextant
  go build -o "$work/bench" ./scripts/bench
} >&2
cd "$caller"
"$work/bench" "${flags[@]}" "${SEXTANT:-$work/sextant}" "$@"
