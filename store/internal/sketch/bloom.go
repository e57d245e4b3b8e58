package sketch

import (
	"iter"
	"math"
	"slices"
	"unsafe"
)

// The options of a Bloom filter, as Redis stores them. Only early Redis versions create filters without the first two.
const (
	bloomUnrounded  = 1 // otherwise the number of bits is a power of two
	bloomHash64     = 4
	bloomNonScaling = 8
)

const (
	// maxBloomSteps bounds the layers of a filter and the probes of a layer. The error rate underflows before either is reached.
	maxBloomSteps = 1100

	bloomHeaderBytes = 20
	bloomLayerBytes  = 53

	// Redis rounds these constants to 15 digits.
	bloomLn2        = 0.693147180559945
	bloomLn2Squared = 0.480453013918201
)

// Bloom is a scalable Bloom filter: when its newest layer is full, it adds a larger one with half the error rate.
type Bloom struct {
	pages
	layers             []BloomLayer // oldest first
	items              uint64
	options, expansion uint32
	// writable has a bit for each page that is known to be allocated and not shared. It saves Insert from reading the headers of
	// pages, which would double its cache misses.
	writable []uint64
}

// BloomLayer describes one fixed-size filter.
type BloomLayer struct {
	Capacity, Items        uint64
	ErrorRate, BitsPerItem float64
	Bits                   uint64
	Offset                 uint64 // of its first byte; set by AddLayer
	Probes                 uint32
	Log2Bits               uint8 // 0 unless Bits was rounded to a power of two
}

// End is the offset after the layer's last byte.
func (l *BloomLayer) End() uint64 { return l.Offset + l.Bits/8 }

func (l *BloomLayer) modulus() uint64 {
	if l.Log2Bits != 0 {
		return 1 << l.Log2Bits
	}
	return l.Bits
}

// BloomHash is the hash of an item.
type BloomHash struct{ first, step uint64 }

// Init makes a zero value an empty filter.
func (b *Bloom) Init(capacity uint64, errorRate float64, expansion uint32, scaling bool, budget Budget) error {
	b.options, b.expansion = bloomUnrounded|bloomHash64, expansion
	if scaling {
		errorRate /= 2 // the rates of all layers add up to the requested one
	} else {
		b.options |= bloomNonScaling
	}
	return b.extend(float64(capacity), errorRate, budget)
}

// Restore makes a zero value a filter without layers.
func (b *Bloom) Restore(items, options, expansion uint64) error {
	if options&^(bloomUnrounded|bloomHash64|bloomNonScaling) != 0 || expansion > math.MaxUint32 {
		return ErrInvalid
	}
	b.items, b.options, b.expansion = items, uint32(options), uint32(expansion)
	return nil
}

// extend adds an empty layer.
func (b *Bloom) extend(capacity, errorRate float64, budget Budget) error {
	if capacity < 1 || errorRate <= 0 {
		return ErrInvalid
	}
	perItem := -ln(errorRate) / bloomLn2Squared
	bits := float64(capacity * perItem)
	if bits > 8*MaxBytes {
		return ErrTooLarge
	}
	l := BloomLayer{
		Capacity: uint64(capacity), ErrorRate: errorRate, BitsPerItem: perItem, Bits: max(uint64(bits), 1),
		Probes: uint32(math.Ceil(bloomLn2 * perItem)),
	}
	if b.options&bloomUnrounded == 0 {
		l.Log2Bits = uint8(max(math.Ilogb(bits), 0) + 1)
		l.Bits = 1 << l.Log2Bits
		l.Capacity += uint64(math.Floor(float64(l.Bits)-bits) / perItem)
	}
	l.Bits = (l.Bits + 63) &^ 63
	return b.AddLayer(l, budget)
}

// AddLayer appends a layer whose bits are all zero.
func (b *Bloom) AddLayer(l BloomLayer, budget Budget) error {
	valid := l.ErrorRate > 0 && l.ErrorRate < 1 && l.Bits > 0 && l.Bits%8 == 0 && l.Log2Bits < 64 && l.modulus() <= l.Bits &&
		l.Probes > 0 && l.Probes <= maxBloomSteps && float64(l.Probes) == math.Ceil(bloomLn2*l.BitsPerItem)
	if !valid || len(b.layers) == maxBloomSteps {
		return ErrInvalid
	}
	l.Offset = b.size
	if err := b.grow(l.Bits/8, budget); err != nil {
		return err
	}
	b.layers = append(b.layers, l)
	b.writable = append(b.writable, make([]uint64, (len(b.table)+63)/64-len(b.writable))...)
	return nil
}

