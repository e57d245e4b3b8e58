package ft

import (
	"math/bits"
)

// bitset is a set of the documents of one segment. nil is empty.
type bitset []uint64

func (b bitset) has(doc int) bool { return doc>>6 < len(b) && b[doc>>6]>>(doc&63)&1 != 0 }
func (b bitset) add(doc int)      { b[doc>>6] |= 1 << (doc & 63) }
func (b bitset) remove(doc int)   { b[doc>>6] &^= 1 << (doc & 63) }

func (b bitset) count() (n int) {
	for _, w := range b {
		n += bits.OnesCount64(w)
	}
	return n
}

// exceeds reports whether the set has more than n documents.
func (b bitset) exceeds(n int) bool {
	for i := 0; i < len(b) && n >= 0; i++ {
		n -= bits.OnesCount64(b[i])
	}
	return n < 0
}

// all yields the documents in order. The caller may remove the current one.
func (b bitset) all(yield func(int) bool) {
	for i, w := range b {
		for ; w != 0; w &= w - 1 {
			if !yield(i<<6 + bits.TrailingZeros64(w)) {
				return
			}
		}
	}
}
