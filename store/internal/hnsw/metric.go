package hnsw

import "math"

// This file serves search indexes, which need other metrics than vector sets and link their elements later. Such a set is never saved.

type metric uint8

const (
	cosine metric = iota
	squaredL2
	innerProduct
)

// UseL2 makes distances squared Euclidean ones. REQUIRES: the set is empty and not Binary.
func (s *Set) UseL2() { s.metric = squaredL2 }

// UseInnerProduct makes distances 1 minus the inner product. REQUIRES: the set is empty and not Binary.
func (s *Set) UseInnerProduct() { s.metric = innerProduct }

// Encode returns the record of a vector, and reuses the memory of dst.
func (s *Set) Encode(dst []byte, v []float32) []byte {
	r := s.encode(dst, v)
	if s.metric == cosine {
		return r
	}
	peak := r.peak()
	if peak > 0 { // scaleDistance needs the rounded components to form a unit vector
		peak = int8Peak / float32(math.Sqrt(float64(dotInt8(r[:len(r)-recordTrailer], r))))
	}
	r.setTrailer(Norm(v), peak)
	return r
}

// Record returns the encoded vector of an element. It is valid until the set changes.
func (s *Set) Record(id ID) []byte { return s.record(id) }

// DistanceTo returns the distance between an element and a record.
func (s *Set) DistanceTo(id ID, encoded []byte) float32 { return s.distance(encoded, s.record(id)) }

// Prefetch requests the record of an element ahead of DistanceTo.
func (s *Set) Prefetch(id ID) {
	r := s.prefetchRecord(id)
	prefetch(r[len(r)-recordTrailer:]) // distance reads it first
}

// AddRecord adds an element. With an effort of 0 it gets no links, and the set then supports only exact searches.
// REQUIRES: the name is new.
func (s *Set) AddRecord(name, encoded, attributes []byte, effort int) {
	level, room := 0, 0
	if effort > 0 {
		level, room = s.levelFor(name), s.M
	}
	id := s.appendNode(name, attributes, level, room)
	copy(s.editRecord(id), encoded)
	if id > 0 && effort > 0 {
		w := s.newSearch()
		defer w.release()
		w.encoded = append(w.encoded[:0], encoded...)
		w.insert(id, effort)
	}
	s.offerEntry(id)
}

// scaleDistance converts the cosine distance d of two records to the set's metric.
func (s *Set) scaleDistance(d float32, a, b record) float32 {
	const cancellation = 1e-3 // a smaller d has few significant bits
	switch x, y := a.norm(), b.norm(); {
	case s.metric == innerProduct:
		d = 1 - x*y*(1-d)
	case d < cancellation && s.Quantization == Float32:
		d = 0
		for i := range s.Dim {
			difference := float32(x*floatAt(a, i)) - float32(y*floatAt(b, i))
			d += difference * difference
		}
	default:
		d = (x-y)*(x-y) + 2*x*y*d
	}
	if d <= math.MaxFloat32 {
		return d
	}
	return math.MaxFloat32 // also for NaN
}
