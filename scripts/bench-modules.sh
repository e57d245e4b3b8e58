#!/usr/bin/env bash
# Compares the CPU time and memory of JSON or Bloom filter commands with a server that has the module.
#
#   scripts/bench-modules.sh json|bloom SEXTANT SERVER MODULE
#
# SERVER is a valkey-server or redis-server, with its -cli and -benchmark programs beside it. MODULE is the module's shared
# library. PORT (default 7890) must be free, and REQUESTS (default 200000) is the length of each workload.
set -euo pipefail

[[ $# -eq 4 && $1 =~ ^(json|bloom)$ ]] || { sed -n '2,7s/^# \?//p' "$0"; exit 2; }
suite=$1 sextant=$2 server=$3 module=$4
port=${PORT:-7890} requests=${REQUESTS:-200000} keys=100000
dir=$(mktemp -d)
pid=
trap '[ -z "$pid" ] || kill "$pid"; rm -rf "$dir"' EXIT

document='{"id":48213,"name":"Example Customer","email":"customer@example.com","active":true,"balance":1234.56,'
document+='"address":{"street":"1 Example Street","city":"Springfield","zip":"12345"},"tags":["retail","priority","newsletter"],'
document+='"orders":[{"id":1001,"total":25.5,"items":3},{"id":1002,"total":99.99,"items":1},{"id":1003,"total":7.25,"items":2}]}'

cli() { "${server%-server}-cli" -p "$port" "$@"; }
ticks() { awk '{ print $14 + $15 }' "/proc/$pid/stat"; }
resident() { awk '/^RssAnon/ { print $2 * 1024 }' "/proc/$pid/status"; }

# Prints the server's CPU time per request.
workload() {
	local name=$1 before
	shift
	before=$(ticks)
	"${server%-server}-benchmark" -p "$port" -n "$requests" -r "$keys" -c 20 -P 32 -q "$@" >/dev/null 2>&1
	awk -v name="$name" -v ticks=$(($(ticks) - before)) -v hz="$(getconf CLK_TCK)" -v n="$requests" \
		'BEGIN { printf "  %-28s %6.2f us\n", name, ticks / hz * 1e6 / n }'
}

json() {
	local empty
	empty=$(resident)
	awk -v n="$keys" -v doc="$document" 'BEGIN {
		for (i = 0; i < n; i++) printf "*4\r\n$8\r\nJSON.SET\r\n$16\r\ndoc:%012d\r\n$1\r\n$\r\n$%d\r\n%s\r\n", i, length(doc), doc
	}' | cli --pipe >/dev/null
	printf '  %-28s %6d bytes\n' "resident memory per key" $((($(resident) - empty) / keys))
	workload "JSON.SET of a document" JSON.SET doc:__rand_int__ '$' "$document"
	workload "JSON.SET of a path" JSON.SET doc:__rand_int__ '$.address.city' '"Shelbyville"'
	workload "JSON.GET of a path" JSON.GET doc:__rand_int__ '$.address.city'
	workload "JSON.GET of a document" JSON.GET doc:__rand_int__
	awk -v n="$keys" 'BEGIN { printf "{"; for (i = 0; i < n; i++) printf "%s\"%012d\":{\"n\":0}", i ? "," : "", i; printf "}" }' |
		cli -x JSON.SET large '$' >/dev/null
	workload "JSON.SET in a large object" JSON.SET large '$["__rand_int__"].n' 7
}

bloom() {
	local empty items=100000000
	empty=$(resident)
	cli BF.RESERVE large 0.01 10000000 >/dev/null
	keys=$items workload "BF.ADD" BF.ADD large item:__rand_int__
	keys=$items workload "BF.EXISTS" BF.EXISTS large item:__rand_int__
	printf '  %-28s %6d KB\n' "large filter, resident" $((($(resident) - empty) / 1024))
	printf '  %-28s %6d KB\n' "large filter, MEMORY USAGE" $(($(cli MEMORY USAGE large) / 1024))
	empty=$(resident)
	awk -v n="$keys" 'BEGIN { for (i = 0; i < n; i++) printf "BF.ADD filter:%012d item\r\n", i }' | cli --pipe >/dev/null
	printf '  %-28s %6d bytes\n' "default filter, resident" $((($(resident) - empty) / keys))
	printf '  %-28s %6d bytes\n' "default filter, MEMORY USAGE" "$(cli MEMORY USAGE filter:000000000000)"
	workload "BF.ADD, default filters" BF.ADD filter:__rand_int__ item:__rand_int__
	workload "BF.EXISTS, default filters" BF.EXISTS filter:__rand_int__ item:__rand_int__
}

measure() {
	echo "$1"
	shift
	"$@" --bind 127.0.0.1 --port "$port" --dir "$dir" --save '' >"$dir/log" 2>&1 &
	pid=$!
	until [ "$(cli PING 2>/dev/null)" = PONG ]; do
		kill -0 "$pid" || { pid=; cat "$dir/log"; exit 1; }
		sleep 0.1
	done
	if [ "$suite" = json ]; then json; else bloom; fi
	if cli INFO errorstats | grep errorstat_; then exit 1; fi
	kill "$pid"
	wait "$pid" || true
	pid=
}

measure Sextant "$sextant" server
measure Reference "$server" --loadmodule "$module"
