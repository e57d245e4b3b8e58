package sorted

import (
	"bytes"
	"math/bits"
	"slices"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// pooledEntries bounds the builders that are kept for reuse.
const pooledEntries = 8 << 10

// addLeaf makes the rows of d the first or the last leaf, and empties d. It returns the leaf's ID.
func (s *Set) addLeaf(d *draft, last bool) (id uint32) {
	l := s.encodeLeaf(d, d.rows, exactly)
	if s.n == 0 {
		id = s.root
		s.replace(id, &l.block)
	} else {
		id = s.nodes.add(&l.block)
		edge := s.edgeLeaf(s.root, s.height, last)
		s.addCount(edge, len(d.rows))
		s.link(id, edge, last, 0)
		s.setFirstScore(id, l.score(0))
	}
	s.n += len(d.rows)
	d.reset()
	return id
}

// Builder makes a Set of distinct members that arrive in ascending order. It encodes each leaf and each segment once.
type Builder struct {
	set     *Set
	draft   draft
	entries []entry // the last len(draft.rows) of them have no leaf yet

	// Scratch space of sortEntries.
	sorted []entry
	starts []uint32
}

var builders pool.Scratch[Builder]

// NewBuilder returns a Builder for about n members.
func NewBuilder(n int) *Builder {
	b := builders.Get()
	b.set, b.entries = New(), slices.Grow(b.entries[:0], n)
	return b
}

// Append adds a member. REQUIRES: it is new and sorts after all others, and score is not NaN.
func (b *Builder) Append(member []byte, score float64) {
	it := item{member: member, score: score, hash: hash(member)}
	b.set.storeLong(&it)
	b.draft.add(&it)
	b.entries = append(b.entries, newEntry(it.hash, 0))
	if b.draft.full() {
		b.flush()
	}
}

func (b *Builder) flush() {
	pending := b.entries[b.set.n:]
	if len(pending) == 0 {
		return
	}
	id := b.set.addLeaf(&b.draft, true)
	for i, e := range pending {
		pending[i] = newEntry(e.hash(), id)
	}
}

// Finish returns the set. The Builder must not be used again.
func (b *Builder) Finish() *Set {
	b.flush()
	s, entries := b.set, b.sortEntries()
	s.owner.Free(&s.dir[0].block)
	s.resizeDirectory(uint8(min(bits.Len(uint(s.n/(segmentMax*3/4))), maxDepth)))
	for i := range s.dir {
		first, end := uint32(uint64(i)<<32>>s.depth), uint64(i+1)<<32>>s.depth
		n := 0
		for n < len(entries) && uint64(entries[n].hash()) < end {
			n++
		}
		s.dir[i], entries = s.newSegment(first, s.depth, entries[:n]), entries[n:]
	}
	if cap(b.entries) <= pooledEntries {
		b.set = nil
		builders.Put(b)
	}
	return s
}

// sortEntries distributes the entries to about as many buckets, by the high bits of their hashes. That leaves little to do for
// an insertion sort.
func (b *Builder) sortEntries() []entry {
	n := len(b.entries)
	bucketBits := bits.Len(uint(n))
	b.sorted, b.starts = slices.Grow(b.sorted[:0], n), slices.Grow(b.starts[:0], 1<<bucketBits)
	sorted, starts, shift := b.sorted[:n], b.starts[:1<<bucketBits], (64-bucketBits)&63
	clear(starts)
	for _, e := range b.entries {
		starts[e>>shift]++
	}
	sum := uint32(0)
	for i, count := range starts {
		starts[i], sum = sum, sum+count
	}
	for _, e := range b.entries {
		sorted[starts[e>>shift]] = e
		starts[e>>shift]++
	}
	for i, e := range sorted {
		for ; i > 0 && sorted[i-1] > e; i-- {
			sorted[i] = sorted[i-1]
		}
		sorted[i] = e
	}
	return sorted
}

// Loader fills a Set with members in any order, and finds duplicates. While they arrive in descending order, as they do in an
// RDB file, it encodes each leaf once. It needs no memory for each member, unlike a Builder.
type Loader struct {
	set       *Set
	draft     *draft   // in descending order; nil after a member was out of order
	hashes    []uint32 // of the draft's rows
	last      []byte   // the previous member
	lastScore float64
	duplicate bool
}

// NewLoader returns a Loader for an empty set. Until Finish, only Walk, Owner and Bytes of the set may be used.
func NewLoader(s *Set) *Loader {
	return &Loader{set: s, draft: newDraft(), hashes: make([]uint32, 0, leafMax)}
}

// Add adds a member. It reports false if this member or an earlier one was a duplicate. REQUIRES: score is not NaN.
func (l *Loader) Add(member []byte, score float64) bool {
	isFirst := l.set.n == 0 && len(l.hashes) == 0
	descends := isFirst || score < l.lastScore || score == l.lastScore && bytes.Compare(member, l.last) < 0
	if l.draft == nil || !descends {
		l.duplicate = !l.Finish() || l.set.Put(member, score)
		return !l.duplicate
	}
	it := item{member: member, score: score, hash: hash(member)}
	l.set.storeLong(&it)
	l.draft.add(&it)
	l.hashes, l.last, l.lastScore = append(l.hashes, it.hash), append(l.last[:0], member...), score
	if l.draft.full() {
		l.flush()
	}
	return !l.duplicate
}

func (l *Loader) flush() {
	if len(l.hashes) == 0 {
		return
	}
	s := l.set
	s.prefetchEntries(l.hashes)
	slices.Reverse(l.draft.rows)
	id := s.addLeaf(l.draft, false)
	for _, h := range l.hashes {
		g := s.segmentOf(h)
		at := g.search(h)
		collides := at < int(g.n) && g.entry(at).hash() == h
		s.addEntry(at, newEntry(h, id))
		l.duplicate = l.duplicate || collides && s.hasDuplicate(h)
	}
	l.hashes = l.hashes[:0]
}

// hasDuplicate reports whether two members with hash h are equal.
func (s *Set) hasDuplicate(h uint32) (found bool) {
	seen := map[string]bool{}
	s.Scan(uint64(h), 1, func(member []byte, _ float64) {
		found = found || seen[string(member)]
		seen[string(member)] = true
	})
	return found
}

// Finish completes the set. It reports false if a member was a duplicate; the set may then only be freed.
func (l *Loader) Finish() bool {
	if l.draft != nil {
		l.flush()
		l.draft.release()
		l.draft = nil
	}
	return !l.duplicate
}
