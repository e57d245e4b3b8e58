package sorted

import (
	"slices"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// scanBatch is how many members Scan prefetches at a time.
const scanBatch = 16

// scanScratch is the working memory of a walk in the order of the index.
type scanScratch struct {
	member       memberBuffer
	ours, theirs []entry
}

var scanScratches pool.Scratch[scanScratch]

// eachOfEntry visits the members that e stands for, until fn returns false. If the index has e several times, that is more
// than one member.
func (s *Set) eachOfEntry(e entry, room *memberBuffer, fn func(member []byte, score float64) bool) bool {
	l := s.leaf(e.leaf())
	first := l.nextTagged(0, e.hash())
	for row, next := first, 0; row >= 0; row = next {
		next = l.nextTagged(row+1, e.hash())
		member := l.record(row)
		if l.isLong(row) {
			member = s.longMember(member)
		} else if l.prefixLen > 0 {
			member = append(append(room[:0], l.prefix()...), member...)
		}
		matches := row == first && next < 0 || hash(member) == e.hash()
		if matches && !fn(member, l.score(row)) {
			return false
		}
	}
	return true
}

// repeats reports whether entries[i] is equal to an earlier entry. REQUIRES: entries are sorted by hash.
func repeats(entries []entry, i int) bool {
	for j := i - 1; j >= 0 && entries[j].hash() == entries[i].hash(); j-- {
		if entries[j] == entries[i] {
			return true
		}
	}
	return false
}

// Scan visits at least count members, if there are as many, in the order of their hashes. It starts at a cursor and returns the
// next one, or 0 at the end. A member that is in the set from the first call (cursor 0) to the last is visited exactly once.
func (s *Set) Scan(cursor uint64, count int, fn func(member []byte, score float64)) uint64 {
	scratch := scanScratches.Get()
	defer scanScratches.Put(scratch)
	visit := func(member []byte, score float64) bool {
		fn(member, score)
		return true
	}
	for count = max(count, 1); count > 0 && cursor < 1<<32; count -= len(scratch.ours) {
		scratch.ours, cursor = s.segmentOf(uint32(cursor)).appendFrom(scratch.ours[:0], uint32(cursor), min(count, scanBatch))
		if s.n > cachedMembers {
			s.prefetchRows(scratch.ours, false)
		}
		for i, e := range scratch.ours {
			if !repeats(scratch.ours, i) {
				s.eachOfEntry(e, &scratch.member, visit)
			}
		}
	}
	return cursor % (1 << 32)
}

// appendFrom appends up to n entries, starting at a hash, and any others that have the same hash as the last one. It returns
// the hash at which to continue.
func (g *segment) appendFrom(to []entry, h uint32, n int) (_ []entry, next uint64) {
	for i := g.search(h); i < int(g.n); i++ {
		e := g.entry(i)
		if n <= 0 && e.hash() != h {
			return to, uint64(e.hash())
		}
		to, h, n = append(to, e), e.hash(), n-1
	}
	return to, g.end()
}

// EachCommon visits the members that other also has, in no particular order, until fn returns false. All sets use one hash
// function, so it reads a member only if the index of other has its hash.
func (s *Set) EachCommon(other *Set, fn func(member []byte) bool) {
	scratch := scanScratches.Get()
	defer scanScratches.Put(scratch)
	var candidates []entry // of other, starting with those that have the member's hash
	visit := func(member []byte, _ float64) bool {
		for _, e := range candidates {
			if e.hash() != candidates[0].hash() {
				break
			}
			if other.findRow(other.leaf(e.leaf()), e.hash(), member) >= 0 {
				return fn(member)
			}
		}
		return true
	}
	for next := uint64(0); next < 1<<32; next = s.segmentOf(uint32(next)).end() {
		scratch.ours = s.segmentOf(uint32(next)).appendEntries(scratch.ours[:0])
		scratch.theirs = other.appendSimilar(scratch.theirs[:0], scratch.ours)
		candidates = scratch.theirs
		for i, e := range scratch.ours {
			for len(candidates) > 0 && candidates[0].hash() < e.hash() {
				candidates = candidates[1:]
			}
			mayBeCommon := len(candidates) > 0 && candidates[0].hash() == e.hash() && !repeats(scratch.ours, i)
			if mayBeCommon && !s.eachOfEntry(e, &scratch.member, visit) {
				return
			}
		}
	}
}

// appendSimilar appends entries in order, among them all that have one of the hashes of the sorted entries in wanted.
func (s *Set) appendSimilar(to, wanted []entry) []entry {
	const searchCost = 8 // in decoded entries
	for len(wanted) > 0 {
		g := s.segmentOf(wanted[0].hash())
		n := slices.IndexFunc(wanted, func(e entry) bool { return uint64(e.hash()) >= g.end() })
		if n < 0 {
			n = len(wanted)
		}
		if n*searchCost >= int(g.n) {
			to, wanted = g.appendEntries(to), wanted[n:]
			continue
		}
		for _, e := range wanted[:n] {
			if len(to) == 0 || to[len(to)-1].hash() < e.hash() {
				to, _ = g.appendFrom(to, e.hash(), 0)
			}
		}
		wanted = wanted[n:]
	}
	return to
}
