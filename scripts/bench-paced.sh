# Six-node clusters below their capacity, for bench.sh and profile.sh. Cluster N consists of the servers 6N to 6N + 5.
# shellcheck shell=bash disable=SC2034,SC2154 # variables are shared with the sourcing script

# paced_start CLUSTER PROGRAM OPTIONS... starts the nodes and introduces them. If profiles is set, it is the prefix of their CPU profiles.
paced_start() {
  local first=$((6 * $1)) i
  for ((i = first; i < first + 6; i++)); do
    SEXTANT_CPUPROFILE=${profiles:+$profiles$i.prof} start $i "${@:2}" --cluster-enabled yes --maxmemory 1gb \
      --maxmemory-policy allkeys-lru --auto-aof-rewrite-percentage 0 --repl-diskless-sync-delay 0
  done
  for i in 0 1 2; do cli $((first + i)) CLUSTER ADDSLOTSRANGE $((5462 * i)) $((i < 2 ? 5462 * i + 5461 : 16383)); done
  for i in 1 2 3 4 5; do cli $((first + i)) CLUSTER MEET 127.0.0.1 $((port + first)); done
} >/dev/null

# paced_await CLUSTER TEXT COMMAND... is await for every node.
paced_await() { local i; for i in 0 1 2 3 4 5; do await $((6 * $1 + i)) "${@:2}"; done; }

# paced_fill CLUSTER attaches the replicas and writes the keys.
paced_fill() {
  local i primaries=($((6 * $1)) $((6 * $1 + 1)) $((6 * $1 + 2)))
  for i in "${primaries[@]}"; do await $((i + 3)) OK CLUSTER REPLICATE "$(cli "$i" CLUSTER MYID)"; done
  for i in "${primaries[@]}"; do
    await $((i + 3)) master_link_status:up INFO replication
    [[ $(cli "$i" CONFIG GET cluster-consistency) != *strict ]] || await "$i" strict_replicas:1 INFO cluster
  done
  paced_await "$1" cluster_state:ok CLUSTER INFO
  paced_load "$1" fill 0 1 >/dev/null
}

# paced_persist CLUSTER FSYNC_POLICY
paced_persist() {
  paced_await "$1" OK CONFIG SET appendonly yes appendfsync "$2"
  paced_await "$1" aof_rewrite_scheduled:0 INFO persistence
  paced_await "$1" aof_rewrite_in_progress:0 INFO persistence
}

# paced_load CLUSTER MODE RATE MILLISECONDS prints the CPU time of the six nodes in ms/s.
paced_load() {
  [[ -x $work/pacedbench ]] || cc -O2 -o "$work/pacedbench" "$root/scripts/pacedbench.c" -lm
  "$work/pacedbench" "${@:2}" $((port + 6 * $1)) "${pids[@]:6 * $1:6}"
}

# paced_row ROW MODE RATE [VARIANT_ROW VARIANT_CLUSTER] measures the compared clusters in turn. A variant of Sextant sends no WAIT, and
# shares the peers' samples.
paced_row() {
  local samples=$work/paced.samples round i cost
  for ((round = 0; round < paced_rounds; round++)); do
    for i in "${compared[@]}"; do
      cost=$(paced_load "$i" "$2" "$3" 1000)
      record "$i" paced "$1" "$cost"
      (($# > 3)) || continue
      ((i > 0)) || cost=$(paced_load "$5" plain "$3" 1000)
      record "$i" paced "$4" "$cost"
    done
  done
}

# I/O threads cannot lower a peer's CPU time, so this suite leaves them out.
suite_paced() {
  local compared=(0) loops=${#names[@]} strict=$((${#names[@]} + 1)) paced_rounds=$((rounds < 5 ? rounds : 5)) i
  paced_start 0 "$sextant" --event-loops 1
  paced_start "$loops" "$sextant" --event-loops 4
  paced_start $strict "$sextant" --event-loops 1 --cluster-consistency strict
  for ((i = 1; i < ${#names[@]}; i += 2)); do
    paced_start $i "${programs[i]}"
    compared+=("$i")
  done
  for i in "${compared[@]}" "$loops" $strict; do paced_fill "$i"; done
  sleep 3 # for the background work that follows a fill
  paced_row Idle plain 0
  paced_row '1,000 requests/s' plain 1000
  paced_row '5,000 requests/s' plain 5000 '5,000, four event loops' "$loops"
  paced_row '20,000 requests/s' plain 20000
  paced_row '5,000 with WAIT' wait 5000 '5,000 in strict mode (peers: WAIT)' $strict
  for i in "${compared[@]}"; do paced_persist "$i" everysec; done
  paced_row '5,000 with an AOF' plain 5000
  for i in "${compared[@]}"; do paced_persist "$i" always; done
  paced_row '1,000 with appendfsync always' plain 1000
  {
    echo "$host, medians of $paced_rounds rounds of one second."
    awk -v plot="$work/paced.svg" -f "$root/scripts/bench-report.awk" "$work/paced.samples"
  } >"$work/paced"
}
