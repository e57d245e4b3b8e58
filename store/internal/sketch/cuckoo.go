package sketch

import (
	"iter"
	"math"
	"math/bits"
	"unsafe"
)

const (
	// maxCuckooLayerBytes is the size above which Redis's offsets within a layer wrap around.
	maxCuckooLayerBytes = 4 << 30
	cuckooHeaderBytes   = 38
	// fewCuckooLayers is the number of layers that a compaction searches without a fullLayers table.
	fewCuckooLayers = 4
	// narrowBucket is the size up to which a bucket is searched byte by byte.
	narrowBucket = 8
)

// Cuckoo is a cuckoo filter. Each item has a fingerprint of one byte, which is stored in one of two buckets of some layer.
// Zero marks a free slot.
type Cuckoo struct {
	pages
	params CuckooParams
}

// CuckooParams is the state of a cuckoo filter apart from its buckets.
type CuckooParams struct {
	Layers, Items uint64
	Deletes       uint64 // since the last compaction
	Buckets       uint64 // of the first layer; a power of two
	BucketSize    uint64
	MaxIterations uint64
	Expansion     uint64 // a power of two, or 0 if the filter does not grow
}

// CuckooLayer is a table of buckets.
type CuckooLayer struct{ Offset, End, Buckets uint64 }

// CuckooHash is the hash of an item, or the number of a bucket, with a fingerprint.
type CuckooHash struct {
	index       uint64
	fingerprint byte
}

func (h CuckooHash) alternate() CuckooHash {
	return CuckooHash{h.index ^ uint64(h.fingerprint)*0x5bd1e995, h.fingerprint}
}

func ceilPowerOfTwo(n uint64) uint64 { return 1 << bits.Len64(n-1) } // 0 for 0

// Init makes a zero value an empty filter. REQUIRES: bucketSize > 0.
func (c *Cuckoo) Init(capacity, bucketSize, maxIterations, expansion uint64, budget Budget) error {
	return c.Restore(CuckooParams{
		Layers: 1, Buckets: ceilPowerOfTwo(capacity / bucketSize), BucketSize: bucketSize, MaxIterations: maxIterations,
		Expansion: ceilPowerOfTwo(expansion),
	}, budget)
}

// Restore makes a zero value a filter with empty buckets.
func (c *Cuckoo) Restore(p CuckooParams, budget Budget) error {
	valid := p.Layers > 0 && p.BucketSize > 0 && p.BucketSize <= math.MaxUint8 && p.MaxIterations > 0 &&
		max(p.Layers, p.MaxIterations, p.Expansion) <= math.MaxUint16 && bits.OnesCount64(p.Buckets) == 1 &&
		(bits.OnesCount64(p.Expansion) == 1 || p.Expansion == 0 && p.Layers == 1)
	if !valid {
		return ErrInvalid
	}
	c.params = p
	return c.growTo(p.Layers, budget)
}

func (c *Cuckoo) growTo(layers uint64, budget Budget) error {
	p := &c.params
	if layers > math.MaxUint16 || float64(p.Buckets)*float64(p.BucketSize)*power(float64(p.Expansion), uint32(layers-1)) > maxCuckooLayerBytes {
		return ErrTooLarge
	}
	err := c.grow(c.Layer(layers-1).End-c.size, budget)
	if err == nil {
		p.Layers = layers
	}
	return err
}

// Params returns the parameters and counters.
func (c *Cuckoo) Params() CuckooParams { return c.params }

// Layer returns the position of a layer. The oldest is 0.
func (c *Cuckoo) Layer(i uint64) CuckooLayer {
	p := &c.params
	buckets, before := p.Buckets, i*p.Buckets
	if p.Expansion > 1 && i > 0 {
		buckets <<= i * uint64(bits.TrailingZeros64(p.Expansion))
		before = (buckets - p.Buckets) / (p.Expansion - 1)
	}
	return CuckooLayer{before * p.BucketSize, (before + buckets) * p.BucketSize, buckets}
}

// Hash hashes an item.
func (*Cuckoo) Hash(item []byte) CuckooHash {
	h := Murmur64(item, 0)
	return CuckooHash{h, byte(h%255 + 1)}
}

func (c *Cuckoo) bucket(l CuckooLayer, h CuckooHash) uint64 {
	return l.Offset + h.index&(l.Buckets-1)*c.params.BucketSize
}

