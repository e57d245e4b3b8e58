package rdb

import (
	"encoding/binary"
	"iter"
	"math"
	"slices"

	"github.com/sextantdb/sextant/store/internal/sketch"
	"github.com/sextantdb/sextant/store/value"
)

var (
	bloomCodec    = sketchCodec(value.Bloom, 1, 4, 4, readBloom, writeBloom)
	cuckooCodec   = sketchCodec(value.Cuckoo, 4, 4, 4, readCuckoo, writeCuckoo)
	countMinCodec = sketchCodec(value.CountMin, 0, 1, 0, readCountMin, writeCountMin)
	topKCodec     = sketchCodec(value.TopK, 0, 0, 0, readTopK, writeTopK)
	tDigestCodec  = sketchCodec(value.TDigest, 0, 0, 0, readTDigest, writeTDigest)
)

// sketchCodec reads the versions from oldest to latest, and writes the version written.
func sketchCodec[S value.Sketch](t value.Type, oldest, latest, written int, read func(r *sketchReader) S, write func(e *Encoder, s S)) codec {
	return codec{typ: t, module: &moduleCodec{
		name: t.String(), version: written,
		read: func(d *Decoder, version int, v *Value) error {
			r := sketchReader{moduleReader: moduleReader{d: d}, typ: t, version: version, start: d.Offset()}
			if version < oldest || version > latest {
				return unsupportedModuleVersion(r.start, t.String(), version)
			}
			if s := read(&r); r.err == nil {
				*v = Value(value.SketchValue(s))
			}
			return r.err
		},
		write: func(e *Encoder, v *Value) { write(e, (*value.Value)(v).Sketch().(S)) },
	}}
}

// pagedSketch gives access to the bits, buckets or counters of a sketch.
type pagedSketch interface {
	value.Sketch
	Spans(from, to uint64) iter.Seq2[uint64, []byte]
	AppendRange(dst []byte, from, to uint64) []byte
	Write(offset uint64, data []byte)
}

type sketchReader struct {
	moduleReader
	typ     value.Type
	version int
	start   int64
}

// check records the error of a sketch operation, and reports whether reading can continue.
func (r *sketchReader) check(err error) bool {
	if r.err == nil && err != nil {
		r.err = r.d.Corrupt(r.start, "value of module type '%v': %v", r.typ, err)
	}
	return r.err == nil
}

func (r *sketchReader) require(valid bool) bool {
	if !valid {
		r.check(sketch.ErrInvalid)
	}
	return r.err == nil
}

// data reads a string into s at [from, to). It needs a second copy of the string only if that is compressed.
func (r *sketchReader) data(s pagedSketch, from, to uint64) {
	if !r.expect(moduleString) {
		return
	}
	d, at := r.d, r.d.Offset()
	n, special, err := d.lenOrSpecial()
	var whole []byte
	if err == nil && special {
		whole, err = d.specialString(n, at)
		n = uint64(len(whole))
	}
	r.err = err
	if !r.require(n == to-from) {
		return
	}
	for from < to {
		var part []byte
		if size := min(to-from, sketch.PageBytes); special {
			part, whole = whole[:size], whole[size:]
		} else {
			part, r.err = d.take(int(size))
			if r.err != nil {
				return
			}
		}
		s.Write(from, part)
		from += uint64(len(part))
		d.grown(s)
	}
}

// sketchData writes s at [from, to) as a string. A long one is not compressed, which would need a contiguous copy.
func (e *Encoder) sketchData(s pagedSketch, from, to uint64) {
	if to-from > scratchKeep {
		e.beginModuleString(int(to - from))
		for _, part := range s.Spans(from, to) {
			e.Raw(part)
		}
		return
	}
	e.text = s.AppendRange(e.text[:0], from, to)
	e.moduleString(e.text)
}

func (e *Encoder) moduleUints(values ...uint64) {
	for _, n := range values {
		e.moduleUint(n)
	}
}

