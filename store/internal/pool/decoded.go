package pool

import (
	"math/rand/v2"
	"sync/atomic"
	"unsafe"
)

// The cache of a pool has decodedSets sets of decodedWays entries, and holds about maxDecodedBytes at most.
const (
	decodedSetBits  = 6
	decodedSets     = 1 << decodedSetBits
	decodedWays     = 4
	maxDecodedBytes = 2 << 20
)

// decoded is the original content of a compressed block. It is immutable and on the Go heap, so a reader may keep text after the
// entry has been evicted.
type decoded struct {
	block *Block
	text  []byte
}

// decodedCache is a set-associative cache with random eviction. It is safe for concurrent use. An entry is added only under the lock
// of the block's owner and is removed before the block is freed, so it never describes a later block at the same address.
type decodedCache struct {
	entries [decodedSets * decodedWays]atomic.Pointer[decoded]
	bytes   atomic.Int64 // of the texts in entries
}

// Decoded returns the original bytes of a compressed block, which the caller must not change. Repeated reads of a block decode it
// only once. A clone bypasses the cache, because a snapshot reads each block once and would evict the blocks that clients use.
func (o *Owner) Decoded(data []byte) []byte {
	if o.pool == nil {
		return o.Codec().Decode(nil, data)
	}
	c, b := &o.pool.decoded, Of(data)
	if _, d := c.find(b); d != nil {
		return d.text
	}
	text := o.pool.Codec.Decode(nil, data)
	c.add(&decoded{b, text})
	return text
}

func (c *decodedCache) setOf(b *Block) []atomic.Pointer[decoded] {
	const goldenRatio = 0x9e3779b97f4a7c15 // for Fibonacci hashing
	set := uint64(uintptr(unsafe.Pointer(b))) * goldenRatio >> (64 - decodedSetBits)
	return c.entries[set*decodedWays:][:decodedWays]
}

// find returns the entry of b and its position, or nil.
func (c *decodedCache) find(b *Block) (*atomic.Pointer[decoded], *decoded) {
	set := c.setOf(b)
	for i := range set {
		if d := set[i].Load(); d != nil && d.block == b {
			return &set[i], d
		}
	}
	return nil, nil
}

func (c *decodedCache) add(d *decoded) {
	c.bytes.Add(int64(len(d.text)))
	for i, n := rand.N(len(c.entries)), 0; n < len(c.entries) && c.bytes.Load() > maxDecodedBytes; n++ {
		c.replace(&c.entries[(i+n)%len(c.entries)], nil)
	}
	set := c.setOf(d.block)
	for i := range set {
		if set[i].CompareAndSwap(nil, d) {
			return
		}
	}
	c.replace(&set[rand.N(len(set))], d)
}

func (c *decodedCache) replace(at *atomic.Pointer[decoded], d *decoded) {
	if old := at.Swap(d); old != nil {
		c.bytes.Add(-int64(len(old.text)))
	}
}

// remove drops every entry of b.
func (c *decodedCache) remove(b *Block) {
	for at, _ := c.find(b); at != nil; at, _ = c.find(b) {
		c.replace(at, nil)
	}
}
