package ft

import (
	"hash/maphash"
	"math/bits"
)

// termTable finds a term of a packed segment by linear probing. A query asks every segment, so a term that is absent should cost
// only one cache miss.
type termTable struct {
	seed    maphash.Seed
	mask    uint32
	entries []uint32 // 0, or the term's number plus 1 within mask and bits of its hash above
}

func newTermTable(terms *blobs) termTable {
	n := len(terms.ends)
	t := termTable{maphash.MakeSeed(), 1<<bits.Len(uint(n)) - 1, make([]uint32, n+n/2+1)}
	for term := range n {
		at, tag := t.start(maphash.Bytes(t.seed, terms.at(term)))
		for t.entries[at] != 0 {
			at = t.next(at)
		}
		t.entries[at] = tag | uint32(term+1)
	}
	return t
}

func (t *termTable) start(hash uint64) (at int, tag uint32) {
	return int(hash >> 32 * uint64(len(t.entries)) >> 32), uint32(hash) &^ t.mask
}

func (t *termTable) next(at int) int {
	if at+1 == len(t.entries) {
		return 0
	}
	return at + 1
}

func (t *termTable) find(terms *blobs, term string) (int, bool) {
	for at, tag := t.start(maphash.String(t.seed, term)); t.entries[at] != 0; at = t.next(at) {
		if i := t.entries[at] ^ tag; i <= t.mask && string(terms.at(int(i-1))) == term {
			return int(i - 1), true
		}
	}
	return 0, false
}
