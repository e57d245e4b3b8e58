package listpack

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
)

// Index is a temporary hash table over the elements of a Pack, for a caller that makes many lookups. It is valid until the
// Pack changes. Up to 128 elements need no allocation.
type Index struct {
	p Pack
	// One of these holds positions, with linear probing; 0 is free.
	large []uint32
	small [256]uint32
}

// The seeds keep clients from choosing elements that collide.
var (
	indexSeed    = maphash.MakeSeed()
	indexFactors = [2]uint64{maphash.String(indexSeed, "0"), maphash.String(indexSeed, "1") | 1}
)

func indexHash(s []byte) uint64 {
	var word uint64
	switch n := len(s); {
	case n > 8 || n == 0:
		return maphash.Bytes(indexSeed, s)
	case n >= 4:
		word = uint64(binary.LittleEndian.Uint32(s)) | uint64(binary.LittleEndian.Uint32(s[n-4:]))<<32
	default:
		word = uint64(s[0]) | uint64(s[n>>1])<<8 | uint64(s[n-1])<<16
	}
	hi, lo := bits.Mul64(word^indexFactors[0], indexFactors[1])
	return (hi ^ lo) * 0x9e3779b97f4a7c15 >> 32
}

// Build indexes the first element of each of n groups of width elements. It stops and reports false if two of them are equal.
// REQUIRES: x is the zero value.
func (x *Index) Build(p Pack, n, width int) (distinct bool) {
	x.p = p
	if 2*n > len(x.small) {
		x.large = make([]uint32, 2<<bits.Len(uint(n)))
	}
	var digits [20]byte
	for at := p.First(); n > 0; n-- {
		var name []byte
		if size := int(p[at]) - shortString; uint(size) <= shortStringMax {
			name = p[at+1 : at+1+size]
		} else {
			name = p.Get(at).Bytes(digits[:])
		}
		slot := x.slot(name)
		if *slot != 0 {
			return false
		}
		*slot = uint32(at)
		for range width {
			at = p.Next(at)
		}
	}
	return true
}

// Built reports whether Build was called.
func (x *Index) Built() bool { return x.p != nil }

// Find returns the position of the indexed element that equals s, or -1.
func (x *Index) Find(s []byte) int {
	if at := *x.slot(s); at != 0 {
		return int(at)
	}
	return -1
}

// slot returns the slot that holds s, or the free slot where it belongs.
func (x *Index) slot(s []byte) *uint32 {
	slots := x.large
	if slots == nil {
		slots = x.small[:]
	}
	for i := indexHash(s); ; i++ {
		slot := &slots[i&uint64(len(slots)-1)]
		if *slot == 0 || x.p.Get(int(*slot)).Equal(s) {
			return slot
		}
	}
}
