#!/usr/bin/env bash
# Regenerates the profile for profile-guided optimization. It merges CPU profiles of a standalone server, and of a primary and its
# replica in the production configuration of bench.sh, including a snapshot and a restart, of paced clusters and of the broad workloads.
# Run it on an idle machine after the request path has changed, and measure before committing.
#
#   scripts/profile.sh [file]     default: cmd/sextant/default.pgo
set -euo pipefail
. "$(dirname "$0")/bench-lib.sh"
. "$(dirname "$0")/bench-paced.sh"
out=${1:-$root/cmd/sextant/default.pgo}
go build -C "$root" -pgo=off -o "$work/sextant" ./cmd/sextant

# serve SERVER PROFILE OPTIONS...
serve() { SEXTANT_CPUPROFILE=$work/$2.prof start "$1" "$work/sextant" "${@:3}"; }

exercise() {
  local workload bench=(redis-benchmark -p "$port" -q -r 100000 -P 16 -n 100000)
  for workload in SET GET SET GET 'SET EX' HSET MSET MGET 'Lua token bucket' 'Lua table loop'; do
    load 0 "$workload" 16 --milliseconds 1200
  done
  for workload in SET GET; do load 0 "$workload" 1 --milliseconds 1500; done
  "${bench[@]}" -d 64 -t incr,lpush,rpush,lpop,rpop,sadd,hset,spop,zadd,zpopmin,lrange_100
  "${bench[@]}" hget myhash element:__rand_int__
  "${bench[@]}" zadd ranking __rand_int__ element:__rand_int__
  "${bench[@]}" zrange ranking 0 20 withscores
  "${bench[@]}" hset user:__rand_int__ name value age 20 city somewhere
  "${bench[@]}" hgetall user:__rand_int__
  "${bench[@]}" del key:__rand_int__
} >/dev/null

serve 0 standalone
exercise
cli 0 BGSAVE >/dev/null
await 0 rdb_bgsave_in_progress:0 INFO persistence
stop_all TERM

tag='{m}'
serve 0 primary "${production[@]}"
serve 1 replica "${production[@]}"
own_slots 0
add_replica 0 1
exercise
stop 1 TERM
serve 1 restart "${production[@]}"
stop 1 TERM
stop_all TERM

profiles=$work/paced paced_start 0 "$work/sextant" --event-loops 1
profiles=$work/paced paced_start 1 "$work/sextant" --event-loops 4 --cluster-consistency strict --io-uring no
for cluster in 0 1; do
  paced_fill $cluster
  paced_load $cluster plain 10000 10000
  paced_load $cluster wait 10000 5000
  paced_persist $cluster everysec
  paced_load $cluster plain 10000 8000
done >/dev/null
stop_all TERM

SEXTANT_CPUPROFILE=$work/broad.prof start_broad 0 "$work/sextant"
sweep -rounds 2 "Sextant=$work/0/sock" 2>/dev/null || die "the broad workloads failed"
stop_all TERM

# Naming the binary replaces its temporary path in the profile.
(cd "$work" && go tool pprof -proto -symbolize=none -output merged sextant ./*.prof)
cp "$work/merged" "$out"
ls -l "$out"
