package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// The suites in this file measure resident memory.

// growth returns the resident memory that fill adds to each subject, divided by the count that fill returns.
func growth(name string, subjects []subject, fill func(subject) int) result {
	before, counts := make([]float64, len(subjects)), make([]int, len(subjects))
	for i, s := range subjects {
		before[i] = s.servers[0].resident()
		counts[i] = fill(s)
	}
	time.Sleep(3 * time.Second) // the servers return their buffers
	r := result{name: name}
	for i, s := range subjects {
		r.add(s.column, (s.servers[0].resident()-before[i])/float64(counts[i]))
	}
	return r
}

// growthBy is growth for count units with consecutive numbers.
func growthBy(name, unit string, count int, subjects []subject) result {
	w := workload{name: name, unit: unit, keys: count * strings.Count(unit, "$r"), valueBytes: 64, clients: 1, pipeline: 200}
	return growth(name, subjects, func(s subject) int {
		l := newLoad(w, s)
		defer l.close()
		return l.preload()
	})
}

func (b *bench) memory() string {
	series := func(format string, n int) (words string) {
		for i := range n {
			words += " " + fmt.Sprintf(format, i+1)
		}
		return words
	}
	var rows []result
	for _, shape := range []struct {
		name, unit string
		count      int
	}{
		{"64-byte string", "SET key:$r $v", b.keys},
		{"Integer", "SET key:$r $s", b.keys},
		{"Hash of 8 fields", "HSET key:$r" + series("field%d value:0123456789", 8), b.keys / 5},
		{"List of 20 elements", "RPUSH key:$r" + series("element:%08d", 20), b.keys / 5},
		{"Set of 20 integers", "SADD key:$r" + series("%d", 20), b.keys / 5},
		{"Sorted set of 20 members", "ZADD key:$r" + series("1 member:%09d", 20), b.keys / 5},
		{"Field of one large hash", "HSET key fld:$r val:$r", b.keys},
		{"Member of one large sorted set", "ZADD key $s mem:$r", b.keys},
	} {
		if b.only.MatchString("Memory: " + shape.name) {
			rows = append(rows, growthBy(shape.name, shape.unit, shape.count, b.startEach(b.programs)))
			b.stopAll()
		}
	}
	return method(1) + table("Bytes per item", rows...)
}

// values stores Debian's package list as JSON strings, with and without value-compression.
func (b *bench) values() string {
	var list []byte
	if b.records != "" {
		list = must(os.ReadFile(b.records))
	} else {
		list = must(exec.Command("apt-cache", "dumpavail").Output())
	}
	var requests [][]string
	length := 0
	for i, record := range packageRecords(string(list)) {
		requests, length = append(requests, []string{"SET", fmt.Sprintf("key:%012d", i), record}), length+len(record)
	}
	if len(requests) == 0 {
		log.Fatal("the package list is empty: run apt-get update, or set RECORDS")
	}
	compressing := b.programs[0].with("--value-compression", "yes")
	compressing.name += " with compression"
	subjects := b.startEach(append([]program{compressing}, b.programs...))
	size := growth("Bytes per record", subjects, func(s subject) int {
		for batch := range slices.Chunk(requests, 100) {
			for _, reply := range must(s.servers[0].control.Pipeline(batch)) {
				check(reply.Err())
			}
		}
		return len(requests)
	})
	get := b.common("GET", 1)
	get.name, get.keys = "CPU per GET, µs", len(requests)
	var rows []result
	for _, r := range []result{size, measure(open(get, subjects, b.turn/10), b.rounds, b.turn).cpu} {
		compressed := result{name: r.name + ", `value-compression yes`", series: slices.Delete(slices.Clone(r.series), 1, 2)}
		compressed.series[0].column = r.series[1].column
		rows = append(rows, result{name: r.name + ", default", series: r.series[1:]}, compressed)
	}
	return method(b.rounds) + table(fmt.Sprintf("%d records of %d bytes on average", len(requests), length/len(requests)), rows...)
}

// packageRecords converts each stanza of a Debian package list to a JSON object with the same fields in the same order.
func packageRecords(list string) (records []string) {
	quote := func(text string) string {
		var quoted strings.Builder
		encoder := json.NewEncoder(&quoted)
		encoder.SetEscapeHTML(false)
		check(encoder.Encode(text))
		return strings.TrimSpace(quoted.String())
	}
	for stanza := range strings.SplitSeq(list, "\n\n") {
		var fields []string
		for line := range strings.Lines(strings.ReplaceAll(stanza, "\n ", " ")) {
			if name, value, ok := strings.Cut(line, ":"); ok {
				fields = append(fields, quote(name)+":"+quote(strings.TrimSpace(value)))
			}
		}
		if fields != nil {
			records = append(records, "{"+strings.Join(fields, ",")+"}")
		}
	}
	return records
}
