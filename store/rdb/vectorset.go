package rdb

import (
	"math"
	"slices"

	"github.com/sextantdb/sextant/store/internal/hnsw"
	"github.com/sextantdb/sextant/store/value"
)

var vectorSetCodec = codec{typ: value.VectorSet, module: &moduleCodec{name: "vectorset", read: readVectorSet, write: writeVectorSet}}

// A vector set starts with its dimension, length, quantization and M, these flags, and any projection matrix. Each element has a
// name, attributes if the flag is set, components, and a counted list of integers:
//
//	id, level | version<<24, per layer {links, capacity, ids..., farthest distance<<32 | its index}, peak<<32 | norm
//
// Distances, peak and norm are the bits of floats. Version 0 lacks the farthest link.
const (
	vectorsProjected = 1 << iota
	vectorsAttributed

	vectorNodeVersion = 1
	vectorDefaultM    = 16 // of files that state none
)

func readVectorSet(d *Decoder, version int, v *Value) error {
	at := d.Offset()
	if version != 0 {
		return unsupportedModuleVersion(at, "vectorset", version)
	}
	r := moduleReader{d: d}
	dim, count, parameters, flags := r.uint(), r.uint(), r.uint(), r.uint()
	var inputDim uint64
	if flags&vectorsProjected != 0 {
		inputDim = r.uint()
	}
	m := parameters >> 8
	if m == 0 {
		m = vectorDefaultM
	}
	config, err := hnsw.NewConfig(dim, inputDim, parameters&0xff, m)
	switch {
	case r.err != nil:
		return r.err
	case err != nil:
		return d.Corrupt(at, "vector set: %v", err)
	case flags > vectorsProjected|vectorsAttributed:
		return d.Corrupt(at, "vector set: unknown flags %#x", flags)
	case count == 0:
		return d.Corrupt(at, "vector set: no elements")
	}
	s := hnsw.New(config)
	if flags&vectorsProjected != 0 {
		err = s.SetProjection(r.string())
	}
	elements := vectorReader{moduleReader: &r, ids: map[uint64]hnsw.ID{}}
	for ; count > 0 && r.err == nil && err == nil; count-- {
		at = d.Offset()
		elements.read(flags&vectorsAttributed != 0, hnsw.ID(s.Len()))
		if r.err == nil {
			err = s.Append(&elements.element)
			d.grown(value.Vectors{Set: s})
		}
	}
	switch {
	case r.err != nil:
		return r.err
	case err != nil:
		return d.Corrupt(at, "vector set: %v", err)
	}
	*v = Value{Type: value.VectorSet, Encoding: value.Raw, Object: value.Vectors{Set: s}}
	return nil
}

type vectorReader struct {
	*moduleReader
	// The first inOrder elements have the ids 1, 2, ... in the file, as writeVectorSet numbers them. ids has the others so far.
	inOrder uint64
	ids     map[uint64]hnsw.ID
	element hnsw.Element
	left    uint64 // integers of the element
}

// find returns the element that has savedID in the file, if it has been read.
func (r *vectorReader) find(savedID uint64) (hnsw.ID, bool) {
	if 0 < savedID && savedID <= r.inOrder {
		return hnsw.ID(savedID - 1), true
	}
	id, found := r.ids[savedID]
	return id, found
}

func (r *vectorReader) fail(reason string) {
	if r.err == nil {
		r.err = r.d.Corrupt(r.d.Offset(), "vector set: %s", reason)
	}
}

func (r *vectorReader) next() uint64 {
	if r.left == 0 {
		r.fail("the links of an element are cut short")
		return 0
	}
	r.left--
	return r.uint()
}