// findInBucket returns the offset of the first slot of h's bucket that holds content.
func (c *Cuckoo) findInBucket(l CuckooLayer, h CuckooHash, content byte) (uint64, bool) {
	start := c.bucket(l, h)
	if c.params.BucketSize > narrowBucket {
		return c.indexByte(start, start+c.params.BucketSize, content)
	}
	for at := start; at < start+c.params.BucketSize; at++ {
		if c.byteAt(at) == content {
			return at, true
		}
	}
	return 0, false
}

func (c *Cuckoo) bucketSteps() int64 { return int64(min(c.params.BucketSize, narrowBucket)) }

// Steps is the cost of Has.
func (c *Cuckoo) Steps() int64 { return 2 * int64(c.params.Layers) * c.bucketSteps() }

// findInLayer is findInBucket for both buckets of h.
func (c *Cuckoo) findInLayer(layer uint64, h CuckooHash, content byte) (uint64, bool) {
	l := c.Layer(layer)
	if at, ok := c.findInBucket(l, h, content); ok {
		return at, true
	}
	return c.findInBucket(l, h.alternate(), content)
}

// find is findInLayer for all layers, newest first.
func (c *Cuckoo) find(h CuckooHash, content byte) (uint64, bool) {
	for i := c.params.Layers; i > 0; i-- {
		if at, ok := c.findInLayer(i-1, h, content); ok {
			return at, true
		}
	}
	return 0, false
}

// Has reports whether the item may be present.
func (c *Cuckoo) Has(h CuckooHash) bool {
	_, ok := c.find(h, h.fingerprint)
	return ok
}

// Count estimates how often the item is present. As in Redis, a bucket counts twice if it is its own alternate.
func (c *Cuckoo) Count(h CuckooHash) (n int64) {
	for i := range c.params.Layers {
		l := c.Layer(i)
		for _, start := range [2]uint64{c.bucket(l, h), c.bucket(l, h.alternate())} {
			for slot := range c.params.BucketSize {
				if c.byteAt(start+slot) == h.fingerprint {
					n++
				}
			}
		}
	}
	return n
}

// Insert adds an item, even if it is present. It returns the steps that it took, also with an error.
func (c *Cuckoo) Insert(h CuckooHash, budget Budget) (steps int64, err error) {
	steps = c.Steps()
	at, ok := c.find(h, 0)
	if ok {
		c.edit(at)[0] = h.fingerprint
	} else {
		var moves uint64
		moves, ok = c.displace(h)
		steps += int64(moves) * (2 + c.bucketSteps())
	}
	if !ok {
		if c.params.Expansion == 0 {
			return steps, ErrFull
		}
		if err := c.growTo(c.params.Layers+1, budget); err != nil {
			return steps, err
		}
		more, err := c.Insert(h, budget)
		return steps + more, err
	}
	c.params.Items++
	return steps, nil
}

// displace makes room in the newest layer by moving a chain of fingerprints to their alternate buckets. If the chain finds no
// free slot, it restores the layer.
func (c *Cuckoo) displace(h CuckooHash) (moves uint64, ok bool) {
	l := c.Layer(c.params.Layers - 1)
	exchange := func(step uint64) {
		slot := &c.edit(c.bucket(l, h) + step%c.params.BucketSize)[0]
		*slot, h.fingerprint = h.fingerprint, *slot
	}
	for step := range c.params.MaxIterations {
		exchange(step)
		h = h.alternate()
		if at, ok := c.findInBucket(l, h, 0); ok {
			c.edit(at)[0] = h.fingerprint
			return step + 1, true
		}
	}
	for step := c.params.MaxIterations; step > 0; step-- {
		h = h.alternate()
		exchange(step - 1)
	}
	return 2 * c.params.MaxIterations, false
}

// Delete removes one occurrence of an item. It compacts the filter once deletions exceed a tenth of the items.
func (c *Cuckoo) Delete(h CuckooHash) bool {
	at, ok := c.find(h, h.fingerprint)
	if ok {
		p := &c.params
		c.edit(at)[0] = 0
		p.Items--
		p.Deletes++
		if p.Layers > 1 && float64(p.Deletes) > float64(p.Items)*0.1 {
			c.Compact(false)
		}
	}
	return ok
}

