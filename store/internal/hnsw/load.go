package hnsw

import (
	"bytes"
	"encoding/binary"
	"errors"
	"iter"
	"math"
	"slices"
)

var (
	errElement   = errors.New("an element has an invalid vector or level")
	errDuplicate = errors.New("an element occurs twice")
	errPiece     = errors.New("the piece is malformed")
	errSequence  = errors.New("the piece does not continue the set")
)

// Element is an element of a saved set.
type Element struct {
	Name, Attributes []byte
	Vector           Stored
	// Links has the neighbors in each layer. Only links to earlier elements count: later elements add the others.
	Links [][]ID
}

func (s *Set) validate(e *Element) error {
	components := e.Vector.Components
	if len(components) != s.componentBytes() || len(e.Links) == 0 || len(e.Links) > MaxLevel+1 || s.count == MaxLen ||
		s.Quantization == Int8 && bytes.IndexByte(components, 0x80) >= 0 {
		return errElement
	}
	if _, found := s.Find(e.Name); found {
		return errDuplicate
	}
	return nil
}

// Append adds a saved element with its links. It ignores impossible links, so that the graph is valid after any input.
func (s *Set) Append(e *Element) error {
	if err := s.validate(e); err != nil {
		return err
	}
	s.appendValid(e)
	return nil
}

func (s *Set) appendValid(e *Element) {
	for _, to := range e.Links[0] { // each neighbor's block is a cache miss
		if to < ID(s.count) {
			prefetchBlock(s.node(to).links)
		}
	}
	id := s.appendNode(e.Name, e.Attributes, len(e.Links)-1, len(e.Links[0])+1)
	r := s.editRecord(id)
	clear(r[copy(r, e.Vector.Components):])
	if s.Quantization == Int8 {
		r.setTrailer(e.Vector.Norm, e.Vector.Peak)
	} else {
		r.setTrailer(e.Vector.Norm, 0) // Redis saves an arbitrary peak
	}
	s.linkToEarlier(id, e.Links)
}

// linkToEarlier completes the addition of an element.
func (s *Set) linkToEarlier(id ID, layers [][]ID) {
	for layer, links := range layers {
		for _, to := range links {
			if to < id && s.Level(to) >= layer && !s.linked(id, to, layer) && max(len(s.Links(id, layer)), len(s.Links(to, layer))) < maxLinks {
				s.link(id, to, layer)
			}
		}
	}
	s.offerEntry(id)
}

// A piece starts with varints for the four fields of Config, its kind, and the index of its first item.
const (
	elementsPiece = iota
	rowsPiece
)

// Pieces yields the set in pieces of at most size bytes, unless a single item is larger, and the number of elements in each.
// A piece is valid until the next one. Loading them in order gives an identical set, and a valid one after each piece.
func (s *Set) Pieces(size int) iter.Seq2[[]byte, int] {
	return func(yield func([]byte, int) bool) {
		var piece []byte
		for kind, items := range [...]int{elementsPiece: s.count, rowsPiece: len(s.rows)} {
			for next := 0; next < items; {
				piece = piece[:0]
				for _, n := range [...]int{s.Dim, s.InputDim, int(s.Quantization), s.M, kind, next} {
					piece = binary.AppendUvarint(piece, uint64(n))
				}
				elements := 0
				for first := next; next < items; next++ {
					end := len(piece)
					if kind == rowsPiece {
						piece = s.AppendRow(piece, next)
					} else {
						piece = s.appendElement(piece, ID(next))
					}
					if len(piece) > size && next > first {
						piece = piece[:end]
						break
					}
					if kind == elementsPiece {
						elements++
					}
				}
				if !yield(piece, elements) {
					return
				}
			}
		}
	}
}

func (s *Set) appendElement(dst []byte, id ID) []byte {
	v := s.Stored(id)
	for _, field := range [...][]byte{s.Name(id), s.Attributes(id), v.Components} {
		dst = append(binary.AppendUvarint(dst, uint64(len(field))), field...)
	}
	dst = binary.AppendUvarint(dst, uint64(math.Float32bits(v.Norm)))
	dst = binary.AppendUvarint(dst, uint64(math.Float32bits(v.Peak)))
	dst = binary.AppendUvarint(dst, uint64(s.Level(id)))
	for layer := range s.Level(id) + 1 {
		earlier, _ := slices.BinarySearch(s.Links(id, layer), id)
		dst = binary.AppendUvarint(dst, uint64(earlier))
		for _, to := range s.Links(id, layer)[:earlier] {
			dst = binary.AppendUvarint(dst, uint64(to))
		}
	}
	return dst
}

// pieceReader returns zero values once it has failed.
type pieceReader struct {
	rest   []byte
	failed bool
}

func (r *pieceReader) uint(limit uint64) uint64 {
	n, size := binary.Uvarint(r.rest)
	r.failed = r.failed || size <= 0 || n > limit
	if r.failed {
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *pieceReader) bytes() (b []byte) {
	n := r.uint(math.MaxInt32)
	r.failed = r.failed || n > uint64(len(r.rest))
	if !r.failed {
		b, r.rest = r.rest[:n], r.rest[n:]
	}
	return b
}

func (r *pieceReader) float() float32 { return math.Float32frombits(uint32(r.uint(math.MaxUint32))) }

// element reuses the memory of e.
func (r *pieceReader) element(e *Element) {
	e.Name, e.Attributes, e.Vector = r.bytes(), r.bytes(), Stored{r.bytes(), r.float(), r.float()}
	layers := int(r.uint(MaxLevel)) + 1
	e.Links = slices.Grow(e.Links[:0], layers)[:layers]
	for layer := range e.Links {
		e.Links[layer] = e.Links[layer][:0]
		for n := r.uint(maxLinks); n > 0 && !r.failed; n-- {
			e.Links[layer] = append(e.Links[layer], ID(r.uint(MaxLen)))
		}
	}
}

// LoadPiece adds a piece to s, or to a new set if s is nil, and returns that set. After an error nothing has changed.
func LoadPiece(s *Set, piece []byte) (*Set, error) {
	r := pieceReader{rest: piece}
	config, err := NewConfig(r.uint(MaxDim), r.uint(MaxDim), r.uint(MaxDim), r.uint(MaxM))
	kind, first := r.uint(rowsPiece), int(r.uint(MaxLen))
	if err != nil || r.failed || len(r.rest) == 0 {
		return nil, errPiece
	}
	if s == nil {
		s = New(config)
	}
	switch {
	case s.Config != config:
	case kind == elementsPiece && first == s.count:
		return s, s.loadElements(r)
	case kind == rowsPiece && s.count > 0:
		// Rows may start anywhere. An RDB file has the whole matrix, so a set that was saved between two pieces does not
		// record how many rows it had received.
		if first*4*s.InputDim+len(r.rest) > s.MatrixBytes() || len(r.rest)%(4*s.InputDim) != 0 {
			return nil, errProjection
		}
		s.storeRows(first, r.rest)
		return s, nil
	}
	return nil, errSequence
}

func (s *Set) loadElements(r pieceReader) error {
	var e Element
	seen := map[string]bool{}
	for check := r; len(check.rest) > 0; seen[string(e.Name)] = true {
		check.element(&e)
		if check.failed || len(seen) == MaxLen-s.count {
			return errPiece
		}
		if seen[string(e.Name)] {
			return errDuplicate
		}
		if err := s.validate(&e); err != nil {
			return err
		}
	}
	for len(r.rest) > 0 {
		r.element(&e)
		s.appendValid(&e)
	}
	return nil
}
