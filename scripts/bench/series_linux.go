package main

import (
	"fmt"
	"strconv"
	"strings"
)

const (
	writtenSeries = 1000
	fleetSeries   = 2000
	longSeries    = 50
	longSamples   = 20_000 // one a second
)

// timeSeries compares the time series with RedisTimeSeries. The servers are standalone, so the series that queries read need no hash tag.
func (b *bench) timeSeries() string {
	plain := seriesWrite("`TS.MADD` of 10 samples", "TS.MADD"+strings.Repeat(" plain:$r * 21.5", 10))
	plain.fill = `each(n, function(i) call('TS.CREATE', string.format('plain:%012d', i), 'DUPLICATE_POLICY', 'LAST') end)`
	ruled := seriesWrite("`TS.ADD` with three rules", "TS.ADD {$k} * 21.5")
	ruled.fill = `each(n, function(i) local key = '{'..i..'}' call('TS.CREATE', key, 'DUPLICATE_POLICY', 'LAST') ` +
		`for _, rule in ipairs({'min', 'max', 'avg'}) do call('TS.CREATE', key..rule) ` +
		`call('TS.CREATERULE', key, key..rule, 'AGGREGATION', rule, 60000) end end)`
	lastMinute := fmt.Sprintf("TS.MRANGE %d + FILTER kind=long", (longSamples-60)*1000)

	subjects := b.startWithModule()
	for _, s := range subjects {
		addSeries(s.servers[0], "fleet", fleetSeries, 60)
		addSeries(s.servers[0], "long", longSeries, longSamples)
	}
	var t tables
	b.saturateEach(&t, subjects,
		seriesQuery("`TS.MGET` of 1 series", "TS.MGET FILTER host=fleet$k", fleetSeries),
		seriesQuery("`TS.MGET` of 20 series", "TS.MGET FILTER rack=fleet$k", fleetSeries/20),
		seriesQuery("`TS.MRANGE` of the last minute of 50 long series", lastMinute, 1),
		seriesQuery("`TS.MRANGE` of 2,000 series with `GROUPBY`", "TS.MRANGE - + FILTER kind=fleet GROUPBY rack REDUCE sum", 1),
		ruled, plain)
	return b.print(&tables{cpu: t.cpu})
}

func seriesWrite(name, unit string) workload {
	w := moduleWorkload(name, unit, writtenSeries)
	w.size = writtenSeries
	return w
}

func seriesQuery(name, unit string, keys int) workload {
	return workload{kind: "Module", name: name, unit: unit, keys: keys, clients: 10, pipeline: 1}
}

// addSeries creates series with a sample every second. Each has its own host, and 20 share a rack. One script fills one series, so that
// no script runs for long.
func addSeries(s *server, kind string, count, samples int) {
	const script = `for i = 0, ARGV[1] - 1 do redis.call('TS.ADD', KEYS[1], i * 1000, 20 + i * 7919 % 100 / 10) end`
	for i := range count {
		host := fmt.Sprint(kind, i)
		s.do("TS.CREATE", host, "LABELS", "kind", kind, "host", host, "rack", fmt.Sprint(kind, i/20))
		s.do("EVAL", script, "1", host, strconv.Itoa(samples))
	}
}