func readBloom(r *sketchReader) *value.BloomFilter {
	const versionWithOptions, versionWithExpansion = 2, 4
	b := new(value.BloomFilter)
	items, layers, options, expansion := r.uint(), r.uint(), uint64(0), uint64(2)
	if r.version >= versionWithOptions {
		options = r.uint()
	}
	if r.version >= versionWithExpansion {
		expansion = r.uint()
	}
	r.check(b.Restore(items, options, expansion))
	for i := range layers {
		l := sketch.BloomLayer{
			Capacity: r.uint(), ErrorRate: r.double(), Probes: uint32(min(r.uint(), math.MaxUint32)), BitsPerItem: r.double(),
			Bits: r.uint(), Log2Bits: uint8(min(r.uint(), math.MaxUint8)),
		}
		if r.err != nil || !r.check(b.AddLayer(l, nil)) {
			return nil
		}
		added := &b.Layers()[i]
		r.data(b, added.Offset, added.End())
		added.Items = r.uint()
	}
	r.check(b.Validate())
	return b
}

func writeBloom(e *Encoder, b *value.BloomFilter) {
	e.moduleUints(b.Items(), uint64(len(b.Layers())), uint64(b.Options()), uint64(b.Expansion()))
	for _, l := range b.Layers() {
		e.moduleUint(l.Capacity)
		e.moduleDouble(l.ErrorRate)
		e.moduleUint(uint64(l.Probes))
		e.moduleDouble(l.BitsPerItem)
		e.moduleUints(l.Bits, uint64(l.Log2Bits))
		e.sketchData(b, l.Offset, l.End())
		e.moduleUint(l.Items)
	}
}

func readCuckoo(r *sketchReader) *value.CuckooFilter {
	c := new(value.CuckooFilter)
	p := sketch.CuckooParams{
		Layers: r.uint(), Buckets: r.uint(), Items: r.uint(), Deletes: r.uint(),
		BucketSize: r.uint(), MaxIterations: r.uint(), Expansion: r.uint(),
	}
	r.check(c.Restore(p, nil))
	for i := uint64(0); i < p.Layers && r.err == nil; i++ {
		if l := c.Layer(i); r.require(r.uint() == l.Buckets) {
			r.data(c, l.Offset, l.End)
		}
	}
	return c
}

func writeCuckoo(e *Encoder, c *value.CuckooFilter) {
	p := c.Params()
	e.moduleUints(p.Layers, p.Buckets, p.Items, p.Deletes, p.BucketSize, p.MaxIterations, p.Expansion)
	for i := range p.Layers {
		l := c.Layer(i)
		e.moduleUint(l.Buckets)
		e.sketchData(c, l.Offset, l.End)
	}
}

func readCountMin(r *sketchReader) *value.CountMinSketch {
	s := new(value.CountMinSketch)
	width, depth, total, cellBytes := r.uint(), r.uint(), r.uint(), uint64(counterBytes)
	if r.version >= 1 {
		cellBytes = r.uint()
	}
	switch {
	case !r.check(s.Init(width, depth, total, nil)):
	case cellBytes == counterBytes:
		r.data(s, 0, uint64(s.Len()))
	case r.require(cellBytes == 1 || cellBytes == 2 || cellBytes == 8):
		r.convertCounters(s, int(cellBytes))
	}
	return s
}

// counterBytes is the size of a counter in Sextant's count-min sketches, and in those of Redis without CELL_SIZE.
const counterBytes = 4

// convertCounters reads counters of another size. It refuses a sketch whose counts would change.
func (r *sketchReader) convertCounters(s *value.CountMinSketch, cellBytes int) {
	cells := r.string()
	if !r.require(uint64(len(cells)) == uint64(s.Len())/counterBytes*uint64(cellBytes)) {
		return
	}
	var page []byte
	var offset uint64
	for part := range slices.Chunk(cells, sketch.PageBytes/counterBytes*cellBytes) {
		page = page[:0]
		for cell := range slices.Chunk(part, cellBytes) {
			var wide [8]byte
			copy(wide[:], cell)
			if binary.LittleEndian.Uint64(wide[:]) > math.MaxUint32 {
				r.err = &UnsupportedError{
					Offset: r.start, Reason: "a count-min sketch with CELL_SIZE 8 has a counter above 4294967295, which is not supported",
					cause: ErrModuleValue, module: r.typ.String(),
				}
				return
			}
			page = append(page, wide[:counterBytes]...)
		}
		s.Write(offset, page)
		offset += uint64(len(page))
		r.d.grown(s)
	}
}

