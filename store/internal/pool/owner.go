package pool

import (
	"runtime"
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
)

// Block is the header of a block; the content follows it. A struct that lives in a block has a Block as its first field.
type Block struct {
	word uint64 // from the lowest bit: generation, length of the content, flags
}

const (
	headerBytes = int(unsafe.Sizeof(Block{}))

	genBits        = 25
	lenBits        = 35
	flagCompressed = 1 << 60
	flagTagged     = 1 << 61
	flagPooled     = 1 << 62
	flagLive       = 1 << 63
)

// Len is the length of the content.
func (b *Block) Len() int { return int(b.word >> genBits & (1<<lenBits - 1)) }

// Bytes is the content.
func (b *Block) Bytes() []byte {
	return unsafe.Slice((*byte)(unsafe.Add(unsafe.Pointer(b), headerBytes)), b.Len())
}

// Size is the memory that the block occupies.
func (b *Block) Size() int64 { return SizeFor(b.Len()) }

// SizeFor is the Size of a block with n bytes of content.
func SizeFor(n int) int64 { return int64(arena.ClassSize(headerBytes + n)) }

func (b *Block) pooled() bool { return b.word&flagPooled != 0 }

func (b *Block) gen() uint32 { return uint32(b.word) & (1<<genBits - 1) }

// kill marks b as free and optionally overwrites its content.
func (b *Block) kill(poison bool) {
	if data := b.Bytes(); poison {
		data[0] = 0xdd
		for n := 1; n < len(data); n *= 2 {
			copy(data[n:], data[:n])
		}
	}
	b.word = 0
}

// Of returns the block of a slice. REQUIRES: data starts where the content of a block starts.
func Of(data []byte) *Block {
	return (*Block)(unsafe.Add(unsafe.Pointer(unsafe.SliceData(data)), -headerBytes))
}

// As returns the struct that lives in b.
func As[T any](b *Block) *T { return (*T)(unsafe.Pointer(b)) }

// SizeOf is the length of content that As[T] needs.
func SizeOf[T any]() int {
	var v *T
	return int(unsafe.Sizeof(*v)) - headerBytes
}

// Room rounds n up to the longest content that occupies the same memory.
func Room(n int) int { return arena.ClassSize(headerBytes+max(n, 1)) - headerBytes }

// Owner allocates and frees the blocks of one collection, under the collection's lock. The zero value is detached. It
// must not move unless Movable says so.
type Owner struct {
	pool    *Pool // nil unless attached
	pin     *pin  // set in a clone that borrows pooled blocks
	bytes   int64
	gen     uint32
	wrapped bool // gen has overflowed, so generations are not ordered
	leased  bool // clones may exist
	// settled is set after Attach. What a very large collection frees on the Go heap from then on is too much to recycle.
	settled bool
	staged  bool // a Stage holds it and no key does; only the goroutine of the Stage writes this
}

// Bytes is the total size of the collection's blocks, shared or not.
func (o *Owner) Bytes() int64 { return o.bytes }

// Reserve adds n, which may be negative, to Bytes. A collection uses it to count blocks that it allocates on demand.
func (o *Owner) Reserve(n int64) { o.bytes += n }

// Alloc returns a block with n bytes of arbitrary content. REQUIRES: n > 0.
func (o *Owner) Alloc(n int) (b *Block) {
	word := flagLive | uint64(n)<<genBits | uint64(o.gen)
	if o.pool != nil {
		b, word = (*Block)(o.pool.heap.Alloc(headerBytes+n)), word|flagPooled
	} else {
		b = allocOnHeap(n)
	}
	b.word = word
	o.bytes += b.Size()
	return b
}

// Free gives up a block. Slices of it become invalid.
func (o *Owner) Free(b *Block) {
	if b.word&flagLive == 0 {
		panic("pool: block freed twice")
	}
	o.bytes -= b.Size()
	if o.pool == nil || !b.pooled() {
		if !o.Shared(b) && !o.settled {
			recycle(b)
		}
		return
	}
	if o.leased && o.Shared(b) && o.pool.retire(o, b) {
		return
	}
	o.pool.free(b)
}

// Shared reports whether a clone may read b, in which case it must not be written.
func (o *Owner) Shared(b *Block) bool { return b.gen() != o.gen }

// Store returns a block whose content is a copy of data. REQUIRES: data is not empty.
func (o *Owner) Store(data []byte) *Block {
	b := o.Alloc(len(data))
	copy(b.Bytes(), data)
	return b
}

// Move replaces b by a copy that is not shared.
func (o *Owner) Move(b *Block) *Block {
	to := o.copyOf(b)
	o.Free(b)
	return to
}

func (o *Owner) copyOf(b *Block) *Block {
	to := o.Store(b.Bytes())
	if b.word&flagTagged != 0 {
		o.Tag(to)
	}
	if b.word&flagCompressed != 0 {
		o.retainCompressed(to, b)
	}
	return to
}

// Tag makes a new block, and the copies that replace it, count towards Pool.TaggedBytes.
func (o *Owner) Tag(b *Block) {
	b.word |= flagTagged
	if b.pooled() {
		o.pool.tagged.Add(b.Size())
	}
}

// Take transfers b from another owner. REQUIRES: both are attached to the same pool, and neither was ever cloned.
func (o *Owner) Take(from *Owner, b *Block) {
	from.bytes -= b.Size()
	o.bytes += b.Size()
}

// Make returns the content of a new block as an empty slice with a capacity of at least n.
func (o *Owner) Make(n int) []byte { return o.Alloc(Room(n)).Bytes()[:0] }

// Replace copies data to a new block with room for spare more bytes, then frees the block of old. data may alias old.
func (o *Owner) Replace(old, data []byte, spare int) []byte {
	to := append(o.Make(len(data)+spare), data...)
	o.Free(Of(old))
	return to
}

// Clone starts a new generation and returns the Owner for a clone of the collection.
func (o *Owner) Clone() Owner {
	o.gen = (o.gen + 1) & (1<<genBits - 1)
	o.wrapped = o.wrapped || o.gen == 0
	c := Owner{bytes: o.bytes, gen: o.gen, wrapped: o.wrapped}
	switch {
	case o.pool != nil:
		c.pin, o.leased = o.pool.pin(o), true
	case o.pin != nil:
		c.pin = o.pin.lease.pin()
		runtime.KeepAlive(o)
	}
	return c
}

// Movable reports whether the Owner may be moved to another address: a lease knows it by its address.
func (o *Owner) Movable() bool {
	if o.leased {
		o.pool.mu.Lock()
		defer o.pool.mu.Unlock()
		o.leased = o.pool.leases[o] != nil
	}
	return !o.leased
}

// Release ends the life of a clone. It does nothing to other collections.
func (o *Owner) Release() {
	if o.pin != nil {
		o.pin.release()
		o.pin = nil
	}
}
