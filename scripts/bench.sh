#!/usr/bin/env bash
# Compares Sextant with Redis and Valkey and prints Markdown tables; see docs/reference/performance.md.
# Needs Linux, Go, a C compiler, openssl, ss, redis-cli and redis-benchmark.
#
#   scripts/bench.sh [--quick] [--write] [SERVER...]
#
#   --quick   three rounds on 500,000 keys, instead of fifteen on a million, and shorter idle periods
#   --write   also replace the results in docs/reference/performance.md and docs/reference/performance.svg
#   SERVER    Redis or Valkey binaries; by default those that scripts/test.sh installs
#
# Environment: SEXTANT (binary), ROUNDS, MILLISECONDS (per run), KEYS, IO_THREADS, PORT (first of 60),
# SUITES (any of: broad paced production standalone bullmq persistence idle costs values), ONLY (a regular expression that selects broad workloads).
set -euo pipefail
. "$(dirname "$0")/bench-lib.sh"
. "$(dirname "$0")/bench-paced.sh"
. "$(dirname "$0")/bench-values.sh"

rounds=15 ms=300 write=
while (($#)); do
  case $1 in
    --quick) rounds=3 keys=${KEYS:-500000} ;;
    --write) write=yes ;;
    -*) die "usage: scripts/bench.sh [--quick] [--write] [SERVER...]" ;;
    *) break ;;
  esac
  shift