// Layers returns the layers, oldest first. Only a loader may change them, to set Items.
func (b *Bloom) Layers() []BloomLayer { return b.layers }

// Items is the number of insertions.
func (b *Bloom) Items() uint64 { return b.items }

// Options returns the flags that Redis stores.
func (b *Bloom) Options() uint32 { return b.options }

// Expansion is the ratio of the capacities of successive layers.
func (b *Bloom) Expansion() uint32 { return b.expansion }

// Scaling reports whether the filter adds layers.
func (b *Bloom) Scaling() bool { return b.options&bloomNonScaling == 0 }

// HashBits is the width of the hash function.
func (b *Bloom) HashBits() int {
	if b.options&bloomHash64 == 0 {
		return 32
	}
	return 64
}

// Hash hashes an item for Has and Insert.
func (b *Bloom) Hash(item []byte) BloomHash {
	if b.HashBits() == 32 {
		first := murmur32(item, 0x9747b28c)
		return BloomHash{uint64(first), uint64(murmur32(item, first))}
	}
	return hash64(item)
}

func hash64(item []byte) BloomHash {
	first := Murmur64(item, 0xc6a4a7935bd1e995)
	return BloomHash{first, Murmur64(item, first)}
}

// Prefetch starts loading an item's bits of the newest layer into the cache.
func (b *Bloom) Prefetch(item []byte) {
	const minBytes, maxProbes = 256 << 10, 16
	if l := &b.layers[len(b.layers)-1]; l.Bits/8 >= minBytes {
		h, modulus := b.Hash(item), l.modulus()
		for i := range uint64(min(l.Probes, maxProbes)) {
			b.prefetch(l.Offset + (h.first+i*h.step)%modulus/8)
		}
	}
}

// Has reports whether the item may have been inserted.
func (b *Bloom) Has(h BloomHash) bool {
	found, _ := b.Find(h)
	return found
}

// InsertSteps is the cost of Insert.
func (b *Bloom) InsertSteps() int64 { return int64(b.layers[len(b.layers)-1].Probes) }

// Find is Has, and returns the steps that it took.
func (b *Bloom) Find(h BloomHash) (found bool, steps int64) {
	for i := len(b.layers) - 1; i >= 0; i-- {
		l := &b.layers[i]
		left, modulus := l.Probes, l.modulus()
		for x := h.first; left > 0; x, left = x+h.step, left-1 {
			if bit := x % modulus; b.byteAt(l.Offset+bit/8)>>(bit%8)&1 == 0 {
				break
			}
		}
		steps += int64(l.Probes-left) + 2
		if left == 0 {
			return true, steps
		}
	}
	return false, steps
}

// Insert adds an item. REQUIRES: Has is false.
func (b *Bloom) Insert(h BloomHash, budget Budget) error {
	if !b.HasRoom() {
		if !b.Scaling() {
			return ErrFull
		}
		l := &b.layers[len(b.layers)-1]
		if err := b.extend(float64(l.Capacity)*float64(b.expansion), l.ErrorRate/2, budget); err != nil {
			return err
		}
	}
	b.InsertWithin(h)
	return nil
}

// HasRoom reports whether the newest layer is below its capacity.
func (b *Bloom) HasRoom() bool {
	l := &b.layers[len(b.layers)-1]
	return l.Items < l.Capacity
}

// InsertWithin adds an item to the newest layer. REQUIRES: Has is false.
func (b *Bloom) InsertWithin(h BloomHash) {
	l := &b.layers[len(b.layers)-1]
	x, modulus := h.first, l.modulus()
	for range l.Probes {
		bit := x % modulus
		offset := l.Offset + bit/8
		page := offset / PageBytes
		if b.writable[page/64]>>(page%64)&1 == 0 {
			b.makeWritable(page)
		}
		*byteIn(b.table[page], offset) |= 1 << (bit % 8)
		x += h.step
	}
	l.Items++
	b.items++
}

