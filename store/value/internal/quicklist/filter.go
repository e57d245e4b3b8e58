package quicklist

import (
	"hash/maphash"

	"github.com/sextantdb/sextant/store/internal/pool"
	"github.com/sextantdb/sextant/store/value/internal/listpack"
)

// A coded node has a Bloom filter of its elements, so that a search decodes few of the nodes that it passes. The filter takes no memory:
// its first bits are node.filter, and the others are the padding of the node's block. Its size and precision therefore vary.
const (
	inlineFilterBits = 64
	maxFilterHashes  = 4
)

// filterSeed is immutable. Filters never leave the process.
var filterSeed = maphash.MakeSeed()

// probe is an element that a search looks for. It is hashed at the first coded node, so other lists pay nothing.
type probe struct {
	element []byte
	hash    uint64
	hashed  bool
}

// filterShape returns the size of the filter, and the bits for each element. The latter is 0 if the filter would be too full to help.
func (nd *node) filterShape(padding []byte) (bits, hashes int) {
	bits = inlineFilterBits + 8*len(padding)
	return bits, min((bits+bits/2)/(2*int(nd.n)-1), maxFilterHashes)
}

// filterBit returns the position of an element's i-th bit.
func filterBit(hash uint64, i, bits int) int { return int(uint16(hash>>(16*i))) * bits >> 16 }

// buildFilter records the elements of text, which is the content of the new coded node nd.
func (nd *node) buildFilter(text listpack.Pack) {
	padding := pool.Padding(nd.mem)
	bits, hashes := nd.filterShape(padding)
	if nd.plain || hashes == 0 {
		return
	}
	nd.filter = 0
	clear(padding)
	var digits [20]byte
	for at, end := text.First(), text.End(); at != end; at = text.Next(at) {
		hash := maphash.Bytes(filterSeed, text.Get(at).Bytes(digits[:]))
		for i := range hashes {
			if bit := filterBit(hash, i, bits); bit < inlineFilterBits {
				nd.filter |= 1 << bit
			} else {
				padding[(bit-inlineFilterBits)/8] |= 1 << (bit % 8)
			}
		}
	}
}

// lacks reports whether the node is known not to have an element, without decoding it.
func (nd *node) lacks(p *probe) bool {
	if !nd.coded {
		return false
	}
	if nd.plain {
		return nd.size() != len(p.element)
	}
	if !p.hashed {
		p.hash, p.hashed = maphash.Bytes(filterSeed, p.element), true
	}
	padding := pool.Padding(nd.mem)
	bits, hashes := nd.filterShape(padding)
	for i := range hashes {
		if bit := filterBit(p.hash, i, bits); bit < inlineFilterBits && nd.filter&(1<<bit) == 0 ||
			bit >= inlineFilterBits && padding[(bit-inlineFilterBits)/8]&(1<<(bit%8)) == 0 {
			return true
		}
	}
	return false
}

// indexIn is node.index for a node that may be compressed.
func (l *List) indexIn(nd *node, off int, p *probe, back bool) int {
	if nd.lacks(p) {
		return -1
	}
	return l.readable(nd).index(off, p.element, back)
}
