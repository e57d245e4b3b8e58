package value

import (
	"unsafe"

	"github.com/sextantdb/sextant/store/value/internal/listpack"
)

// Set algebra looks up every member of one collection in another. The probes do that faster than separate lookups.

const (
	// indexMin is the number of members and of lookups from which indexing a listpack costs less than searching it.
	indexMin = 8
	// joinRatio is how many times as large as the walked table another table may be for a join, which reads both whole.
	joinRatio = 3
)

// SetProbe tells which members of one set are in another. It is valid until either changes.
type SetProbe struct {
	other SetView
	index listpack.Index

	// For a join of two tables:
	walked *table
	next   uint64 // the lowest hash after the current chunk of walked
	at, n  int    // the next item of that chunk, and its number of items
	common [chunkItems]bool
}

// Init prepares a zero probe for looking up the members of walked in other.
func (p *SetProbe) Init(walked, other SetView) {
	p.other = other
	if walked.Hides() || other.Hides() {
		return
	}
	switch n := other.Len(); {
	case other.p != nil && min(n, walked.Len()) >= indexMin:
		p.index.Build(other.p, n, other.stride())
	case other.t != nil && walked.t != nil && n <= joinRatio*walked.t.n:
		p.walked = walked.t
	}
}

// Next reports whether the other set has member. REQUIRES: the calls pass all members in the order of Each.
func (p *SetProbe) Next(member []byte) bool {
	switch {
	case p.walked != nil:
		for p.at == p.n {
			p.joinChunk()
		}
		p.at++
		return p.common[p.at-1]
	case p.index.Built():
		return p.index.Find(member) >= 0
	}
	return p.other.Has(member)
}

// joinChunk advances to the next chunk and marks its common members. All tables use one hash function, so only the chunks of
// the other table that cover the same hashes are relevant.
func (p *SetProbe) joinChunk() {
	c, first := p.walked.at(p.next), p.next
	p.next = c.after(first)
	p.at, p.n = 0, int(c.n)
	clear(p.common[:])
	for h := first; ; {
		other := p.other.t.at(h)
		rest := ^uint64(0) >> other.depth
		markCommon(&p.common, c, first, other, h&^rest)
		h |= rest
		if h >= first|^uint64(0)>>c.depth {
			return
		}
		h++
	}
}

// markCommon marks the items of a that b has. Each chunk comes with its lowest hash. No member is hashed, because that hash and
// an item's tag give the tag that the item would have in the shallower chunk.
func markCommon(common *[chunkItems]bool, a chunk, aFirst uint64, b chunk, bFirst uint64) {
	shift := max(a.tagShift(), b.tagShift())
	var heads, next [256]uint8 // chains of the items of a by tag; 0 ends a chain, and i+1 is item i
	high, drop := byte(aFirst>>shift), shift-a.tagShift()
	for i, tag := range a.tags() {
		head := &heads[high|tag>>drop]
		next[byte(i+1)], *head = *head, byte(i+1)
	}
	high, drop = byte(bFirst>>shift), shift-b.tagShift()
	aOffs, bOffs := a.offs(), b.offs()
	for j, tag := range b.tags() {
		i := heads[high|tag>>drop]
		if i == 0 {
			continue
		}
		theirs, ok := b.shortKey(bOffs[j])
		if !ok {
			theirs, _ = b.str(int(bOffs[j]))
		}
		for ; i != 0; i = next[i] {
			mine, ok := a.shortKey(aOffs[i-1])
			if !ok {
				mine, _ = a.str(int(aOffs[i-1]))
			}
			if string(mine) == string(theirs) {
				common[i-1] = true
				break
			}
		}
	}
}

// shortKey is str for a string of under 32 bytes, and small enough to be inlined.
func (c *chunkHead) shortKey(at uint16) (key []byte, ok bool) {
	head := (*byte)(unsafe.Add(unsafe.Pointer(c), chunkHeadBytes+3*int(c.rows)+int(at)))
	if *head&(0x80|isBig) != 0 {
		return nil, false
	}
	return unsafe.Slice(head, 1+*head>>2)[1:], true
}

// ZSetProbe finds members of a compact sorted set. It is valid until the set changes.
type ZSetProbe struct {
	set   SortedSet
	index listpack.Index
}

// Init prepares a zero probe for a number of lookups in z. It reports false if z itself is as fast.
func (p *ZSetProbe) Init(z *SortedSet, lookups int) bool {
	p.set = *z
	return z.pack != nil && min(z.Len(), lookups) >= indexMin && p.index.Build(z.pack, z.Len(), 2)
}

// Has reports whether member is in the set.
func (p *ZSetProbe) Has(member []byte) bool { return p.index.Find(member) >= 0 }

// Score finds a member.
func (p *ZSetProbe) Score(member []byte) (float64, bool) {
	at := p.index.Find(member)
	if at < 0 {
		return 0, false
	}
	return p.set.scoreAt(p.set.pack.Next(at)), true
}

// EachCommon visits the members that other also has, in no particular order, until fn returns false.
func (z *LargeZSet) EachCommon(other *LargeZSet, fn func(member []byte) bool) {
	z.s.EachCommon(other.s, fn)
}
