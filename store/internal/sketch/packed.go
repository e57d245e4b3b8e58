package sketch

// maxPackedBytes bounds the bits of a PackedBloom, which every insertion copies.
const maxPackedBytes = 512

// maxPackedProbes bounds the cost of an item, so that operations on a PackedBloom need not count steps.
const maxPackedProbes = 64

// The offsets of fields in the header of a filter with one layer.
const (
	packedItemsAt      = 0
	packedLayerItemsAt = bloomHeaderBytes + 16
	packedProbesAt     = bloomHeaderBytes + 40
	packedCapacityAt   = bloomHeaderBytes + 44
	packedBitsAt       = bloomHeaderBytes + bloomLayerBytes
)

// PackedBloom is a small filter of one layer in one byte string: its header, then its bits. A Bloom would take twice the memory.
type PackedBloom []byte

// Pack returns b as a PackedBloom, or nil if it does not qualify.
func (b *Bloom) Pack() PackedBloom {
	if len(b.layers) != 1 || b.size > maxPackedBytes || b.options&bloomHash64 == 0 || b.layers[0].Log2Bits != 0 ||
		b.layers[0].Probes > maxPackedProbes {
		return nil
	}
	return b.AppendRange(b.Header(), 0, b.size)
}

// Unpack makes a zero value a copy of p.
func (b *Bloom) Unpack(p PackedBloom) {
	if err := b.LoadHeader(p[:packedBitsAt], nil); err != nil {
		panic(err)
	}
	b.Write(0, p[packedBitsAt:])
}

// Hash hashes an item for Has and Insert.
func (PackedBloom) Hash(item []byte) BloomHash { return hash64(item) }

// Has reports whether the item may have been inserted.
func (p PackedBloom) Has(h BloomHash) bool {
	bits, x := p[packedBitsAt:], h.first
	for range le.Uint32(p[packedProbesAt:]) {
		if bit := x % uint64(8*len(bits)); bits[bit/8]>>(bit%8)&1 == 0 {
			return false
		}
		x += h.step
	}
	return true
}

// Room is the number of items that can still be inserted.
func (p PackedBloom) Room() uint64 {
	capacity := le.Uint64(p[packedCapacityAt:])
	return capacity - min(capacity, le.Uint64(p[packedItemsAt:]))
}

// Insert adds an item in place. REQUIRES: Has is false, and Room is positive.
func (p PackedBloom) Insert(h BloomHash) {
	bits, x := p[packedBitsAt:], h.first
	for range le.Uint32(p[packedProbesAt:]) {
		bit := x % uint64(8*len(bits))
		bits[bit/8] |= 1 << (bit % 8)
		x += h.step
	}
	items := le.Uint64(p[packedItemsAt:]) + 1
	le.PutUint64(p[packedItemsAt:], items)
	le.PutUint64(p[packedLayerItemsAt:], items)
}
