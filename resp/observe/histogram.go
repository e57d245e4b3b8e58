package observe

import (
	"math/bits"
	"sync/atomic"
	"unsafe"
)

// Histogram counts durations between 1 ns and 1 s to two significant digits, in the cells
// that an HDR histogram of that range and precision has, so that percentiles and the
// LATENCY HISTOGRAM levels come out as Redis prints them: cells are 1 ns wide up to 256 ns,
// and twice as wide with every further power of two. Longer durations count as 1 s.
//
// It may be read while one goroutine records. The zero value is empty.
type Histogram struct {
	// Every event loop has a histogram for each command, and durations cluster, so cells are allocated as they are needed.
	blocks [cellCount / blockCells]atomic.Pointer[cellBlock]
}

const blockCells = 32

type cellBlock [blockCells]atomic.Int64

const (
	maxNanos  = 1_000_000_000
	half      = 128                 // cells per power of two above 256
	cellCount = (22 + 1 + 1) * half // powers 2^8 … 2^30, the lowest having two halves
)

// record returns the number of bytes that it allocated.
func (h *Histogram) record(nanos int64) int64 {
	return h.addAt(cellOf(min(max(nanos, 1), maxNanos)), 1)
}

func (h *Histogram) addAt(cell int, n int64) (allocated int64) {
	at := &h.blocks[uint(cell)/blockCells]
	if at.Load() == nil && at.CompareAndSwap(nil, new(cellBlock)) {
		allocated = int64(unsafe.Sizeof(cellBlock{}))
	}
	at.Load()[uint(cell)%blockCells].Add(n)
	return allocated
}

func (h *Histogram) at(cell int) int64 {
	if b := h.blocks[uint(cell)/blockCells].Load(); b != nil {
		return b[uint(cell)%blockCells].Load()
	}
	return 0
}

// counts yields the cells that are not zero, in ascending order.
func (h *Histogram) counts(yield func(cell int, n int64) bool) {
	for i := range h.blocks {
		b := h.blocks[i].Load()
		for j := 0; b != nil && j < blockCells; j++ {
			if n := b[j].Load(); n != 0 && !yield(i*blockCells+j, n) {
				return
			}
		}
	}
}

func cellOf(v int64) int {
	power := bits.Len64(uint64(v)|255) - 8
	return power*half + int(v>>power)
}

// highest is the largest duration counted in cell i.
func highest(i int) int64 {
	if i < 2*half {
		return int64(i)
	}
	power := i/half - 1
	lowest := int64(i-power*half) << power
	return lowest + 1<<power - 1
}

func (h *Histogram) add(o *Histogram) {
	for cell, n := range o.counts {
		h.addAt(cell, n)
	}
}

// Count is the number of recorded durations.
func (h *Histogram) Count() (n int64) {
	for _, calls := range h.counts {
		n += calls
	}
	return n
}

// Percentile is the duration in ns that p percent of the recorded ones do not exceed.
func (h *Histogram) Percentile(p float64) int64 {
	want := max(1, int64(min(p, 100)/100*float64(h.Count())+0.5))
	var seen int64
	for cell, n := range h.counts {
		if seen += n; seen >= want {
			return highest(cell)
		}
	}
	return 0
}

// Level is one line of LATENCY HISTOGRAM: Count durations took at most Micros.
type Level struct{ Micros, Count int64 }

// Levels is the cumulative distribution at powers of two of 1024 ns, without the levels at
// which nothing is added.
func (h *Histogram) Levels() (levels []Level) {
	total := h.Count()
	var seen, told int64
	at := 0
	for limit := int64(1024); told < total; limit *= 2 {
		last := cellCount - 1
		if limit < 1<<30 {
			last = cellOf(limit)
		}
		for ; at <= last; at++ {
			seen += h.at(at)
		}
		if seen > told {
			levels = append(levels, Level{highest(last) / 1000, seen})
			told = seen
		}
		if last == cellCount-1 {
			break
		}
	}
	return levels
}
