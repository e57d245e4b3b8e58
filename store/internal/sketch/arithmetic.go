package sketch

import (
	"encoding/binary"
	"math"
)

var le = binary.LittleEndian

// Murmur64 is MurmurHash64A.
func Murmur64(b []byte, seed uint64) uint64 {
	const m, r = 0xc6a4a7935bd1e995, 47
	h := seed ^ uint64(len(b))*m
	for ; len(b) >= 8; b = b[8:] {
		k := le.Uint64(b) * m
		k ^= k >> r
		h = (h ^ k*m) * m
	}
	if n := len(b); n >= 4 { // two loads that may overlap
		h = (h ^ (uint64(le.Uint32(b)) | uint64(le.Uint32(b[n-4:]))<<(8*(n-4)))) * m
	} else if n > 0 {
		h = (h ^ (uint64(b[0]) | uint64(b[n/2])<<(8*(n/2)) | uint64(b[n-1])<<(8*(n-1)))) * m
	}
	h ^= h >> r
	h *= m
	return h ^ h>>r
}

// murmur32 is MurmurHash2.
func murmur32(b []byte, seed uint32) uint32 {
	const m = 0x5bd1e995
	h := seed ^ uint32(len(b))
	for ; len(b) >= 4; b = b[4:] {
		k := le.Uint32(b) * m
		h = h*m ^ (k^k>>24)*m
	}
	if len(b) > 0 {
		for i, c := range b {
			h ^= uint32(c) << (8 * i)
		}
		h *= m
	}
	h = (h ^ h>>13) * m
	return h ^ h>>15
}

// The Go compiler fuses a multiplication with an addition on some architectures, which changes the rounding. In this package,
// an explicit conversion of a product to float64 prevents that.

// ln is the natural logarithm of a positive number. Unlike math.Log, it has the same result on every architecture, and it
// nearly always rounds as the C library does.
func ln(x float64) float64 {
	const ln2High, ln2Low = 0x1.62e42feep-1, math.Ln2 - 0x1.62e42feep-1
	m, e := math.Frexp(x)
	if m < math.Sqrt2/2 {
		m, e = 2*m, e-1
	}
	// ln m = 2 artanh s, where s + sLow = (m-1)/(m+1).
	sum := m + 1
	s := (m - 1) / sum
	sLow := (math.FMA(-s, sum, m-1) - float64(s*(m-(sum-1)))) / sum
	square, series := float64(s*s), 0.0
	for n := 25.0; n > 1; n -= 2 {
		series = float64((series + 1/n) * square)
	}
	whole, part := float64(float64(e)*ln2High), float64(2*s)
	high := whole + part
	low := math.FMA(float64(e), ln2Low, math.FMA(part, series, float64(2*sLow)))
	return high + (part - (high - whole) + low)
}

// power is x to the nth power, with the same result on every architecture.
func power(x float64, n uint32) float64 {
	result := 1.0
	for ; n > 0; n, x = n>>1, x*x {
		if n&1 != 0 {
			result *= x
		}
	}
	return result
}

// fields reads little-endian fields. The caller checks the length first.
type fields []byte

func (f *fields) next(n int) []byte {
	b := (*f)[:n]
	*f = (*f)[n:]
	return b
}

func (f *fields) uint16() uint64 { return uint64(le.Uint16(f.next(2))) }
func (f *fields) uint32() uint64 { return uint64(le.Uint32(f.next(4))) }
func (f *fields) uint64() uint64 { return le.Uint64(f.next(8)) }
func (f *fields) float() float64 { return math.Float64frombits(f.uint64()) }

func appendUint64s(dst []byte, values ...uint64) []byte {
	for _, v := range values {
		dst = le.AppendUint64(dst, v)
	}
	return dst
}