// Compact moves fingerprints to older layers and drops the newest layers that become empty. Unless thorough is set, it stops at
// the first layer that it cannot empty.
func (c *Cuckoo) Compact(thorough bool) {
	p := &c.params
	var full fullLayers
	if p.Expansion == 1 && p.Layers > fewCuckooLayers {
		full = make(fullLayers, p.Buckets)
	}
	for i := p.Layers - 1; i > 0; i-- {
		emptied := c.drain(i, full)
		if emptied && i == p.Layers-1 {
			p.Layers--
		} else if !emptied && !thorough {
			break
		}
	}
	if end := c.Layer(p.Layers - 1).End; end < c.size {
		c.resize(end)
	}
	p.Deletes = 0
}

// fullLayers holds, for each bucket number, how many of the oldest layers are known to be full there. It keeps a compaction linear
// in the size of a filter with many layers, which all have the same size. A nil table records nothing.
type fullLayers []uint16

// skip returns the number of oldest layers in which both buckets of h are known to be full.
func (f fullLayers) skip(h CuckooHash) uint64 {
	if f == nil {
		return 0
	}
	mask := uint64(len(f) - 1)
	return uint64(min(f[h.index&mask], f[h.alternate().index&mask]))
}

func (f fullLayers) record(h CuckooHash, layers uint64) {
	if f == nil {
		return
	}
	for _, index := range [...]uint64{h.index, h.alternate().index} {
		n := &f[index&uint64(len(f)-1)]
		*n = max(*n, uint16(layers))
	}
}

// drain moves the fingerprints of a layer to older ones where possible, and reports whether none is left.
func (c *Cuckoo) drain(layer uint64, full fullLayers) bool {
	l, left := c.Layer(layer), 0
	for at := l.Offset; at < l.End; at++ {
		if c.table[at/PageBytes] == nil {
			at += PageBytes - 1 - at%PageBytes
		} else if fingerprint := c.byteAt(at); fingerprint != 0 {
			left++
			h := CuckooHash{(at - l.Offset) / c.params.BucketSize, fingerprint}
			older := full.skip(h)
			for ; older < layer; older++ {
				if to, ok := c.findInLayer(older, h, 0); ok {
					c.edit(to)[0] = fingerprint
					c.edit(at)[0] = 0
					left--
					break
				}
			}
			full.record(h, older)
		}
	}
	return left == 0
}

// Clone returns a copy that shares pages with c.
func (c *Cuckoo) Clone() Cuckoo { return Cuckoo{c.clone(), c.params} }

// MemBytes implements Sketch.
func (c *Cuckoo) MemBytes() int64 { return c.memBytes() + int64(unsafe.Sizeof(*c)) }

// Header implements Sketch in the format of CF.SCANDUMP.
func (c *Cuckoo) Header() []byte {
	p := &c.params
	h := appendUint64s(make([]byte, 0, cuckooHeaderBytes), p.Items, p.Buckets, p.Deletes, p.Layers)
	return le.AppendUint16(le.AppendUint16(le.AppendUint16(h, uint16(p.BucketSize)), uint16(p.MaxIterations)), uint16(p.Expansion))
}

// LoadHeader implements Sketch.
func (c *Cuckoo) LoadHeader(header []byte, budget Budget) error {
	if len(header) != cuckooHeaderBytes {
		return ErrChunkSize
	}
	f := fields(header)
	return c.Restore(CuckooParams{
		Items: f.uint64(), Buckets: f.uint64(), Deletes: f.uint64(), Layers: f.uint64(),
		BucketSize: f.uint16(), MaxIterations: f.uint16(), Expansion: f.uint16(),
	}, budget)
}

// Chunks implements Sketch. A chunk lies within one layer, as Redis requires.
func (c *Cuckoo) Chunks() iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		for i := range c.params.Layers {
			if l := c.Layer(i); !c.chunks(l.Offset, l.End, yield) {
				return
			}
		}
	}
}

// LayerEnd returns the end of the layer that contains an offset. REQUIRES: offset < Len.
func (c *Cuckoo) LayerEnd(offset uint64) uint64 {
	if size := c.Layer(0).End; c.params.Expansion <= 1 {
		return offset - offset%size + size
	}
	for i := uint64(0); ; i++ {
		if end := c.Layer(i).End; offset < end {
			return end
		}
	}
}

// LoadChunk implements Sketch.
func (c *Cuckoo) LoadChunk(position int64, data []byte) error {
	if len(data) == 0 {
		return ErrInvalid
	}
	return c.loadChunk(position, data, c.LayerEnd)
}

// Digest implements Sketch.
func (c *Cuckoo) Digest(add func([]byte)) {
	add(c.Header())
	c.digest(add)
}
