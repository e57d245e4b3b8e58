package value

import (
	"encoding/binary"
	"math"
	"math/bits"
	"strconv"

	"github.com/sextantdb/sextant/store/value/internal/vector"

	"github.com/sextantdb/sextant/store/internal/sketch"
)

// HLL is a HyperLogLog in Redis' format: a string of a header (the magic, the encoding, the
// cached count) and 16384 registers, which hold the longest run of zeros seen among the hashes
// that chose them. Dense, a register takes 6 bits. Sparse, registers are runs:
//
//	00nnnnnn           n+1 registers are zero
//	01nnnnnn nnnnnnnn  n+1 registers are zero
//	1vvvvvnn           n+1 registers are v+1
//
// Hash, estimate and the way sparse runs are split and joined are Redis', byte for byte, so that
// values and counts mean the same in both. Edits happen in place where the length allows it;
// Bytes says what has become of it. The zero value is none.
type HLL struct{ b []byte }

const (
	hllIndexBits = 14
	hllRegisters = 1 << hllIndexBits
	hllHashBits  = 64 - hllIndexBits
	hllHeader    = 16
	hllDenseSize = hllHeader + hllRegisters*6/8

	hllDense, hllSparse = 0, 1

	hllZeroMax  = 64 // registers of a short run of zeros
	hllValueMax = 32 // the largest value a sparse run can have
	hllRunMax   = 4  // registers of a run of values
)

// HLLRegisters are the registers of a HyperLogLog, or of several put together.
type HLLRegisters [hllRegisters]uint8

// HLLOf is the HyperLogLog in b; ok is false when b has no such header or length. A sparse one
// may still be corrupt, which the operations tell.
func HLLOf(b []byte) (h HLL, ok bool) {
	ok = len(b) >= hllHeader && string(b[:4]) == "HYLL" && b[4] <= hllSparse && (b[4] != hllDense || len(b) == hllDenseSize)
	return HLL{b}, ok
}

// NewHLL is an empty, sparse one in dst's memory.
func NewHLL(dst []byte) HLL {
	b := append(dst[:0], "HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"...)
	return HLL{appendZeros(b, hllRegisters)}
}

// CloneHLL is a copy of h in dst's memory.
func CloneHLL(dst []byte, h HLL) HLL { return HLL{append(dst[:0], h.b...)} }

// Bytes is the string that h is.
func (h HLL) Bytes() []byte { return h.b }

// Dense reports whether each register has its own bits.
func (h HLL) Dense() bool { return h.b[4] == hllDense }

// Cached is the count that was kept with the registers, if they have not changed since.
func (h HLL) Cached() (uint64, bool) {
	n := binary.LittleEndian.Uint64(h.b[8:])
	return n, n>>63 == 0
}

// Cache keeps a count, in place.
func (h HLL) Cache(n uint64) { binary.LittleEndian.PutUint64(h.b[8:], n) }

// Forget says that the count kept is not right any more.
func (h HLL) Forget() { h.b[15] |= 1 << 7 }

// HLLHash is what an element does to a HyperLogLog: it raises a register to count.
func HLLHash(element []byte) (register int, count uint8) {
	h := sketch.Murmur64(element, 0xadc83b19)
	register = int(h & (hllRegisters - 1))
	return register, uint8(bits.TrailingZeros64(h>>hllIndexBits|1<<hllHashBits)) + 1
}

// DenseRegister is one register. REQUIRES: Dense.
func (h HLL) DenseRegister(i int) uint8 {
	r, at, shift := h.b[hllHeader:], i*6/8, i*6%8
	v := uint(r[at]) >> shift
	if shift > 2 {
		v |= uint(r[at+1]) << (8 - shift)
	}
	return uint8(v & 63)
}

// SetDenseRegister sets one register, in place. REQUIRES: Dense.
func (h HLL) SetDenseRegister(i int, v uint8) {
	r, at, shift := h.b[hllHeader:], i*6/8, i*6%8
	r[at] = r[at]&^byte(63<<shift) | v<<shift
	if shift > 2 {
		r[at+1] = r[at+1]&^byte(63>>(8-shift)) | v>>(8-shift)
	}
}

// Raise makes a register at least count and reports whether it was less; ok is false when the
// runs are corrupt. A sparse h becomes dense when count is too large for a run, or it would
// grow beyond sparseMax bytes; else it may grow and shrink.
func (h *HLL) Raise(register int, count uint8, sparseMax int) (changed, ok bool) {
	if !h.Dense() {
		return h.raiseSparse(&hllCursor{at: hllHeader}, register, count, sparseMax)
	}
	if changed = h.DenseRegister(register) < count; changed {
		h.SetDenseRegister(register, count)
		h.Forget()
	}
	return changed, true
}

// hllRun is one run of a sparse HyperLogLog: n registers have a value. size is its length in bytes.
type hllRun struct {
	value uint8
	n     int
	size  int
}

