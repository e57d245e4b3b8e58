package store

import (
	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/pool"
)

// largeValues holds the payloads of one stripe that are too long for their entries. Entries refer to them by handle, so that
// compaction can move them without finding their keys. Guarded by the stripe's lock.
type largeValues struct {
	owner  pool.Owner
	blocks []*pool.Block // by handle; nil if unused
	unused []uint64      // handles
	// spare is the block that was freed last. Overwriting a value with one of similar size reuses it without the pool's lock.
	spare *pool.Block
	stats arena.Stats // of blocks, without spare
}

const spareMaxBytes = 32 << 10

// bytes is the whole capacity of a value.
func (l *largeValues) bytes(h uint64) []byte { return l.blocks[h].Bytes() }

// alloc returns the handle of a value with room for at least n bytes.
func (l *largeValues) alloc(n int) uint64 {
	n = pool.Room(n)
	if b := l.spare; b != nil && b.Len() == n {
		l.spare = nil
		return l.put(b)
	}
	return l.put(l.owner.Alloc(n))
}

// unshare returns the handle of a value that may be written. If a snapshot has borrowed the block, that is a copy of its
// first keep bytes with room for n.
func (l *largeValues) unshare(h uint64, keep, n int) uint64 {
	if !l.owner.Lent(l.blocks[h]) {
		return h
	}
	to := l.alloc(max(n, l.blocks[h].Len()))
	copy(l.bytes(to), l.bytes(h)[:keep])
	l.free(h)
	return to
}

// grow gives a value room for at least n bytes and preserves the first keep. The value may move, but the handle stays valid.
// REQUIRES: no snapshot refers to the value's block.
func (l *largeValues) grow(h uint64, keep, n int) {
	l.count(l.blocks[h], -1)
	l.blocks[h] = l.owner.Grow(l.blocks[h], keep, pool.Room(n))
	l.count(l.blocks[h], 1)
}

func (l *largeValues) free(h uint64) {
	b := l.take(h)
	if l.owner.Abandon(b) {
		return
	}
	l.freeSpare()
	l.spare = b
	if b.Len() > spareMaxBytes {
		l.freeSpare()
	}
}

func (l *largeValues) freeSpare() {
	if l.spare != nil {
		l.owner.Free(l.spare)
		l.spare = nil
	}
}

// trim frees the spare block, and the handle table if it is entirely unused.
func (l *largeValues) trim() {
	l.freeSpare()
	if len(l.unused) == len(l.blocks) {
		l.blocks, l.unused = nil, nil
	}
}

// adopt takes a value over from another stripe and returns its new handle.
func (l *largeValues) adopt(from *largeValues, h uint64) uint64 {
	b := from.take(h)
	l.owner.Take(&from.owner, b)
	return l.put(b)
}

func (l *largeValues) put(b *pool.Block) (h uint64) {
	l.count(b, 1)
	if n := len(l.unused); n > 0 {
		h, l.unused = l.unused[n-1], l.unused[:n-1]
		l.blocks[h] = b
		return h
	}
	l.blocks = append(l.blocks, b)
	return uint64(len(l.blocks) - 1)
}

func (l *largeValues) take(h uint64) *pool.Block {
	b := l.blocks[h]
	l.blocks[h], l.unused = nil, append(l.unused, h)
	l.count(b, -1)
	return b
}

func (l *largeValues) count(b *pool.Block, sign int64) {
	size := sign * b.Size()
	l.stats.Add(arena.Stats{Blocks: sign, Asked: sign * int64(b.Len()), Block: size, Slab: size})
}

// Owner implements pool.Collection.
func (l *largeValues) Owner() *pool.Owner { return &l.owner }

// Walk implements pool.Collection. The cursor is a handle.
func (l *largeValues) Walk(cursor uint64, v *pool.Visitor) uint64 {
	for h := cursor; h < uint64(len(l.blocks)); h++ {
		if v.Spent() {
			return h
		}
		if l.blocks[h] == nil || l.owner.Lent(l.blocks[h]) {
			v.Budget--
		} else if b := v.Visit(l.blocks[h]); b != nil {
			l.blocks[h] = b
		}
	}
	return 0
}
