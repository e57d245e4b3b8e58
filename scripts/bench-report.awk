# Turns the samples of bench.sh into Markdown tables, and into an SVG plot in the file named by the variable plot.
# A sample is: table, row, server, io-threads, value. The first server of a table is the one being compared.
BEGIN { FS = "\t" }

{
  if (!seen["row", $1, $2]++) row[$1, ++rows[$1]] = $2
  if (!seen["server", $1, $3]++) server[$1, ++servers[$1]] = $3
  key = $1 SUBSEP $2 SUBSEP $3 SUBSEP ($4 > 1)
  insert(key, $5 + 0)
  in_round[key, count[key]] = $5 + 0
}

function insert(key, value,    i) {
  for (i = ++count[key]; i > 1 && sample[key, i - 1] > value; i--) sample[key, i] = sample[key, i - 1]
  sample[key, i] = value
}

function median(key) { return (sample[key, int((count[key] + 1) / 2)] + sample[key, int(count[key] / 2) + 1]) / 2 }

# advantage is above 1 if a is better than b.
function advantage(table, a, b) { return table == "rate" ? a / b : b / a }

# paired is the median of the advantages within each round, which cancels slow changes in the host's speed.
function paired(table, a, b,    round, key) {
  key = "paired" SUBSEP a SUBSEP b
  for (round = 1; round <= count[a]; round++) insert(key, advantage(table, in_round[a, round], in_round[b, round]))
  return median(key)
}

function print_table(table, title, last,    r, s, key, value, threaded, ours, lead, least) {
  if (!rows[table]) return
  printf "\n| %s |", title
  for (s = 1; s <= servers[table]; s++) printf " %s |", server[table, s]
  printf " %s |\n|---|", last
  for (s = 0; s <= servers[table]; s++) printf "--:|"
  print ""
  for (r = 1; r <= rows[table]; r++) {
    printf "| %s |", row[table, r]
    for (s = 1; s <= servers[table]; s++) {
      key = table SUBSEP row[table, r] SUBSEP server[table, s] SUBSEP
      value = median(key 0)
      threaded = count[key 1] && advantage(table, median(key 1), value) > 1
      if (threaded) value = median(key 1)
      printf(value < 1000 ? " %.2f%s |" : " %.0f%s |", value, threaded ? "†" : "")
      if (s == 1) {
        ours = key 0
        continue
      }
      lead = paired(table, ours, key 0)
      if (s == 2 || lead < least) least = lead
      if (count[key 1] && (lead = paired(table, ours, key 1)) < least) least = lead
    }
    if (table == "cost" && row[table, r] ~ /CPU/) least = 1 / least # higher is better in every row
    printf " %.2f |\n", least
    if (table == "cpu" || table == "time" || table == "paced") {
      label[++bars] = row[table, r] (table == "cpu" ? ": CPU" : "")
      sub(/, m?s(\/s)?$/, "", label[bars])
      ratio[bars] = least
    }
  }
}

function draw(    b, most, unit, y, height) {
  most = 2
  for (b = 1; b <= bars; b++) if (ratio[b] > most) most = ratio[b]
  unit = 420 / most
  height = 22 * bars + 64
  printf "<svg xmlns='http://www.w3.org/2000/svg' width='760' height='%d' font-family='sans-serif' font-size='13'>\n", height > plot
  print "<rect width='100%' height='100%' fill='white'/>" > plot
  print "<text x='380' y='20' text-anchor='middle' font-weight='bold'>Sextant relative to the better peer (above 1: Sextant is ahead)</text>" > plot
  for (b = 1; b <= bars; b++) {
    y = 22 * b + 14
    printf "<text x='272' y='%d' text-anchor='end'>%s</text>\n", y + 13, label[b] > plot
    printf "<rect x='280' y='%d' width='%.1f' height='16' fill='%s'/>\n", y, ratio[b] * unit, (ratio[b] < 1 ? "#d55e00" : "#0072b2") > plot
    printf "<text x='%.1f' y='%d'>%.2f</text>\n", 286 + (ratio[b] < 1 ? 1 : ratio[b]) * unit, y + 13, ratio[b] > plot
  }
  printf "<path d='M%.1f 30V%d' stroke='black' stroke-dasharray='3'/>\n", 280 + unit, height - 26 > plot
  printf "<text x='%.1f' y='%d' text-anchor='middle'>1</text>\n</svg>\n", 280 + unit, height - 10 > plot
}

END {
  print_table("paced", "CPU of all six nodes, ms/s", "Ratio")
  print_table("cpu", "Server CPU per request, µs", "Ratio")
  print_table("rate", "Requests per second", "Ratio")
  print_table("time", "Latency and duration", "Ratio")
  print_table("cost", "Cost of a feature for SET in Sextant", "Efficiency when on")
  draw()
}