// hllRunAt reads the run at b[at]; of a torn one the size is 0.
func hllRunAt(b []byte, at int) hllRun {
	c := b[at]
	switch {
	case c&0x80 != 0:
		return hllRun{c>>2&31 + 1, int(c&3) + 1, 1}
	case c&0x40 == 0:
		return hllRun{0, int(c) + 1, 1}
	case at+1 == len(b):
		return hllRun{}
	}
	return hllRun{0, int(c&63)<<8 + int(b[at+1]) + 1, 2}
}

func appendZeros(b []byte, n int) []byte {
	switch {
	case n == 0:
		return b
	case n <= hllZeroMax:
		return append(b, byte(n-1))
	}
	return append(b, 0x40|byte((n-1)>>8), byte(n-1))
}

func hllValueRun(v uint8, n int) byte { return 0x80 | (v-1)<<2 | byte(n-1) }

func appendValues(b []byte, v uint8, n int) []byte {
	if n == 0 {
		return b
	}
	return append(b, hllValueRun(v, n))
}

// hllCursor is the offset of a sparse run and its first register.
type hllCursor struct{ at, first int }

// RaiseAll raises every register to its value in to, with the same bytes as a Raise of each in ascending order.
// REQUIRES: the runs are not corrupt, and no register of h is greater than in to.
func (h *HLL) RaiseAll(to *HLLRegisters, sparseMax int) {
	from := hllCursor{at: hllHeader}
	for i := 0; i < len(to) && !h.Dense(); i += 8 {
		for word := binary.LittleEndian.Uint64(to[i:]); word != 0; {
			n := bits.TrailingZeros64(word) / 8
			word &^= 0xff << (8 * n)
			if h.raiseSparse(&from, i+n, to[i+n], sparseMax); h.Dense() {
				break
			}
		}
	}
	if h.Dense() {
		h.SetDenseRegisters(to)
	}
}

// raiseSparse searches from the given run, which is the first or ends before register. It leaves there a run from which the search
// for a greater register can start.
func (h *HLL) raiseSparse(from *hllCursor, register int, count uint8, sparseMax int) (changed, ok bool) {
	if count > hllValueMax {
		return true, h.ToDense() && h.raiseDense(register, count)
	}
	// The run that has the register is at `at` and begins with register first. The edit may extend prev, the run before it, so
	// the next search starts one run earlier still.
	at, first := from.at, from.first
	prev, resume := hllCursor{at: hllHeader}, hllCursor{at: hllHeader}
	for b := h.b; ; { // hllRunAt without the values, because this loop is most of a PFADD
		if at >= len(b) {
			return false, false
		}
		n, size := int(b[at]&3), 1
		if c := b[at]; c < 0x40 {
			n = int(c)
		} else if c < 0x80 {
			if at+1 == len(b) {
				return false, false
			}
			n, size = int(c&63)<<8|int(b[at+1]), 2
		}
		if register <= first+n {
			break
		}
		resume, prev = prev, hllCursor{at, first}
		at, first = at+size, first+n+1
	}
	run := hllRunAt(h.b, at)
	*from = resume
	if run.value >= count {
		return false, true
	}
	var room [5]byte
	seq := room[:0]
	before, after := register-first, first+run.n-1-register
	if run.value == 0 {
		seq = appendZeros(seq, before)
		seq = appendValues(seq, count, 1)
		seq = appendZeros(seq, after)
	} else {
		seq = appendValues(seq, run.value, before)
		seq = appendValues(seq, count, 1)
		seq = appendValues(seq, run.value, after)
	}
	grows := len(seq) - run.size
	if grows > 0 && len(h.b)+grows > sparseMax {
		return true, h.ToDense() && h.raiseDense(register, count)
	}
	h.splice(at, run.size, seq)
	h.join(prev.at)
	h.Forget()
	return true, true
}

func (h *HLL) raiseDense(register int, count uint8) bool {
	h.SetDenseRegister(register, count)
	h.Forget()
	return true
}

// splice puts seq in the place of n bytes.
func (h *HLL) splice(at, n int, seq []byte) {
	old := len(h.b)
	if d := len(seq) - n; d > 0 {
		h.b = append(h.b, seq[:d]...) // room; the bytes are overwritten
		copy(h.b[at+len(seq):], h.b[at+n:old])
	} else if d < 0 {
		copy(h.b[at+len(seq):], h.b[at+n:])
		h.b = h.b[:old+d]
	}
	copy(h.b[at:], seq)
}

// join makes one of neighbouring runs of the same value, looking at five runs from `at` on.
func (h *HLL) join(at int) {
	for left := 5; at < len(h.b) && left > 0; left-- {
		run := hllRunAt(h.b, at)
		if run.size == 0 {
			return
		}
		if run.value > 0 && at+1 < len(h.b) {
			if next := hllRunAt(h.b, at+1); next.value == run.value && run.n+next.n <= hllRunMax {
				h.splice(at, 2, []byte{hllValueRun(run.value, run.n+next.n)})
				continue // with what follows now
			}
		}
		at += run.size
	}
}

