# Servers and workloads for bench.sh and profile.sh.
# shellcheck shell=bash
export LC_ALL=C
unset GOMAXPROCS # setting it changes how the event loops wait
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
port=${PORT:-7900} keys=${KEYS:-1000000}

die() { echo "${0##*/}: $*" >&2; exit 1; }
need() { local program; for program; do command -v -- "$program" >/dev/null || die "$program not found"; done; }
positive() { [[ $2 =~ ^[1-9][0-9]*$ ]] || die "$1 must be a positive integer"; }
positive PORT "$port"
positive KEYS "$keys"
need cc openssl redis-cli redis-benchmark

work=$(mktemp -d)
pids=()
trap 'stop_all KILL; rm -rf "$work"' EXIT

# shellcheck disable=SC2034 # for the scripts that source this file
production=(--cluster-enabled yes --appendonly yes --auto-aof-rewrite-percentage 0 --maxmemory 4gb --maxmemory-policy allkeys-lru)

# Control commands use a private socket, so an unrelated server on the port is never written to.
cli() { redis-cli -s "$work/$1/sock" "${@:2}" | tr -d '\r'; }

# await SERVER TEXT COMMAND... repeats a command until its reply contains TEXT.
await() {
  local deadline=$((SECONDS + 120))
  until [[ $(cli "$1" "${@:3}" 2>/dev/null) == *"$2"* ]]; do
    { kill -0 "${pids[$1]}" 2>/dev/null && ((SECONDS < deadline)); } || die "no '$2' from ${*:3}: $(tail -3 "$work/$1/log")"
    sleep 0.02
  done
}

# start NUMBER PROGRAM OPTIONS... starts a server on port + NUMBER and waits until it has loaded its data.
start() {
  mkdir -p "$work/$1"
  "${@:2}" --bind 127.0.0.1 --port $((port + $1)) --unixsocket "$work/$1/sock" --dir "$work/$1" --save '' >"$work/$1/log" 2>&1 &
  pids[$1]=$!
  await "$1" $'\nloading:0' INFO persistence
}

# start_tls NUMBER TLS_PORT PROGRAM OPTIONS... is start with a second port for TLS.
start_tls() {
  [[ -e $work/cert ]] ||
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout "$work/key" -out "$work/cert" 2>/dev/null
  start "$1" "${@:3}" --tls-port "$2" --tls-cert-file "$work/cert" --tls-key-file "$work/key" --tls-auth-clients no
}

# start_broad NUMBER PROGRAM starts a server for sweep.
start_broad() {
  start_tls "$1" $((port + 30 + $1)) "$2" "${production[@]}"
  own_slots "$1"
}

# sweep FLAGS... NAME=SOCKET... runs the broad workloads.
sweep() { go run -C "$root" ./scripts/sweep "$@"; }

# stop SERVER SIGNAL
stop() {
  { kill "-$2" "${pids[$1]}" && wait "${pids[$1]}"; } 2>/dev/null || true
  unset "pids[$1]"
}

# stop_all SIGNAL stops every server and deletes its data.
stop_all() {
  local i
  for i in "${!pids[@]}"; do stop "$i" "$1"; done
  rm -rf "${work:?}"/[0-9]*/
}

own_slots() {
  cli "$1" CLUSTER ADDSLOTSRANGE 0 16383 >/dev/null
  await "$1" OK SET ready 1
}

# add_replica PRIMARY REPLICA
add_replica() {
  cli "$1" CLUSTER MEET 127.0.0.1 $((port + $2)) >/dev/null
  await "$2" OK CLUSTER REPLICATE "$(cli "$1" CLUSTER MYID)"
  await "$2" master_link_status:up INFO replication
  await "$1" OK SET ready 1
}

token_bucket='local rate, size, now = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
local state = redis.call("HMGET", KEYS[1], "tokens", "time")
local tokens = math.min(size, (tonumber(state[1]) or size) + math.max(0, now - (tonumber(state[2]) or now)) * rate)
local allowed = tokens >= 1
if allowed then tokens = tokens - 1 end
redis.call("HSET", KEYS[1], "tokens", tokens, "time", now)
redis.call("EXPIRE", KEYS[1], 9999)
return allowed and 1 or 0'
table_loop='local t, sum = {}, 0
for i = 1, 100 do t[i] = i * 2 end
for _, v in ipairs(t) do sum = sum + v end
return sum'

value=$(printf 'x%.0s' {1..64})
tag=key # prefix of the keys of multi-key commands; a cluster needs a hash tag

# load SERVER WORKLOAD DEPTH LIGHTBENCH_OPTIONS... sends a workload from 50 clients and prints the generator's report.
load() {
  local args out
  case $2 in
    GET) args=(GET key:__rand_int__) ;;
    SET) args=(SET key:__rand_int__ "$value") ;;
    'SET EX') args=(SET ttl:__rand_int__ "$value" EX 9999) ;;
    HSET) args=(HSET hash:__rand_int__ field "$value") ;;
    MSET) args=(MSET) && for _ in {1..10}; do args+=("$tag:__rand_int__" "$value"); done ;;
    MGET) args=(MGET) && for _ in {1..10}; do args+=("$tag:__rand_int__"); done ;;
    'Lua token bucket') args=(-r 10000 EVALSHA "$(cli "$1" SCRIPT LOAD "$token_bucket")" 1 bucket:__rand_int__ 10 100 1700000000) ;;
    'Lua table loop') args=(EVALSHA "$(cli "$1" SCRIPT LOAD "$table_loop")" 1 key:__rand_int__) ;;
  esac
  out=$("$work/load" -p $((port + $1)) -c 50 -P "$3" -r "$keys" "${@:4}" "${args[@]}") || die "$2: $out"
  echo "$out"
}

# fill SERVER WORKLOAD writes every key of a workload once.
fill() {
  local requests=$keys
  [[ $2 != MSET ]] || requests=$(((keys + 9) / 10))
  load "$1" "$2" 64 -n "$requests" --sequence 0 >/dev/null
}

cc -O2 -o "$work/load" "$root/scripts/lightbench.c"
