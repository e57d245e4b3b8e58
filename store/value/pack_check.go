package value

import (
	"hash/maphash"
	"math/bits"

	"github.com/sextantdb/sextant/store/value/internal/listpack"
)

var distinctSeed = maphash.MakeSeed()

// packDistinct reports whether n groups of width elements in a valid listpack all begin with different elements.
func packDistinct(p listpack.Pack, n, width int) bool {
	var small [256]uint32
	offsets := small[:] // a hash table with linear probing; 0 is free
	if 2*n > len(offsets) {
		offsets = make([]uint32, 2<<bits.Len(uint(n)))
	}
	mask := uint64(len(offsets) - 1)
	var digits [20]byte
	for at := p.First(); n > 0; n-- {
		name := p.Get(at).Bytes(digits[:])
		i := maphash.Bytes(distinctSeed, name) & mask
		for ; offsets[i] != 0; i = (i + 1) & mask {
			if p.Get(int(offsets[i])).Equal(name) {
				return false
			}
		}
		offsets[i] = uint32(at)
		for range width {
			at = p.Next(at)
		}
	}
	return true
}
