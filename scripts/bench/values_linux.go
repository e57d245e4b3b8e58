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

// record has the names and values of its fields in turn.
type record []string

// packageRecords returns the stanzas of a Debian package list.
func packageRecords(list string) (records []record) {
	for stanza := range strings.SplitSeq(list, "\n\n") {
		var r record
		for line := range strings.Lines(strings.ReplaceAll(stanza, "\n ", " ")) {
			if name, value, ok := strings.Cut(line, ":"); ok {
				r = append(r, name, strings.TrimSpace(value))
			}
		}
		if r != nil {
			records = append(records, r)
		}
	}
	return records
}

// json returns an object with the same fields in the same order.
func (r record) json() string {
	quote := func(text string) string {
		var quoted strings.Builder
		encoder := json.NewEncoder(&quoted)
		encoder.SetEscapeHTML(false)
		check(encoder.Encode(text))
		return strings.TrimSpace(quoted.String())
	}
	var fields []string
	for field := range slices.Chunk(r, 2) {
		fields = append(fields, quote(field[0])+":"+quote(field[1]))
	}
	return "{" + strings.Join(fields, ",") + "}"
}

// recordForm is a way to store records, with the requests that are timed on it.
type recordForm struct {
	name     string
	store    func(key string, r record) []string
	requests []string
	ownType  bool // the peers store strings instead, and are not timed
}

func storeString(key string, r record) []string { return []string{"SET", key, r.json()} }

var recordForms = []recordForm{
	{name: "Strings", store: storeString, requests: []string{"GET key:$r", "SET key:$r $v"}},
	{
		name:     "Hashes",
		store:    func(key string, r record) []string { return append([]string{"HSET", key}, r...) },
		requests: []string{"HGET key:$r Version", "HSET key:$r Size $s"},
	},
	{
		name:     "JSON documents (peers: strings)",
		store:    func(key string, r record) []string { return []string{"JSON.SET", key, "$", r.json()} },
		requests: []string{"JSON.GET key:$r $.Version"},
		ownType:  true,
	},
	{name: "List elements", store: func(_ string, r record) []string { return []string{"RPUSH", "list", r.json()} }},
	{name: "Stream entries", store: func(_ string, r record) []string { return append([]string{"XADD", "stream", "*"}, r...) }},
}

// hotKeys is the number of keys that the workloads on hot data use.
const hotKeys = 200

// values stores Debian's package list in each form, with and without value-compression.
func (b *bench) values() string {
	var list []byte
	if b.records != "" {
		list = must(os.ReadFile(b.records))
	} else {
		list = must(exec.Command("apt-cache", "dumpavail").Output())
	}
	records := packageRecords(string(list))
	if len(records) < hotKeys {
		log.Fatal("the package list is too short: run apt-get update, or set RECORDS")
	}
	on, off := b.programs[0].with("--value-compression", "yes"), b.programs[0]
	on.name, off.name = "On", "Off"
	var sizes, cold, hot []result
	for _, form := range recordForms {
		if !b.only.MatchString("Values: " + form.name) {
			continue
		}
		subjects := b.startEach(append([]program{on, off}, b.programs[1:]...))
		sizes = append(sizes, growth(form.name, subjects, func(s subject) int {
			if form.ownType && s.name != on.name && s.name != off.name {
				return storeRecords(s, records, storeString)
			}
			return storeRecords(s, records, form.store)
		}))
		if form.ownType {
			subjects = subjects[:2]
		}
		for _, unit := range form.requests {
			w := workload{kind: "Values", name: strings.Fields(unit)[0], unit: unit, keys: len(records), valueBytes: 800, clients: 50, pipeline: 1}
			cold = append(cold, measure(open(w, subjects, b.turn/10), b.rounds, b.turn).cpu)
			awaitCompression(subjects[0])
			w.keys, w.pipeline = hotKeys, 16
			hot = append(hot, measure(open(w, subjects[:2], max(b.turn, time.Second/2)), b.rounds, b.turn).cpu)
		}
		b.stopAll()
	}
	return method(b.rounds) + table(fmt.Sprintf("Bytes for each of %d records", len(records)), againstPeers(sizes)...) +
		table("CPU per single request on any record, µs", againstPeers(cold)...) + table("CPU per pipelined request on hot keys, µs", hot...)
}

// againstPeers makes the ratios ignore the second series, which is Sextant without compression, in the results that have a peer.
func againstPeers(results []result) []result {
	for i := range results {
		results[i].firstPeer = min(2, len(results[i].series)-1)
	}
	return results
}

func storeRecords(s subject, records []record, store func(key string, r record) []string) (count int) {
	for batch := range slices.Chunk(records, 100) {
		var requests [][]string
		for _, r := range batch {
			requests = append(requests, store(fmt.Sprintf("key:%012d", count), r))
			count++
		}
		for _, reply := range must(s.servers[0].control.Pipeline(requests)) {
			check(reply.Err())
		}
	}
	awaitCompression(s)
	return count
}

func awaitCompression(s subject) {
	if strings.Contains(s.servers[0].do("INFO", "memory").Text(), "compression_backlog_keys") {
		s.servers[0].await("compression_backlog_keys:0\r", "INFO", "memory")
	}
}