// eachRun visits the runs of a sparse HyperLogLog and reports whether they are whole: they make
// all registers and no more.
func (h HLL) eachRun(fn func(first int, run hllRun)) bool {
	first := 0
	for at := hllHeader; at < len(h.b); {
		run := hllRunAt(h.b, at)
		if run.size == 0 || first+run.n > hllRegisters {
			return false
		}
		fn(first, run)
		first += run.n
		at += run.size
	}
	return first == hllRegisters
}

// ToDense makes h dense, in other memory; false: the runs are corrupt, and h stays as it is.
func (h *HLL) ToDense() bool {
	if h.Dense() {
		return true
	}
	d := HLL{make([]byte, hllDenseSize)}
	copy(d.b, h.b[:hllHeader])
	d.b[4] = hllDense
	whole := h.eachRun(func(first int, run hllRun) {
		if run.value > 0 {
			for i := range run.n {
				d.SetDenseRegister(first+i, run.value)
			}
		}
	})
	if whole {
		*h = d
	}
	return whole
}

// MergeInto raises the registers in to those of h; false: the runs are corrupt.
func (h HLL) MergeInto(to *HLLRegisters) bool {
	if h.Dense() {
		vector.UnpackMax(to[:], h.b[hllHeader:hllDenseSize])
		return true
	}
	next := 0 // eachRun without its two calls per run
	for b := h.b[hllHeader:]; len(b) > 0; b = b[1:] {
		switch c := b[0]; {
		case c >= 0x80:
			end := next + int(c&3) + 1
			if end > len(to) {
				return false
			}
			for ; next < end; next++ {
				to[next] = max(to[next], c>>2&31+1)
			}
		case c < 0x40:
			next += int(c) + 1
		case len(b) == 1:
			return false
		default:
			b = b[1:]
			next += int(c&63)<<8 + int(b[0]) + 1
		}
	}
	return next == len(to)
}

// SetDenseRegisters sets all registers, in place. REQUIRES: Dense.
func (h HLL) SetDenseRegisters(from *HLLRegisters) { vector.Pack(h.b[hllHeader:hllDenseSize], from[:]) }

// hllHistogram is how many registers have each value.
type hllHistogram [64]int

// Count is the estimate of how many different elements were added; ok is false when the runs
// are corrupt.
func (h HLL) Count() (n uint64, ok bool) {
	if h.Dense() {
		var all HLLRegisters
		h.MergeInto(&all)
		return all.Count(), true
	}
	var histogram hllHistogram
	ok = h.eachRun(func(_ int, run hllRun) { histogram[run.value] += run.n })
	return histogram.estimate(), ok
}

// Count is HLL.Count of what the registers are of.
func (r *HLLRegisters) Count() uint64 {
	var histogram hllHistogram
	vector.Histogram((*[64]int)(&histogram), r[:])
	return histogram.estimate()
}

// estimate is Otmar Ertl's estimator (arXiv:1702.01284), in the order of operations that Redis
// has: the same last digit must come out, so products are rounded before they are added.
func (h *hllHistogram) estimate() uint64 {
	const m = float64(hllRegisters)
	z := float64(m * hllTau((m-float64(h[hllHashBits+1]))/m))
	for j := hllHashBits; j >= 1; j-- {
		z = (z + float64(h[j])) * 0.5
	}
	z += float64(m * hllSigma(float64(h[0])/m))
	return uint64(math.Round(hllAlpha * m * m / z))
}

const hllAlpha = 0.721347520444481703680 // 1 / (2 ln 2)

func hllSigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	for y, z := 1.0, x; ; y += y {
		x *= x
		before := z
		if z += float64(x * y); z == before {
			return z
		}
	}
}

func hllTau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	for y, z := 1.0, 1-x; ; {
		x = math.Sqrt(x)
		before := z
		y *= 0.5
		if z -= float64(float64((1-x)*(1-x)) * y); z == before {
			return z / 3
		}
	}
}

// AppendRuns appends the runs of a sparse HyperLogLog in the notation of PFDEBUG DECODE.
func (h HLL) AppendRuns(dst []byte) []byte {
	for at := hllHeader; at < len(h.b); {
		run := hllRunAt(h.b, at)
		if run.size == 0 {
			return dst
		}
		if at > hllHeader {
			dst = append(dst, ' ')
		}
		switch {
		case run.value > 0:
			dst = strconv.AppendInt(append(dst, "v:"...), int64(run.value), 10)
			dst = append(dst, ',')
		case run.size == 1:
			dst = append(dst, "z:"...)
		default:
			dst = append(dst, "Z:"...)
		}
		dst = strconv.AppendInt(dst, int64(run.n), 10)
		at += run.size
	}
	return dst
}
