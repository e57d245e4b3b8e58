package zset

import (
	"bytes"
	"hash/maphash"
	"math/bits"
	"slices"
	"sync"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/internal/keysort"
	"github.com/sextantdb/sextant/store/value"
)

// result collects the members of a union, intersection or difference in any order, and sorts them once at the end.
type result struct {
	entries []resultEntry
	names   []byte // the members back to back
	removed int    // entries with removed set
	sorter  keysort.Sorter

	// index is an open-addressing table that is at most half full. It is empty unless the caller uses upsert.
	index []indexSlot
	seed  maphash.Seed
}

type resultEntry struct {
	score    float64
	from, to int // in names
	removed  bool
}

type indexSlot struct {
	hash  uint32
	entry uint32 // 1 + the position in entries; 0 if the slot is empty
}

// Larger results are left to the garbage collector, so that the pool holds little memory.
const (
	pooledEntries = 8 << 10
	pooledBytes   = 256 << 10
)

var resultPool = sync.Pool{New: func() any { return &result{seed: maphash.MakeSeed()} }}

func newResult() *result { return resultPool.Get().(*result) }

func (r *result) release() {
	if len(r.entries) <= pooledEntries && len(r.names) <= pooledBytes && len(r.index) <= 2*pooledEntries {
		r.entries, r.names, r.index, r.removed = r.entries[:0], r.names[:0], r.index[:0], 0
		resultPool.Put(r)
	}
}

func (r *result) len() int { return len(r.entries) - r.removed }

func (r *result) member(i int) []byte { return r.names[r.entries[i].from:r.entries[i].to] }

// add adds a member without indexing it. REQUIRES: member is new.
func (r *result) add(member []byte, score float64) {
	from := len(r.names)
	r.names = append(r.names, member...)
	r.entries = append(r.entries, resultEntry{score: score, from: from, to: len(r.names)})
}

// reserve sizes the index for n members.
func (r *result) reserve(n int) {
	size := 2 << bits.Len(uint(max(n, 8)-1))
	if len(r.index) == 0 {
		r.index = slices.Grow(r.index, size)[:size]
		clear(r.index)
		return
	}
	old := r.index
	r.index = make([]indexSlot, size)
	for _, s := range old {
		if s.entry != 0 {
			i := int(s.hash) & (size - 1)
			for r.index[i].entry != 0 {
				i = (i + 1) & (size - 1)
			}
			r.index[i] = s
		}
	}
}

// slot returns the slot that holds member, or the empty slot where it belongs.
func (r *result) slot(member []byte) (s *indexSlot, hash uint32) {
	hash = uint32(maphash.Bytes(r.seed, member))
	for i := int(hash); ; i++ {
		s = &r.index[i&(len(r.index)-1)]
		if s.entry == 0 || s.hash == hash && bytes.Equal(r.member(int(s.entry-1)), member) {
			return s, hash
		}
	}
}

// score finds a member. REQUIRES: reserve was called, and remove was not.
func (r *result) score(member []byte) (float64, bool) {
	if s, _ := r.slot(member); s.entry != 0 {
		return r.entries[s.entry-1].score, true
	}
	return 0, false
}

// upsert adds a member, or joins score with the score that it has. REQUIRES: reserve was called.
func (r *result) upsert(member []byte, score float64, join aggregation) {
	s, hash := r.slot(member)
	if s.entry != 0 {
		e := &r.entries[s.entry-1]
		e.score = join(e.score, score)
		return
	}
	r.add(member, score)
	*s = (indexSlot{hash, uint32(len(r.entries))})
	if 2*len(r.entries) > len(r.index) {
		r.reserve(len(r.entries))
	}
}

// remove removes a member that upsert has added, if there is one. REQUIRES: upsert is not called afterwards.
func (r *result) remove(member []byte) {
	if s, _ := r.slot(member); s.entry != 0 && !r.entries[s.entry-1].removed {
		r.entries[s.entry-1].removed = true
		r.removed++
	}
}

// sorted returns the positions of the entries in the order of a sorted set.
func (r *result) sorted() []keysort.Item {
	r.sorter.Reset(r.len())
	for i := range r.entries {
		if e := &r.entries[i]; !e.removed {
			r.sorter.Add(keysort.FloatKey(e.score), i)
		}
	}
	return r.sorter.AllByText(r.member)
}

func (r *result) reply(c *command.Ctx, withScores bool) {
	beginMembers(c, r.len(), withScores)
	for _, it := range r.sorted() {
		if withScores {
			answerPair(c, r.member(it.Index), r.entries[it.Index].score)
		} else {
			c.Out.Bulk(r.member(it.Index))
		}
	}
}

// build returns the result as a sorted set. dst is memory for a payload.
func (r *result) build(dst []byte, l *value.Limits) value.SortedSet {
	z := value.NewZSetBuilder(dst, r.len(), l)
	if slices.ContainsFunc(r.entries, func(e resultEntry) bool { return !e.removed && e.to-e.from > l.ZSetValue }) {
		z.Grow() // before any score is added, because a listpack does not keep the sign of zero
	}
	for _, it := range r.sorted() {
		z.Append(r.member(it.Index), r.entries[it.Index].score, l)
	}
	return z.Finish()
}
