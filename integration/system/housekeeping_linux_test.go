//go:build integration

package system

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// churnCache fills a primary with keys that expire soon, and evicts some of them while a listener reads none of its notices.
// The workloads' keys have no expiry time, so none may be evicted.
func churnCache(w *world, r *rand.Rand) func() {
	const keys, size = 3000, 1000
	l := oneOf(r, w.lanes...)
	n := w.primaryOf(l)
	if n == nil {
		return nothing
	}
	listener, err := client.Dial(w.t.Context(), n.Addr(), n.Client)
	if err != nil {
		return nothing
	}
	w.log(fmt.Sprint("expiry and eviction on ", n))
	_, _ = listener.Pipeline([][]string{{"PSUBSCRIBE", "__key*"}}) // fails if the node is stopping
	fill := [][]string{{"CONFIG", "SET", "notify-keyspace-events", "KEA", "maxmemory-policy", "volatile-lru"}}
	for i := range keys {
		value := strings.Repeat("v", size/2)
		for len(value) < size { // compression leaves this half
			value += strconv.FormatUint(r.Uint64(), 36)
		}
		fill = append(fill, proc.Words("SET", fmt.Sprint(l.tag, "cached", i), value, "PX", 1000+r.IntN(1000)))
	}
	n.ask(fill...)
	info := proc.Text(n.ask([]string{"INFO"})[0])
	used, _ := strconv.Atoi(proc.Field(info, "used_memory"))
	uncounted, _ := strconv.Atoi(proc.Field(info, "mem_not_counted_for_evict"))
	if expiringKeys(info) > keys/2 {
		n.ask(proc.Words("CONFIG", "SET", "maxmemory", used-uncounted-keys*size/8))
		w.wait(0.1)
		n.MustRetry("CONFIG", "SET", "maxmemory", 0)
	}
	if w.compact {
		n.ask(proc.Words("CONFIG", "SET", "maxmemory-policy", "allkeys-adaptive"))
	}
	return func() { listener.Close() }
}

func expiringKeys(info string) (expiring int) {
	_, _ = fmt.Sscanf(proc.Field(info, "db0"), "keys=%d,expires=%d", new(int), &expiring) // an empty database has no line
	return expiring
}

// judgeExpiry requires that every node deletes expired keys that no client reads.
func judgeExpiry(w *world, _ keySet) {
	w.within(w.recoveryLimit(), "the expired keys are gone", func() bool {
		return all(w.nodes, func(n *node) bool { return expiringKeys(n.Do("INFO", "keyspace")) == 0 })
	})
}

// runLongCommands keeps a primary busy with commands that run in steps, until the operation ends.
func runLongCommands(w *world, r *rand.Rand) func() {
	l := oneOf(r, w.lanes...)
	n := w.primaryOf(l)
	if n == nil {
		return nothing
	}
	w.log(fmt.Sprint("long commands on ", n))
	set, vectors := l.tag+"members", l.tag+"vectors"
	fill := [][]string{{"SADD", set}}
	for range 20000 {
		fill[0] = append(fill[0], fmt.Sprint("m", r.Uint64()))
	}
	for i := range 200 {
		fill = append(fill, proc.Words("VADD", vectors, "VALUES", 2, r.IntN(1000), 1+r.IntN(1000), i))
	}
	payload := n.ask(append(fill, []string{"DUMP", set}, []string{"DEL", set})...)[len(fill)].Text()
	done := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for w.t.Context().Err() == nil {
			n.ask([]string{"RESTORE", set, "1000", payload, "REPLACE"}, []string{"KEYS", "*"}, []string{"VSIM", vectors, "ELE", "0", "TRUTH"})
			select {
			case <-done:
				return
			case <-time.After(300 * time.Millisecond):
			}
		}
	})
	return func() { close(done); running.Wait() }
}
