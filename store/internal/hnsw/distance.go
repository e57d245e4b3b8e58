package hnsw

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// The kernels read laneBytes at a time into one of several accumulators.
const (
	laneBytes    = 32
	accumulators = 4
)

// distance returns the distance of two records, by default the cosine one. It is symmetric. Replicas must build the same graph, so every
// platform rounds alike: the explicit conversions in this package prevent fused multiply-add.
func (s *Set) distance(a, b record) float32 {
	var d float32
	switch n := len(a) - recordTrailer; s.Quantization {
	case Float32:
		d = 1 - dotFloat(a[:n], b)
	case Int8:
		scale := float32(a.peak()*b.peak()) * (1.0 / (int8Peak * int8Peak))
		d = 1 - float32(float32(dotInt8(a[:n], b))*scale)
	case Binary:
		differing := 0
		for i := 0; i < n; i += 8 {
			differing += bits.OnesCount64(binary.LittleEndian.Uint64(a[i:]) ^ binary.LittleEndian.Uint64(b[i:]))
		}
		d = float32(2*differing) / float32(s.Dim)
	}
	switch {
	case s.metric != cosine:
		return s.scaleDistance(d, a, b)
	case d < 0:
		return 0
	case d <= 2:
		return d
	}
	return 2 // also for NaN, which a set from Redis may hold
}

func floatAt(b []byte, i int) float32 {
	return math.Float32frombits(binary.LittleEndian.Uint32(b[4*i:]))
}

func putFloat(b []byte, i int, f float32) {
	binary.LittleEndian.PutUint32(b[4*i:], math.Float32bits(f))
}

// dotFloatPortable adds in the same order as the vector code. REQUIRES: len(a) is a multiple of laneBytes.
func dotFloatPortable(a, b []byte) float32 {
	const lanes = laneBytes / 4
	var sums [accumulators * lanes]float32
	for _, width := range [...]int{len(sums), lanes} {
		for ; len(a) >= 4*width; a, b = a[4*width:], b[4*width:] {
			for i := range sums[:width] {
				sums[i] += float32(floatAt(a, i) * floatAt(b, i))
			}
		}
	}
	for i := range lanes {
		sums[i] = (sums[i] + sums[lanes+i]) + (sums[2*lanes+i] + sums[3*lanes+i])
	}
	for half := lanes / 2; half > 0; half /= 2 {
		for i := range half {
			sums[i] += sums[half+i]
		}
	}
	return sums[0]
}

func dotInt8Portable(a, b []byte) (sum int32) {
	b = b[:len(a)]
	for i, x := range a {
		sum += int32(int8(x)) * int32(int8(b[i]))
	}
	return sum
}
