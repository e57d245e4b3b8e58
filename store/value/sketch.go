package value

import "github.com/sextantdb/sextant/store/internal/sketch"

// Sketch is an Object of one of the probabilistic types.
type Sketch interface {
	Object
	sketch.Sketch
}

// The objects of the probabilistic types. A zero value must be initialized before it is stored.
type (
	BloomFilter    struct{ sketch.Bloom }
	CuckooFilter   struct{ sketch.Cuckoo }
	CountMinSketch struct{ sketch.CountMin }
	TopKSketch     struct{ sketch.TopK }
	TDigestSketch  struct{ sketch.TDigest }
)

// The operands and results of sketch operations.
type (
	Centroid         = sketch.Centroid
	Distribution     = sketch.Distribution
	PackedBloom      = sketch.PackedBloom
	SketchBudget     = sketch.Budget
	WeightedCountMin = sketch.WeightedCountMin
)

// The limits of sketch parameters.
const (
	SketchMaxDepth        = sketch.MaxDepth
	TopKMaxK              = sketch.MaxK
	TDigestMaxCompression = sketch.MaxCompression
)

// The errors of sketch operations that commands tell apart.
var (
	ErrSketchTooLarge  = sketch.ErrTooLarge
	ErrSketchNoMemory  = sketch.ErrNoMemory
	ErrSketchFull      = sketch.ErrFull
	ErrSketchOffset    = sketch.ErrOffset
	ErrSketchChunkSize = sketch.ErrChunkSize
)

// Type implements Object.
func (*BloomFilter) Type() Type { return Bloom }

// Encoding implements Object.
func (*BloomFilter) Encoding() Encoding { return Raw }

// Clone implements Object.
func (s *BloomFilter) Clone() Object { return &BloomFilter{s.Bloom.Clone()} }

// Type implements Object.
func (*CuckooFilter) Type() Type { return Cuckoo }

// Encoding implements Object.
func (*CuckooFilter) Encoding() Encoding { return Raw }

// Clone implements Object.
func (s *CuckooFilter) Clone() Object { return &CuckooFilter{s.Cuckoo.Clone()} }

// Type implements Object.
func (*CountMinSketch) Type() Type { return CountMin }

// Encoding implements Object.
func (*CountMinSketch) Encoding() Encoding { return Raw }

// Clone implements Object.
func (s *CountMinSketch) Clone() Object { return &CountMinSketch{s.CountMin.Clone()} }

// Type implements Object.
func (*TopKSketch) Type() Type { return TopK }

// Encoding implements Object.
func (*TopKSketch) Encoding() Encoding { return Raw }

// Clone implements Object.
func (s *TopKSketch) Clone() Object { return &TopKSketch{s.TopK.Clone()} }

// Type implements Object.
func (*TDigestSketch) Type() Type { return TDigest }

// Encoding implements Object.
func (*TDigestSketch) Encoding() Encoding { return Raw }

// Clone implements Object.
func (s *TDigestSketch) Clone() Object { return &TDigestSketch{s.TDigest.Clone()} }

// Warm implements Warmer.
func (s *BloomFilter) Warm(calls []Foreseen) {
	for _, call := range calls[:min(len(calls), WarmMost)] {
		s.Prefetch(call[0])
	}
}

// SketchValue returns s in the form in which a key holds it: a small Bloom filter becomes a payload.
func SketchValue(s Sketch) Value {
	if b, ok := s.(*BloomFilter); ok {
		if packed := b.Pack(); packed != nil {
			return Value{Type: Bloom, Encoding: Raw, Payload: packed}
		}
	}
	return Value{Type: s.Type(), Encoding: Raw, Object: s}
}

// Sketch returns the sketch that v holds, or nil if v has another type. For a payload, it returns a copy.
func (v *Value) Sketch() Sketch {
	if v.Type == Bloom && v.Object == nil {
		b := new(BloomFilter)
		b.Unpack(v.Payload)
		return b
	}
	s, _ := v.Object.(Sketch)
	return s
}
