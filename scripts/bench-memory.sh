#!/usr/bin/env bash
# Prints one server's RSS growth per item for several data types; see docs/reference/performance.md.
# Needs Linux and redis-cli.
#
#   scripts/bench-memory.sh ./sextant server
#   scripts/bench-memory.sh redis-server
set -euo pipefail
(($#)) || { echo "usage: scripts/bench-memory.sh SERVER [ARG...]" >&2; exit 2; }
server=("$@") work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT

rss() { awk '/^VmRSS/ { print $2 }' "/proc/$1/status"; }

# measure NAME COUNT FORMAT sends COUNT commands to a new server. FORMAT gets the item's number twice.
measure() {
  "${server[@]}" --port 0 --unixsocket "$work/sock" --dir "$work" --save '' >"$work/log" 2>&1 &
  local pid=$! deadline=$((SECONDS + 30)) before
  until redis-cli -s "$work/sock" PING &>/dev/null; do
    { kill -0 $pid 2>/dev/null && ((SECONDS < deadline)); } || { cat "$work/log" >&2; exit 1; }
    sleep 0.1
  done
  before=$(rss $pid)
  # Send RESP as clients do: Redis uses more memory for the strings of inline commands.
  awk -v n="$2" -v f="$3" 'BEGIN {
    for (i = 0; i < n; i++) {
      count = split(sprintf(f, i, i), args, " ")
      printf "*%d\r\n", count
      for (j = 1; j <= count; j++) printf "$%d\r\n%s\r\n", length(args[j]), args[j]
    }
  }' | redis-cli -s "$work/sock" --pipe >/dev/null
  sleep 3
  echo "| $1 | $2 | $((($(rss $pid) - before) * 1024 / $2)) |"
  kill $pid
  wait $pid
}

printf '| Item | Count | Bytes |\n|---|--:|--:|\n'
measure "64-byte string" 1000000 "SET key:%012d %064d"
measure "Integer" 1000000 "SET key:%012d %d"
measure "Hash of 8 fields" 200000 "HSET key:%012d $(printf 'field%d value:0123456789 ' {1..8})"
measure "List of 20 elements" 200000 "RPUSH key:%012d $(printf 'element:%08d ' {1..20})"
measure "Set of 20 integers" 200000 "SADD key:%012d $(echo {1..20})"
measure "Sorted set of 20 members" 200000 "ZADD key:%012d $(printf '1 member:%09d ' {1..20})"
measure "Field of one large hash" 1000000 "HSET key field:%010d value:%010d"
measure "Member of one large sorted set" 1000000 "ZADD key %d member:%09d"
