# The suite "values" of bench.sh: 400-byte JSON values per gigabyte of resident memory, and the CPU time of an unpipelined GET.
# shellcheck shell=bash disable=SC2154 # bench.sh sets the variables

# sessions prints a SET for each key. About a fifth of a value is random.
sessions() {
  awk -v n="$keys" 'function r(below) { return int(rand() * below) }
  BEGIN {
    srand(1)
    split("Windows NT 10.0; Win64; x64|Macintosh; Intel Mac OS X 10_15_7|X11; Linux x86_64", platform, "|")
    split("en-US de-DE fr-FR ja-JP pt-BR", locale, " ")
    for (i = 0; i < n; i++) {
      for (id = ""; length(id) < 32;) id = id sprintf("%04x", r(65536))
      v = sprintf("{\"session_id\":\"%s\",\"user_id\":%d,\"email\":\"user%d@example.com\",\"created_at\":%d,\"ip\":\"10.%d.%d.%d\",", id, r(1e8), r(1e8), 1.7e9 + r(1e7), r(256), r(256), r(256))
      v = v sprintf("\"user_agent\":\"Mozilla/5.0 (%s) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/%d.0.%d.0 Safari/537.36\",", platform[1 + r(3)], 100 + r(30), r(7000))
      v = v sprintf("\"roles\":[\"customer\",\"newsletter\"],\"preferences\":{\"locale\":\"%s\",\"theme\":\"%s\",\"currency\":\"USD\"},\"verified\":true,\"cart_items\":%d}", locale[1 + r(5)], r(2) ? "dark" : "light", r(20))
      printf "*3\r\n$3\r\nSET\r\n$16\r\nkey:%012d\r\n$%d\r\n%s\r\n", i, length(v), v
    }
  }'
}

resident_kb() { awk '/^VmRSS/ { print $2 }' "/proc/${pids[$1]}/status"; }

suite_values() {
  local labels=('Sextant with value-compression' "${names[@]}") per_gb=() i before round
  start 0 "$sextant" --value-compression yes
  for i in "${!names[@]}"; do ((threads[i] > 1)) || start $((i + 1)) "${programs[i]}"; done
  for i in "${!pids[@]}"; do
    before=$(resident_kb "$i")
    sessions | cli "$i" --pipe >/dev/null
    sleep 3 # the server returns its buffers
    per_gb[i]=$((keys * 1048576 / ($(resident_kb "$i") - before)))
  done
  for ((round = 0; round < rounds; round++)); do
    for i in "${!pids[@]}"; do
      figures "$i" load "$i" GET 1 --milliseconds "$ms"
      echo "$cost" >>"$work/$i/costs"
    done
  done
  printf '| 400-byte JSON values | Values per GB | CPU µs per GET |\n|---|--:|--:|\n'
  for i in "${!pids[@]}"; do
    printf '| %s | %d | %.2f |\n' "${labels[i]}" "${per_gb[i]}" "$(sort -g "$work/$i/costs" | sed -n "$(((rounds + 1) / 2))p")"
  done
  echo
}
