package pool

import (
	"sync"

	"github.com/sextantdb/sextant/store/arena"
)

// recycled holds free blocks of the Go heap by size class. Every collection starts there and moves to the arena when it is
// stored, so without reuse each new key would leave more garbage than it has data.
var recycled [arena.Classes]sync.Pool

// allocOnHeap returns a block of the Go heap with room for n bytes of content.
func allocOnHeap(n int) *Block {
	if class, ok := arena.Class(headerBytes + n); ok {
		if b, ok := recycled[class].Get().(*Block); ok {
			return b
		}
	}
	return &make([]Block, 1+Room(n)/headerBytes)[0]
}

// recycle offers an unshared block of the Go heap for reuse.
func recycle(b *Block) {
	if class, ok := arena.Class(headerBytes + b.Len()); ok {
		b.kill(arena.Checked)
		recycled[class].Put(b)
	}
}
