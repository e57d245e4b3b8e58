#!/usr/bin/env bash
# Compares Sextant with other servers and prints a Markdown table; see docs/performance.md.
# Needs Linux, Go, a C compiler and redis-cli.
#
#   [ROUNDS=5] [REQUESTS=100000] [PORT=7900] [SEXTANT=binary] scripts/bench.sh SERVER...
set -euo pipefail
export LC_ALL=C
root=$(cd "$(dirname "$0")/.." && pwd)
rounds=${ROUNDS:-5} requests=${REQUESTS:-100000} port=${PORT:-7900} keys=100000

die() { echo "bench.sh: $*" >&2; exit 1; }
(($#)) || die "usage: scripts/bench.sh REDIS_OR_VALKEY_SERVER..."
for n in "$rounds" "$requests" "$port"; do
  [[ $n =~ ^[1-9][0-9]*$ ]] || die "ROUNDS, REQUESTS and PORT must be positive integers"
done
for program in cc redis-cli "$@"; do command -v -- "$program" >/dev/null || die "$program not found"; done

work=$(mktemp -d)
pids=() names=()
trap 'kill "${pids[@]}" 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cc -O2 -o "$work/load" "$root/scripts/lightbench.c"
[[ ${SEXTANT:-} ]] || go build -C "$root" -pgo=auto -o "$work/sextant" ./cmd/sextant

# Control commands use a private socket, so an unrelated server on the port is never written to.
cli() { redis-cli -s "$work/$1.sock" "${@:2}" | tr -d '\r'; }
cpu() { cli "$1" INFO cpu | awk -F: '/^used_cpu_(sys|user):/ { s += $2 } END { printf "%.6f", s }'; }

start() {
  local i=${#pids[@]} deadline=$((SECONDS + 30))
  names+=("$1")
  "${@:2}" --bind 127.0.0.1 --port $((port + i)) --unixsocket "$work/$i.sock" --dir "$work" --save '' >"$work/log$i" 2>&1 &
  pids+=($!)
  until [[ $(cli "$i" PING 2>/dev/null) == PONG ]]; do
    kill -0 $! 2>/dev/null && ((SECONDS < deadline)) || die "$1 did not start: $(tail -3 "$work/log$i")"
    sleep 0.1
  done
}

# load SERVER COMMAND DEPTH COUNT prints requests per second.
load() {
  local pair=(key:__rand_int__ "$(printf 'x%.0s' {1..64})") args=() out
  case $2 in
    GET) args=("${pair[0]}") ;;
    SET) args=("${pair[@]}") ;;
    MSET) for _ in {1..10}; do args+=("${pair[@]}"); done ;;
  esac
  out=$("$work/load" -p $((port + $1)) -c 50 -P "$3" -n "$4" -r $keys "$2" "${args[@]}") || die "${names[$1]}: $out"
  awk '/throughput summary/ { print $3 }' <<<"$out"
}

median() { sort -g "$1" | awk '{ v[NR] = $1 } END { printf "%f", (v[int((NR + 1) / 2)] + v[int(NR / 2) + 1]) / 2 }'; }

start Sextant "${SEXTANT:-$work/sextant}" server
for server; do start "$("$server" --version | sed -E 's/ server v=([^ ]+).*/ \1/')" "$server"; done
for i in "${!names[@]}"; do load "$i" MSET 16 $keys >/dev/null; done

# Command, pipeline depth, and the multiple of REQUESTS to send.
workloads=("SET 1 2" "GET 1 2" "MSET 1 1" "SET 16 15" "GET 16 15" "MSET 16 3")
for ((round = 1; round <= rounds; round++)); do
  echo "round $round of $rounds" >&2
  for w in "${!workloads[@]}"; do
    read -r command depth multiple <<<"${workloads[w]}"
    for turn in "${!names[@]}"; do
      i=$(((turn + round) % ${#names[@]})) count=$((requests * multiple))
      before=$(cpu $i)
      load $i "$command" "$depth" $count >>"$work/rate.$w.$i"
      awk -v a="$before" -v b="$(cpu $i)" -v n=$count 'BEGIN { print (b - a) * 1e6 / n }' >>"$work/cpu.$w.$i"
    done
  done
done

echo "$(nproc) CPUs ($(sed -n '/^model name/{s/.*: //p;q}' /proc/cpuinfo)), $(uname -sm), medians of $rounds rounds."
header="| Command | Pipeline |" rule="|---|---|"
for name in "${names[@]}"; do header+=" $name, requests/s | CPU µs/request |" rule+="--:|--:|"; done
printf '\n%s\n%s\n' "$header" "$rule"
for w in "${!workloads[@]}"; do
  read -r command depth _ <<<"${workloads[w]}"
  printf '| %s | %s |' "$command" "$depth"
  for i in "${!names[@]}"; do
    awk -v peer="$i" -v ours="$(median "$work/rate.$w.0")" -v rate="$(median "$work/rate.$w.$i")" -v cpu="$(median "$work/cpu.$w.$i")" \
      'BEGIN { printf " %.0f", rate; if (peer) printf " (%.2f×)", ours / rate; printf " | %.2f |", cpu }'
  done
  echo
done
printf "\nIn parentheses: Sextant's rate divided by that server's.\n"