func writeCountMin(e *Encoder, s *value.CountMinSketch) {
	width, depth := s.Dimensions()
	e.moduleUints(width, depth, s.Total())
	e.sketchData(s, 0, uint64(s.Len()))
}

// The layout of an entry in the heap of a top-k list. Bytes 8 to 15 hold a pointer in Redis. The last four bytes are padding
// there; in the first entry they hold the state of Sextant's random number generator.
const (
	topKLengthAt   = 4
	topKCountAt    = 16
	topKDrawsAt    = 20
	topKEntryBytes = 24
)

func readTopK(r *sketchReader) *value.TopKSketch {
	t, le := new(value.TopKSketch), binary.LittleEndian
	if !r.check(t.Init(r.uint(), r.uint(), r.uint(), r.double(), nil)) {
		return nil
	}
	r.data(t, 0, uint64(t.Len()))
	heap := append([]byte(nil), r.string()...)
	if !r.require(len(heap) == topKEntryBytes*len(t.Heap())) {
		return nil
	}
	t.SetDraws(le.Uint32(heap[topKDrawsAt:]))
	for i := range t.Heap() {
		entry, item := heap[i*topKEntryBytes:], r.string()
		if !r.require(len(item) > 0) {
			return nil
		}
		t.SetEntry(i, le.Uint32(entry), le.Uint32(entry[topKCountAt:]), item[:len(item)-1])
	}
	return t
}

func writeTopK(e *Encoder, t *value.TopKSketch) {
	width, depth := t.Dimensions()
	e.moduleUints(uint64(len(t.Heap())), width, depth)
	e.moduleDouble(t.Decay())
	e.sketchData(t, 0, uint64(t.Len()))
	heap, le := make([]byte, topKEntryBytes*len(t.Heap())), binary.LittleEndian
	le.PutUint32(heap[topKDrawsAt:], t.Draws())
	for i, place := range t.Heap() {
		entry := heap[i*topKEntryBytes:]
		le.PutUint32(entry, place.Fingerprint)
		le.PutUint32(entry[topKLengthAt:], uint32(len(place.Item())))
		le.PutUint32(entry[topKCountAt:], place.Count)
	}
	e.moduleString(heap)
	var item []byte
	for _, place := range t.Heap() {
		item = append(append(item[:0], place.Item()...), 0)
		e.moduleString(item)
	}
}

func readTDigest(r *sketchReader) *value.TDigestSketch {
	t := new(value.TDigestSketch)
	compression, lowest, highest := r.double(), r.double(), r.double()
	_, merged, unmerged, compressions := r.uint(), r.uint(), r.uint(), r.uint() // the capacity follows from the compression
	_, _ = r.double(), r.double()                                               // and the total weights from the centroids
	if !r.require(compression >= 1 && compression <= sketch.MaxCompression) ||
		!r.check(t.Restore(uint64(compression), compressions, lowest, highest)) ||
		!r.require(merged <= uint64(t.State().Capacity()) && (unmerged == 0 || unmerged == 1 && merged == 0)) {
		return nil
	}
	var centroids []sketch.Centroid
	for i := uint64(0); i < merged && r.err == nil; i++ {
		centroids = append(centroids, sketch.Centroid{Mean: r.double()})
	}
	for i := range centroids {
		centroids[i].Weight = r.double()
	}
	if unmerged == 1 { // Redis does not write the centroid of a digest with one observation
		centroids = append(centroids, sketch.Centroid{Mean: lowest, Weight: 1})
	}
	r.check(t.Append(centroids))
	return t
}

// writeTDigest declares all centroids as merged, because the format has no room for others.
func writeTDigest(e *Encoder, t *value.TDigestSketch) {
	s, d := t.State(), t.Distribution()
	defer d.Release()
	e.moduleDouble(float64(s.Compression))
	e.moduleDouble(s.Min)
	e.moduleDouble(s.Max)
	e.moduleUints(uint64(s.Capacity()), uint64(s.Centroids), 0, s.Compressions)
	e.moduleDouble(s.Weight)
	e.moduleDouble(0)
	for _, c := range d.Centroids {
		e.moduleDouble(c.Mean)
		e.maybeFlush()
	}
	for _, c := range d.Centroids {
		e.moduleDouble(c.Weight)
		e.maybeFlush()
	}
}