done
cpus=$(nproc)
host="$cpus CPUs ($(sed -n '/^model name/{s/.*: //p;q}' /proc/cpuinfo)), $(uname -sm)"
rounds=${ROUNDS:-$rounds} ms=${MILLISECONDS:-$ms} io_threads=${IO_THREADS:-$((cpus < 4 ? 2 : cpus > 16 ? 8 : cpus / 2))}
suites=${SUITES:-broad paced production standalone bullmq persistence idle costs values}
positive ROUNDS "$rounds"
positive MILLISECONDS "$ms"
positive IO_THREADS "$io_threads"
for suite in $suites; do [[ $suite =~ ^(broad|paced|production|standalone|bullmq|persistence|idle|costs|values)$ ]] || die "unknown suite $suite"; done
if ((!$#)); then
  peers=$(. "$root/scripts/lib.sh" && install_peers >&2 && echo "$SEXTANT_PEERS")
  set -- "$peers"/redis-server=*/bin/redis-server "$peers"/valkey-server=*/bin/valkey-server
fi
need "$@"
sextant=${SEXTANT:-$work/sextant}
[[ ${SEXTANT:-} ]] || go build -C "$root" -pgo=auto -o "$sextant" ./cmd/sextant

# Each peer runs twice, without and with I/O threads. For Sextant, io-threads 1 is the automatic default.
names=(Sextant) programs=("$sextant") threads=(1)
for server; do
  name=$("$server" --version | sed -E 's/ server v=([^ ]+).*/ \1/')
  names+=("$name" "$name") programs+=("$server" "$server") threads+=(1 "$io_threads")
done

start_one() { start "$1" "${programs[$1]}" --io-threads "${threads[$1]}" "${@:2}"; }
cpu() { cli "$1" INFO cpu | awk -F: '/^used_cpu_(sys|user):/ { s += $2 } END { printf "%.6f", s }'; }
since() { awk -v a="$1" -v b="$EPOCHREALTIME" 'BEGIN { print b - a }'; }

# each FUNCTION ARGUMENTS... calls FUNCTION SERVER ARGUMENTS... for every server; turns does so once per round, in rotating order.
each() { local i; for i in "${!names[@]}"; do "$1" "$i" "${@:2}"; done; }
turns() {
  local round turn
  for ((round = 0; round < rounds; round++)); do
    for turn in "${!names[@]}"; do "$1" $(((turn + round) % ${#names[@]})) "${@:2}"; done
  done
}

samples=$work/samples

# record SERVER TABLE ROW VALUE
record() { printf '%s\t' "$2" "$3" "${names[$1]}" "${threads[$1]}" && echo "$4"; } >>"$samples"

# figures SERVER COMMAND... runs a load generator and sets rate, cost (CPU µs per request) and p99. If the caller has set
# charged[SERVER], the cost starts at that CPU time, so it includes the work that the previous turn left behind, such as its fsync.
figures() {
  local before after
  before=${charged[$1]:-$(cpu "$1")}
  "${@:2}" >"$work/report" || return
  after=$(cpu "$1")
  [[ ! ${charged[$1]:-} ]] || charged[$1]=$after
  read -r rate cost p99 < <(awk -v a="$before" -v b="$after" '/requests completed/ { n = $1 } /throughput summary/ { rate = $3 }
    /avg +min/ { getline; p99 = $5 } END { print rate + 0, (b - a) * 1e6 / n, p99 }' "$work/report")
}

# measure SERVER WORKLOAD DEPTH
measure() {
  local row="${suite^} $2"
  (($3 > 1)) || row+=", no pipeline"
  figures "$1" load "$@" --milliseconds "$ms"
  record "$1" cpu "$row" "$cost"
  record "$1" rate "$row" "$rate"
  (($3 > 1)) || record "$1" time "$row: p99, ms" "$p99"
}

# I/O threads cannot lower a peer's CPU per command, so this suite leaves them out.
suite_broad() {
  local i servers=()
  for i in "${!names[@]}"; do
    ((threads[i] == 1)) || continue
    start_broad "$i" "${programs[i]}"
    servers+=("${names[i]}=$work/$i/sock")
  done
  {
    echo "$host, medians of $(((rounds + 2) / 2)) rounds."
    echo
    sweep -rounds $(((rounds + 2) / 2)) -only "${ONLY:-}" -plot "$work/broad.svg" "${servers[@]}"
  } >"$work/broad"
}

# insert SERVER WORKLOAD writes every key once. The turns that follow only overwrite, which is cheaper.
insert() {
  local requests=$keys
  [[ $2 != MSET ]] || requests=$(((keys + 9) / 10))
  figures "$1" load "$1" "$2" 16 -n "$requests" --sequence 0
  record "$1" cpu "Production $2, new keys" "$cost"
}

suite_production() {
  local tag='{m}' workload charged i
  each start_one "${production[@]}"
  each own_slots
  for workload in SET GET 'SET EX' HSET MSET MGET; do
    charged=()
    [[ $workload == *GET ]] || each insert "$workload"
    for i in "${!names[@]}"; do charged[i]=$(cpu "$i"); done
    turns measure "$workload" 16
  done
}

suite_standalone() {
  local workload
  each start_one
  each fill MSET
  for workload in SET GET MSET 'Lua token bucket' 'Lua table loop'; do turns measure "$workload" 16; done
  for workload in SET GET; do turns measure "$workload" 1; done
}

# A peer's failed run is repeated, because Valkey 9.1.0 sometimes ends one with a lock mismatch.
bullmq_jobs() {
  local failures=0
  until NODE_PATH=$work/node_modules figures "$1" node "$root/scripts/bench-bullmq.js" $((port + $1)) $((ms * 16)); do
    (($1 > 0 && ++failures < 8)) || die "BullMQ failed on ${names[$1]}"
    echo "BullMQ failed on ${names[$1]}; repeating the run" >&2
    cli "$1" FLUSHALL >/dev/null
  done
  record "$1" cpu 'BullMQ job' "$cost"
}

suite_bullmq() {
  command -v npm >/dev/null || { echo "skipping BullMQ: npm not found" >&2; return; }
  npm install --silent --ignore-scripts --prefix "$work" bullmq@6.9.0 ioredis@6.2.0 >&2 || die "npm could not install BullMQ"
  each start_one
  turns bullmq_jobs
}

restart() {
  stop "$1" TERM
  local began=$EPOCHREALTIME
  start_one "$@"
  record "$1" time 'Start from AOF, s' "$(since "$began")"
  (($(cli "$1" DBSIZE) == keys)) || die "${names[$1]} lost keys in a restart"
}

# The load ends when the dump appears. Polling for the file disturbs the server less than polling INFO.
save_under_load() {
  rm -f "$work/$1/dump.rdb"
  load "$1" SET 1 --milliseconds 120000 --until "$work/$1/dump.rdb" >"$work/report" &
  local generator=$! began=$EPOCHREALTIME
  cli "$1" BGSAVE >/dev/null
  wait $generator
  [[ -e $work/$1/dump.rdb ]] || die "${names[$1]} did not finish BGSAVE"
  record "$1" time 'BGSAVE under load, s' "$(since "$began")"
  record "$1" time 'SET during BGSAVE: p99.9, ms' "$(awk '/^99.900%/ { print $3 }' "$work/report")"
  record "$1" rate 'SET during BGSAVE, no pipeline' "$(awk '/throughput summary/ { print $3 }' "$work/report")"
  await "$1" rdb_bgsave_in_progress:0 INFO persistence
}

suite_persistence() {
  local aof=(--appendonly yes --auto-aof-rewrite-percentage 0)
  each start_one "${aof[@]}"
  each fill SET
  turns restart "${aof[@]}"
  each cli CONFIG SET appendonly no >/dev/null
  turns save_under_load
}

# cpu_ns sums the CPU time of all running servers without sending them a request.
cpu_ns() { local pid; for pid in "${pids[@]}"; do cat /proc/"$pid"/task/*/schedstat; done | awk '{ s += $1 } END { printf "%.0f", s }'; }

# bus_bytes prints the bytes that the bus connections of the sixty nodes have received.
bus_bytes() {
  local first=$((port + 10000)) last=$((port + 10059))
  ss -Htin "( sport >= :$first and sport <= :$last ) or ( dport >= :$first and dport <= :$last )" |
    awk -v RS='[[:space:]]+' -F: '$1 == "bytes_received" { sum += $2 } END { printf "%.0f\n", sum }'
}

# idle_cluster SERVER forms a cluster of 30 primaries and 30 replicas. I/O threads cannot help an idle node.
idle_cluster() {
  ((threads[$1] == 1)) || return 0
  local shards=30 window=$((rounds < 15 ? 5 : 15)) i began before received
  for ((i = 0; i < 2 * shards; i++)); do start $i "${programs[$1]}" --cluster-enabled yes; done
  began=$EPOCHREALTIME
  for ((i = 0; i < shards; i++)); do cli $i CLUSTER ADDSLOTSRANGE $((16384 * i / shards)) $((16384 * (i + 1) / shards - 1)); done >/dev/null
  for ((i = 1; i < 2 * shards; i++)); do cli $i CLUSTER MEET 127.0.0.1 "$port"; done >/dev/null
  for ((i = 0; i < shards; i++)); do await $((shards + i)) OK CLUSTER REPLICATE "$(cli $i CLUSTER MYID)"; done
  for ((i = 0; i < 2 * shards; i++)); do
    await $i "cluster_known_nodes:$((2 * shards))" CLUSTER INFO
    await $i cluster_state:ok CLUSTER INFO
    ((i < shards)) || await $i master_link_status:up INFO replication
  done
  record "$1" time 'Sixty nodes: formation, s' "$(since "$began")"
  sleep $window
  began=$EPOCHREALTIME received=$(bus_bytes)
  before=$(cpu_ns)
  sleep $window
  record "$1" time 'Sixty nodes: idle CPU per node, ms/s' "$(awk "BEGIN { print ($(cpu_ns) - $before) / 1e6 / $window / (2 * $shards) }")"
  record "$1" time 'Sixty nodes: idle bus traffic per node, KB/s' \
    "$(awk "BEGIN { print ($(bus_bytes) - $received) / 1e3 / $(since "$began") / (2 * $shards) }")"
  stop_all KILL
}

suite_idle() { each idle_cluster; }

# record_cost OFF_OR_ON FEATURE DEPTH
record_cost() {
  record "$1" cost "$2, pipeline $3: requests/s" "$rate"
  record "$1" cost "$2, pipeline $3: CPU µs" "$cost"
}

strict_cost() {
  figures "$1" load "$1" SET "$2" --milliseconds "$ms"
  record_cost "$1" 'Strict mode' "$2"
}

tls_cost() {
  local to=(-p "$port")
  ((!$1)) || to=(-p $((port + 1)) --tls --cacert "$work/cert")
  figures 0 redis-benchmark "${to[@]}" -c 50 -P "$2" -r "$keys" -n $((ms * (80 + 50 * $2))) SET key:__rand_int__ "$value"
  record_cost "$1" TLS "$2"
}

suite_costs() {
  local names=(Off On) threads=(1 1) modes=(async strict) i
  for i in 0 1 2 3; do start $i "$sextant" "${production[@]}" --cluster-consistency "${modes[i % 2]}"; done
  each own_slots
  for i in 0 1; do add_replica $i $((i + 2)); done
  await 1 strict_replicas:1 INFO cluster
  each fill SET
  for i in 1 16; do turns strict_cost $i; done
  stop_all KILL
  start_tls 0 $((port + 1)) "$sextant"
  fill 0 SET
  for i in 1 16; do turns tls_cost $i; done
}

for suite in $suites; do
  echo "$SECONDS s: $suite" >&2
  "suite_$suite"
  stop_all KILL
done

if [[ -s $work/samples ]]; then
  {
    echo "$host, $keys keys, medians of $rounds rounds of $ms ms."
    echo "A peer's figure is the better of \`io-threads 1\` and \`io-threads $io_threads\`; † marks the latter."
    awk -v plot="$work/results.svg" -f "$root/scripts/bench-report.awk" "$work/samples"
  } >"$work/results"
fi

# report SECTION PLOT prints a section if it was measured, and with --write puts it and its plot into the manual.
report() {
  [[ -e $work/$1 ]] || return 0
  cat "$work/$1"
  [[ $write ]] || return 0
  install -m 644 "$work/$1.svg" "$root/docs/reference/$2"
  printf '\n![Ratio of Sextant to the better peer for each workload](%s)\n' "$2" >>"$work/$1"
  sed -i -e "/^<!-- $1 -->/,/^<!-- end of $1 -->/{/^<!--/!d}" -e "/^<!-- $1 -->/r $work/$1" "$root/docs/reference/performance.md"
}

report broad performance-broad.svg
report paced performance-paced.svg
report results performance.svg
