package sketch

import (
	"iter"
	"math"
	"slices"
	"unsafe"
)

const counterBytes = 4

// grid is a matrix of cells, in which each row has its own hash function.
type grid struct {
	pages
	width, depth uint32
}

func (g *grid) init(width, depth, cellBytes uint64, budget Budget) error {
	switch {
	case width == 0 || depth == 0 || depth > MaxDepth:
		return ErrInvalid
	case width > MaxBytes/cellBytes:
		return ErrTooLarge
	}
	g.width, g.depth = uint32(width), uint32(depth)
	return g.grow(width*depth*cellBytes, budget)
}

// Dimensions returns the numbers of columns and rows.
func (g *grid) Dimensions() (width, depth uint64) { return uint64(g.width), uint64(g.depth) }

// cell returns the index of an item's cell in a row.
func (g *grid) cell(item []byte, row uint32) uint64 {
	return uint64(row)*uint64(g.width) + uint64(murmur32(item, row)%g.width)
}

// Steps is the cost of finding the cells of an item.
func (g *grid) Steps(item []byte) int64 { return int64(g.depth) * int64(4+len(item)/8) }

func (g *grid) cloneGrid() grid { return grid{g.clone(), g.width, g.depth} }

// CountMin is a count-min sketch with 32-bit counters that saturate.
type CountMin struct {
	grid
	total uint64
}

// Init makes a zero value a sketch whose counters are zero.
func (s *CountMin) Init(width, depth, total uint64, budget Budget) error {
	s.total = total
	return s.init(width, depth, counterBytes, budget)
}

// Total is the sum of all increments.
func (s *CountMin) Total() uint64 { return s.total }

// Add increases the count of an item and returns the new estimate.
func (s *CountMin) Add(item []byte, increment int64) uint32 {
	estimate := uint32(math.MaxUint32)
	for row := range s.depth {
		counter := s.edit(counterBytes * s.cell(item, row))
		n := uint32(min(uint64(le.Uint32(counter))+uint64(increment), math.MaxUint32))
		le.PutUint32(counter, n)
		estimate = min(estimate, n)
	}
	s.total += uint64(increment)
	return estimate
}

// Count estimates the count of an item.
func (s *CountMin) Count(item []byte) uint32 {
	estimate := uint32(math.MaxUint32)
	for row := range s.depth {
		estimate = min(estimate, le.Uint32(s.view(counterBytes*s.cell(item, row))))
	}
	return estimate
}

// WeightedCountMin is an operand of Merge.
type WeightedCountMin struct {
	Sketch *CountMin
	Weight int64
}

// addProduct returns sum + n*weight, and false if that overflows. REQUIRES: n >= 0.
func addProduct(sum, n, weight int64) (int64, bool) {
	product := n * weight
	if (n|weight)>>31 != 0 && n != 0 && product/n != weight {
		return 0, false
	}
	result := sum + product
	return result, (result < sum) == (product < 0)
}

// Merge replaces s by the weighted sum of sources, which may include s. REQUIRES: all have the same dimensions.
func (s *CountMin) Merge(sources []WeightedCountMin) error {
	var total int64
	for _, source := range sources {
		var ok bool
		total, ok = addProduct(total, int64(source.Sketch.total), source.Weight)
		if !ok || source.Sketch.total > math.MaxInt64 {
			return ErrOverflow
		}
	}
	if total < 0 {
		return ErrOverflow
	}
	sums := make([]int64, s.pageLen(0)/counterBytes)
	page := make([]byte, 0, s.pageLen(0))
	for _, write := range []bool{false, true} { // the first pass only looks for an overflow
		for i := range s.table {
			if s.table[i] == nil && !slices.ContainsFunc(sources, func(w WeightedCountMin) bool { return w.Sketch.table[i] != nil }) {
				continue
			}
			offset, sums := uint64(i)*PageBytes, sums[:s.pageLen(i)/counterBytes]
			if !sumPage(sums, offset, sources) {
				return ErrOverflow
			}
			page = page[:0]
			if write {
				for _, sum := range sums {
					page = le.AppendUint32(page, uint32(sum))
				}
				s.Write(offset, page)
			}
		}
	}
	s.total = uint64(total)
	return nil
}

// sumPage computes the weighted sums of the counters of one page, and reports whether they all fit in a counter.
func sumPage(sums []int64, offset uint64, sources []WeightedCountMin) (ok bool) {
	clear(sums)
	for _, source := range sources {
		if source.Sketch.table[offset/PageBytes] == nil {
			continue
		}
		counters := source.Sketch.view(offset)
		for i := range sums {
			sums[i], ok = addProduct(sums[i], int64(le.Uint32(counters[counterBytes*i:])), source.Weight)
			if !ok {
				return false
			}
		}
	}
	var all int64
	for _, sum := range sums {
		all |= sum
	}
	return all>>32 == 0
}

// Clone returns a copy that shares pages with s.
func (s *CountMin) Clone() CountMin { return CountMin{s.cloneGrid(), s.total} }

// MemBytes implements Sketch.
func (s *CountMin) MemBytes() int64 { return s.memBytes() + int64(unsafe.Sizeof(*s)) }

// Header implements Sketch.
func (s *CountMin) Header() []byte {
	return appendUint64s(nil, uint64(s.width), uint64(s.depth), s.total)
}

// LoadHeader implements Sketch.
func (s *CountMin) LoadHeader(header []byte, budget Budget) error {
	if len(header) != 3*8 {
		return ErrInvalid
	}
	f := fields(header)
	return s.Init(f.uint64(), f.uint64(), f.uint64(), budget)
}

// Chunks implements Sketch.
func (s *CountMin) Chunks() iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) { s.chunks(0, s.size, yield) }
}

// LoadChunk implements Sketch.
func (s *CountMin) LoadChunk(position int64, data []byte) error {
	return s.loadChunk(position, data, s.end)
}

// Digest implements Sketch.
func (s *CountMin) Digest(add func([]byte)) {
	add(s.Header())
	s.digest(add)
}
