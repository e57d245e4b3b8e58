//go:build integration

package system

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/integration/proc"
)

// With setup.caches, databases 1 and 2 take turns as the cache database. The workloads' keys in database 0 are always protected.
var cacheDirectives = []string{"--cluster-databases", "16", "--maxmemory-policy", "noeviction", "--maxmemory-cache-databases", "1"}

// evictFromCacheDatabase fills one database of a primary, moves some keys to the other, and makes the node evict most of the rest.
// The moved keys have been idle for longest, and must stay.
func evictFromCacheDatabase(w *world, r *rand.Rand) func() {
	const keys, moved, size = 3000, 100, 1000
	l := oneOf(r, w.lanes...)
	n := w.primaryOf(l)
	if n == nil {
		return nothing
	}
	cache := 1 + r.IntN(2)
	other, prefix := 3-cache, fmt.Sprint(l.tag, "cached", r.Uint64(), ":")
	w.log(fmt.Sprint("eviction from database ", cache, " on ", n))
	fill, protected := [][]string{proc.Words("SELECT", cache)}, []string{"EXISTS"}
	for i := range keys {
		var value strings.Builder
		for value.Len() < size {
			value.WriteString(strconv.FormatUint(r.Uint64(), 36))
		}
		key := fmt.Sprint(prefix, i)
		fill = append(fill, []string{"SET", key, value.String()})
		if i < moved {
			fill, protected = append(fill, proc.Words("MOVE", key, other)), append(protected, key)
		}
	}
	n.ask(fill...)
	if w.shards == 1 && w.endpoint && r.IntN(2) == 0 && n.swapCaches() {
		cache, other = other, cache
	}
	countProtected := func() (count int64, ok bool) {
		reply := n.ask(proc.Words("SELECT", other), protected)[1]
		return reply.Int, reply.Err() == nil && !isReplica(n)
	}
	before, counted := countProtected()
	replies := n.ask(proc.Words("CONFIG", "SET", "maxmemory-cache-databases", cache), []string{"INFO"})
	info := proc.Text(replies[1])
	used, _ := strconv.Atoi(proc.Field(info, "used_memory"))
	uncounted, _ := strconv.Atoi(proc.Field(info, "mem_not_counted_for_evict"))
	var cached int
	_, _ = fmt.Sscanf(proc.Field(info, fmt.Sprint("db", cache)), "keys=%d", &cached) // an empty database has no line
	if replies[0].Err() == nil && counted && cached > keys/2 {
		n.ask(proc.Words("CONFIG", "SET", "maxmemory", used-uncounted-keys*size/8))
		w.wait(0.1)
		n.MustRetry("CONFIG", "SET", "maxmemory", 0)
		if after, ok := countProtected(); ok && after < before {
			w.t.Errorf("%s has evicted %d keys from the protected database %d", n, before-after, other)
		}
	}
	n.ask(proc.Words("SELECT", cache), []string{"FLUSHDB"}) // so that the data does not grow with each round
	return nothing
}

// swapCaches swaps databases 1 and 2 through the node's endpoint, and reports whether it has.
func (n *node) swapCaches() bool {
	opts := n.Client
	opts.Timeout, opts.IOTimeout = askTimeout, askTimeout
	return proc.Send(n.entry, opts, []string{"SWAPDB", "1", "2"})[0].Err() == nil
}
