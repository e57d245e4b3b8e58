package hnsw

import (
	"unsafe"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// words returns the content of a block as 32-bit integers.
func words(b *pool.Block) []uint32 {
	return unsafe.Slice((*uint32)(unsafe.Pointer(unsafe.SliceData(b.Bytes()))), b.Len()/4)
}

func (s *Set) allocWords(n int) *pool.Block { return s.owner.Alloc(pool.Room(4 * n)) }

// writable returns a block that may be changed, has the first used words of b, and has room for one more. It replaces b if that
// is shared, full or mostly empty.
func (s *Set) writable(b *pool.Block, used int) *pool.Block {
	size := used + 4 + used/8
	if capacity := b.Len() / 4; capacity > used && capacity <= 3*size+16 && !s.owner.Shared(b) {
		return b
	}
	to := s.allocWords(size)
	copy(words(to), words(b)[:used])
	s.owner.Free(b)
	return to
}
