package capacity

import (
	"fmt"
	"math"

	"github.com/sextantdb/sextant/store/slot"
)

// This file has the rules for nodes with cache databases. Their Evictable is the size of those databases.

// WithProtected returns n with the size of its caches derived from a measurement. dataset is the memory of all its keys, and protected
// that of the keys outside the caches. The node's own estimate comes from a sample, which a few large values can mislead.
func (n Node) WithProtected(dataset, protected int64) Node {
	n.Evictable = max(dataset-protected, 0)
	return n
}

// Room returns how many more bytes of protected data fit: the free memory plus the caches, less the margin of SafeRoom.
func (n Node) Room() int64 {
	if n.Max == 0 {
		return math.MaxInt64
	}
	return n.SafeRoom() + n.Evictable
}

// AdmissionRoom is Room for one migration job, including its cache keys. Those cannot be evicted before the handoff, so they may use
// a part of the margin.
func (n Node) AdmissionRoom() int64 { return n.Room() + n.JobBytes() }

// Sizes gives the memory of slots that move between nodes with the same cache databases.
type Sizes struct {
	Total     func(slot.Slot) int64
	Protected func(slot.Slot) int64 // the part of Total outside the cache databases
}

// Jobs divides slots into migration jobs of at most jobBytes, and returns how much Room they need if they run in order. Each larger
// slot is a job of its own. Those come first, while the target has the most room, and before it has evicted keys for the others.
func (z Sizes) Jobs(slots *slot.Set, jobBytes int64) (jobs []slot.Set, need int64) {
	small := *slots
	for s := range slots.All {
		if z.Total(s) > jobBytes {
			small.Remove(s)
			jobs = append(jobs, slot.SetOf(slot.Range{First: s, Last: s}))
		}
	}
	jobs = append(jobs, Split(&small, z.Total, jobBytes)...)
	var kept int64
	for i := range jobs {
		duringCopy := kept + Bytes(&jobs[i], z.Total) - jobBytes // see AdmissionRoom
		kept += Bytes(&jobs[i], z.Protected)
		need = max(need, duringCopy, kept)
	}
	return jobs, need
}

// Halves divides slots into two jobs, for a target that has refused them as one. REQUIRES: there are at least two slots.
func Halves(slots *slot.Set) []slot.Set {
	return Split(slots, func(slot.Slot) int64 { return 1 }, int64(slots.Len()+1)/2)
}

// CacheAdvice names the slot above jobBytes that has the most cache keys, for slots whose protected keys alone would fit. It returns
// "" if no such slot has any.
func (z Sizes) CacheAdvice(slots *slot.Set, jobBytes int64) (advice string) {
	var most int64
	for s := range slots.All {
		if cached := z.Total(s) - z.Protected(s); cached > most && z.Total(s) > jobBytes {
			most = cached
			advice = fmt.Sprintf("slot %d has %.1f MB of cache keys, which need room until the slot has moved; clear that cache first", s, float64(cached)/1e6)
		}
	}
	return advice
}