func (r *vectorReader) read(attributed bool, id hnsw.ID) {
	e := &r.element
	e.Name = append(e.Name[:0], r.string()...)
	if attributed {
		e.Attributes = append(e.Attributes[:0], r.string()...)
	}
	e.Vector.Components = append(e.Vector.Components[:0], r.string()...)
	r.left = r.uint()
	savedID, header := r.next(), r.next()
	layers, version := int(header&0xff)+1, header>>24
	if _, seen := r.find(savedID); seen || version > vectorNodeVersion {
		r.fail("an element has a duplicate id or an unknown version")
	}
	e.Links = slices.Grow(e.Links[:0], layers)[:layers]
	for layer := range e.Links {
		e.Links[layer] = e.Links[layer][:0]
		n, _ := r.next(), r.next()
		for ; n > 0 && r.err == nil; n-- {
			if to, earlier := r.find(r.next()); earlier {
				e.Links[layer] = append(e.Links[layer], to)
			}
		}
		if version > 0 {
			r.next()
		}
	}
	floats := r.next()
	e.Vector.Norm, e.Vector.Peak = math.Float32frombits(uint32(floats)), math.Float32frombits(uint32(floats>>32))
	for r.left > 0 && r.err == nil {
		r.next()
	}
	if uint64(id) == r.inOrder && savedID == r.inOrder+1 {
		r.inOrder++
	} else {
		r.ids[savedID] = id
	}
}

func writeVectorSet(e *Encoder, v *Value) {
	s := v.Object.(value.Vectors)
	var flags uint64
	if s.InputDim > 0 {
		flags |= vectorsProjected
	}
	if s.Attributed() > 0 {
		flags |= vectorsAttributed
	}
	e.moduleUint(uint64(s.Dim))
	e.moduleUint(uint64(s.Len()))
	e.moduleUint(uint64(s.M)<<8 | uint64(s.Quantization))
	e.moduleUint(flags)
	if s.InputDim > 0 {
		e.moduleUint(uint64(s.InputDim))
		writeProjection(e, s.Set)
	}
	var numbers []uint64
	for id := range hnsw.ID(s.Len()) {
		e.moduleString(s.Name(id))
		if s.Attributed() > 0 {
			e.moduleString(s.Attributes(id))
		}
		stored := s.Stored(id)
		e.beginModuleString(len(stored.Components)) // vectors do not compress
		e.Raw(stored.Components)
		numbers = append(numbers[:0], uint64(id)+1, uint64(s.Level(id))|vectorNodeVersion<<24)
		for layer := range s.Level(id) + 1 {
			links := s.Links(id, layer)
			numbers = append(numbers, uint64(len(links)), uint64(max(len(links), s.Degree(layer))))
			for _, to := range links {
				numbers = append(numbers, uint64(to)+1)
			}
			index, distance := s.Farthest(id, layer)
			numbers = append(numbers, uint64(math.Float32bits(distance))<<32|uint64(index))
		}
		numbers = append(numbers, uint64(math.Float32bits(stored.Peak))<<32|uint64(math.Float32bits(stored.Norm)))
		e.moduleUint(uint64(len(numbers)))
		for _, n := range numbers {
			e.moduleUint(n)
		}
	}
}

// writeProjection writes the matrix as one string. Redis needs it even if it is the default, which compresses to about a fifth.
// LZF streams can be concatenated, so the matrix is compressed in parts and never exists whole.
func writeProjection(e *Encoder, s *hnsw.Set) {
	const partBytes = 256 << 10
	var part, packed []byte
	compressed := e.compress && s.MatrixBytes() > compressAbove
	for row := 0; compressed && row < s.Dim; {
		// The last part takes the remainder, which might be too short to compress.
		for part = part[:0]; row < s.Dim && (len(part) < partBytes || (s.Dim-row)*4*s.InputDim < partBytes); row++ {
			part = s.AppendRow(part, row)
		}
		packed, compressed = e.compressor().compress(packed, part)
	}
	e.Len(moduleString)
	if compressed {
		e.compressedString(packed, s.MatrixBytes())
		return
	}
	e.Len(uint64(s.MatrixBytes()))
	for row := range s.Dim {
		part = s.AppendRow(part[:0], row)
		e.Raw(part)
	}
}