func (b *Bloom) makeWritable(page uint64) {
	b.edit(page * PageBytes)
	b.writable[page/64] |= 1 << (page % 64)
}

// Clone returns a copy that shares pages with b.
func (b *Bloom) Clone() Bloom {
	clear(b.writable)
	c := *b
	c.pages, c.layers, c.writable = b.clone(), slices.Clone(b.layers), slices.Clone(b.writable)
	return c
}

// MemBytes implements Sketch.
func (b *Bloom) MemBytes() int64 {
	return b.memBytes() + int64(unsafe.Sizeof(*b)) + int64(cap(b.layers))*int64(unsafe.Sizeof(BloomLayer{})) + 8*int64(len(b.writable))
}

// Header implements Sketch in the format of BF.SCANDUMP.
func (b *Bloom) Header() []byte {
	h := le.AppendUint64(make([]byte, 0, bloomHeaderBytes+bloomLayerBytes*len(b.layers)), b.items)
	h = le.AppendUint32(le.AppendUint32(le.AppendUint32(h, uint32(len(b.layers))), b.options), b.expansion)
	for _, l := range b.layers {
		h = appendUint64s(h, l.Bits/8, l.Bits, l.Items, math.Float64bits(l.ErrorRate), math.Float64bits(l.BitsPerItem))
		h = append(le.AppendUint64(le.AppendUint32(h, l.Probes), l.Capacity), l.Log2Bits)
	}
	return h
}

// LoadHeader implements Sketch.
func (b *Bloom) LoadHeader(header []byte, budget Budget) error {
	if len(header) < bloomHeaderBytes+bloomLayerBytes {
		return ErrInvalid
	}
	f := fields(header)
	items, layers, options, expansion := f.uint64(), f.uint32(), f.uint32(), f.uint32()
	if uint64(len(f)) != layers*bloomLayerBytes || b.Restore(items, options, expansion) != nil {
		return ErrInvalid
	}
	for range layers {
		bytes := f.uint64()
		l := BloomLayer{
			Bits: f.uint64(), Items: f.uint64(), ErrorRate: f.float(), BitsPerItem: f.float(), Probes: uint32(f.uint32()),
			Capacity: f.uint64(), Log2Bits: f.next(1)[0],
		}
		if bytes != l.Bits/8 {
			return ErrInvalid
		}
		if err := b.AddLayer(l, nil); err != nil {
			return err
		}
	}
	if budget != nil && !budget.MayAllocate(int64(b.size)) { // no page exists yet
		return ErrNoMemory
	}
	return b.Validate()
}

// Validate checks a filter after Restore and AddLayer.
func (b *Bloom) Validate() error {
	items := b.items
	for _, l := range b.layers {
		items -= l.Items
	}
	if items != 0 || len(b.layers) == 0 {
		return ErrInvalid
	}
	return nil
}

// Chunks implements Sketch. A chunk lies within one layer, as Redis requires.
func (b *Bloom) Chunks() iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		for _, l := range b.layers {
			if !b.chunks(l.Offset, l.End(), yield) {
				return
			}
		}
	}
}

// LayerEnd returns the end of the layer that contains an offset. REQUIRES: offset < Len.
func (b *Bloom) LayerEnd(offset uint64) uint64 {
	return b.layers[slices.IndexFunc(b.layers, func(l BloomLayer) bool { return offset < l.End() })].End()
}

// LoadChunk implements Sketch.
func (b *Bloom) LoadChunk(position int64, data []byte) error {
	return b.loadChunk(position, data, b.LayerEnd)
}

// Digest implements Sketch. It omits BitsPerItem, whose last digit depends on the C library that Redis uses.
func (b *Bloom) Digest(add func([]byte)) {
	h := appendUint64s(nil, uint64(b.options), uint64(b.expansion))
	for _, l := range b.layers {
		h = appendUint64s(h, l.Capacity, l.Items, math.Float64bits(l.ErrorRate), l.Bits, uint64(l.Probes), uint64(l.Log2Bits))
	}
	add(h)
	b.digest(add)
}
