#!/usr/bin/env bash
# Compares the endpoint of a three-shard cluster with nutcracker (twemproxy) in front of three Redis servers, and prints a Markdown
# table; see docs/reference/endpoint.md. Needs what bench.sh needs.
#
# Environment: SEXTANT (binary), REDIS (binary), ROUNDS, REQUESTS (per run without pipelining), KEYS, PORT (first of 20).
# BASELINE names another Sextant binary, whose ordinary port is then compared too.
set -euo pipefail
KEYS=${KEYS:-100000}
. "$(dirname "$0")/bench-lib.sh"
rounds=${ROUNDS:-7} requests=${REQUESTS:-50000}
positive ROUNDS "$rounds"
positive REQUESTS "$requests"
{
  IFS= read -r redis
  IFS= read -r nutcracker
} < <(
  . "$root/scripts/lib.sh"
  cd "$root" && install_peers >&2 && debian_tool nutcracker nutcracker >&2
  echo "${REDIS:-$SEXTANT_PEERS/redis-server=8.8.0/bin/redis-server}"
  command -v nutcracker || echo nutcracker
)
need "$redis" "$nutcracker"
sextant=${SEXTANT:-$work/sextant}
[[ ${SEXTANT:-} ]] || go build -C "$root" -pgo=auto -o "$sextant" ./cmd/sextant

# A setup has a name, the server number that gives the client's port, and the servers whose CPU time counts.
names=('Sextant endpoint' 'nutcracker and Redis') entries=(10 6) members=('0 1 2' '3 4 5 6')
for i in 0 1 2; do
  start $i "$sextant" --cluster-enabled yes --cluster-endpoint-port $((port + 10 + i)) --cluster-endpoint-parallel yes
  start $((3 + i)) "$redis"
done
"$sextant" cluster create 127.0.0.1:{"$port",$((port + 1)),$((port + 2))} --replicas 0 --yes >"$work/create" 2>&1 ||
  die "$(cat "$work/create")"
mkdir "$work/6"
cat >"$work/6/conf.yml" <<YAML
bench:
  listen: 127.0.0.1:$((port + 6))
  redis: true
  hash: fnv1a_64
  distribution: ketama
  servers:
$(for i in 3 4 5; do echo "    - 127.0.0.1:$((port + i)):1"; done)
YAML
"$nutcracker" -c "$work/6/conf.yml" -o "$work/6/log" -a 127.0.0.1 -s $((port + 16)) &
pids[6]=$!
until redis-cli -p $((port + 6)) PING >/dev/null 2>&1; do
  kill -0 "${pids[6]}" || die "nutcracker: $(cat "$work/6/log")"
  sleep 0.02
done
if [[ ${BASELINE:-} ]]; then
  start 7 "$sextant" --cluster-enabled yes --cluster-endpoint-port $((port + 17))
  start 8 "$BASELINE" --cluster-enabled yes
  own_slots 7
  own_slots 8
  names+=('Ordinary port' 'Ordinary port, baseline') entries+=(7 8) members+=(7 8)
fi

# cpu_ns SERVER... is the time that all their threads have run.
cpu_ns() { for i; do cat /proc/"${pids[$i]}"/task/*/schedstat; done | awk '{ s += $1 } END { printf "%.0f", s }'; }
median() { sort -g | awk '{ v[NR] = $1 } END { printf "%.2f", v[int((NR + 1) / 2)] }'; }

for entry in "${entries[@]}"; do fill "$entry" SET; done
echo "| Workload |$(printf ' %s |' "${names[@]}")"
echo "|---|$(printf -- '---|%.0s' "${names[@]}")"
for depth in 1 16; do
  for workload in GET SET; do
    n=$((depth == 1 ? requests : 8 * requests))
    rm -f "$work"/result-*
    for ((round = 0; round < rounds; round++)); do
      for s in "${!names[@]}"; do
        read -ra servers <<<"${members[s]}"
        before=$(cpu_ns "${servers[@]}")
        p99=$(load "${entries[s]}" "$workload" "$depth" -n "$n" | awk '/p99/ { getline; print $5 }')
        echo "$((($(cpu_ns "${servers[@]}") - before) / n))e-3 $p99" >>"$work/result-$s"
      done
    done
    printf '| %s, pipeline %d |' "$workload" "$depth"
    for s in "${!names[@]}"; do
      printf ' %s µs, %s ms |' "$(cut -d' ' -f1 "$work/result-$s" | median)" "$(cut -d' ' -f2 "$work/result-$s" | median)"
    done
    echo
  done
done
