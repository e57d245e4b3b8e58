package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// workload is a unit of requests that is repeated on prepared data. All keys have the tag {t}, except those that a unit creates.
type workload struct {
	kind, name string
	// unit holds requests, separated by "; ". A unit leaves the data about as large as it found it. It may use:
	//
	//	$n     size
	//	$v     a string of valueBytes
	//	$dump  the DUMP of {t}a
	//	$i     at the end of a word, a random number below size
	//	$k     at the end of a word, a random number below keys
	//	$s     at the end of a word, the number of the unit
	//
	// and the words in literals.
	unit string
	// fill is Lua that makes the data. It has the variables n (size) and v, and the functions call and each.
	fill                   string
	size, keys, valueBytes int

	clients, pipeline int
	pause             time.Duration // before the clients send their next pipelines
	subscribers       int           // of the channel news
	tls, reconnect    bool
	config            map[string]string
	warm              int // units before the first round
	turns             int // multiplies the length of a turn
}

func (w workload) fillScript() string {
	return fmt.Sprintf("local n, v, call = %d, string.rep('v', %d), redis.call "+
		"local function each(count, f) for i = 0, count - 1 do f(i) end end %s", w.size, w.valueBytes, w.fill)
}

func workloads() (all []workload) {
	for _, f := range families {
		all = append(all, f.workloads()...)
	}
	return append(all, everyday()...)
}

// family is the commands of one type. Each unit runs at both sizes, and is named after its first request or a label before ": ".
type family struct {
	kind, fill   string
	small, large int
	sizeIsBytes  bool
	noun         string // what size counts
	// Units in cheap cost about the same at both sizes, so they are always pipelined. Those in linear are pipelined when small.
	// Those in ordered come from one client, because $s must rise or because they fail if event loops interleave them.
	cheap, linear, ordered []string
}

func (f family) workloads() (all []workload) {
	for _, size := range []int{f.small, f.large} {
		for _, entry := range slices.Concat(f.cheap, f.linear, f.ordered) {
			name, unit, labelled := strings.Cut(entry, ": ")
			if !labelled {
				name, unit = strings.Fields(entry)[0], entry
			}
			w := workload{
				kind: f.kind, name: fmt.Sprintf("%s, %d %s", name, size, f.noun), unit: unit, fill: f.fill,
				size: size, keys: 100, valueBytes: 16, clients: 8, pipeline: 16,
			}
			if f.sizeIsBytes {
				w.valueBytes = size
			}
			if slices.Contains(f.ordered, entry) {
				w.clients = 1
			} else if slices.Contains(f.linear, entry) && size == f.large {
				w.clients, w.pipeline = 4, 1
			}
			all = append(all, w)
		}
	}
	return all
}
