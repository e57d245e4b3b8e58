package main

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"
)

// workload is a unit of requests that is repeated on prepared data. The keys that fill creates have the tag {t}.
type workload struct {
	kind, name string
	// unit holds requests, separated by "; ". A unit leaves the data about as large as it found it. It may use:
	//
	//	$n     size
	//	$v     a string of valueBytes
	//	$dump  the DUMP of {t}a
	//	$i     a random number below size
	//	$k     a random number below keys
	//	$r     twelve digits of another random number below keys, at each use
	//	$s     the number of the unit
	//
	// and the words in literals. A word has at most one number.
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

// heldOut reports whether the workload is in the third that the PGO profile omits.
func (w workload) heldOut() bool {
	return slices.ContainsFunc(strings.Split(w.unit, "; "), func(request string) bool { return isHeldOut(strings.Fields(request)[0]) })
}

// isHeldOut reports whether the profile has no call of a command. The choice depends only on the name, so new workloads do not change it.
func isHeldOut(command string) bool {
	return !slices.Contains(alwaysTrained, command) && crc32.ChecksumIEEE([]byte(command))%100 < heldOutPercent
}

// heldOutPercent is above a third, to make up for alwaysTrained.
const heldOutPercent = 36

// alwaysTrained are the commands that the other suites, the scripts and the preparation of data also send.
var alwaysTrained = strings.Fields(`CLUSTER DBSIZE DEL DUMP EVAL EXPIRE GEOADD GET HMGET HSET HSETEX INCR INFO MGET MSET PEXPIRE PFADD
	RPUSH SADD SET SETBIT TIME XADD XGROUP XREADGROUP ZADD ZCARD ZREMRANGEBYSCORE`)

// workloads returns those of the suite broad.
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
