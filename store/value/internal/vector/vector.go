// Package vector has the loops over bytes that bitmaps and HyperLogLogs spend their time in. Each function gives as much of its
// input as it can to a kernel for the processor that it runs on, and finishes in portable code.
package vector

//go:generate go -C ../../../../scripts/vectorgen run . -out ../../store/value/internal/vector/kernels_amd64.s -stubs ../../store/value/internal/vector/kernels_amd64.go -pkg vector

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// Op is a bitwise operation on two operands.
type Op uint8

// The operations.
const (
	And Op = iota
	Or
	Xor
	AndNot // a &^ b
	Not    // ^a
	Once   // the bits that exactly one operand has; only for Fold
)

var le = binary.LittleEndian

// Combine sets dst to a op b. REQUIRES: all have the same length; dst is an operand or overlaps neither.
func Combine(op Op, dst, a, b []byte) {
	done := combineFast(op, dst, a, b)
	combinePortable(op, dst[done:], a[done:], b[done:])
}

func combinePortable(op Op, dst, a, b []byte) {
	for ; len(dst) >= 8; dst, a, b = dst[8:], a[8:], b[8:] {
		le.PutUint64(dst, op.apply(le.Uint64(a), le.Uint64(b)))
	}
	for i := range dst {
		dst[i] = byte(op.apply(uint64(a[i]), uint64(b[i])))
	}
}

func (op Op) apply(a, b uint64) uint64 {
	switch op {
	case And:
		return a & b
	case Or:
		return a | b
	case Xor:
		return a ^ b
	case Not:
		return ^a
	default:
		return a &^ b
	}
}

// Fold sets dst to the combination of all operands in one pass. REQUIRES: op is And, Or, Xor or Once; there are at least two operands,
// and none is shorter than dst or overlaps it.
func Fold(op Op, dst []byte, operands [][]byte) {
	foldPortable(op, dst, operands, foldFast(op, dst, operands))
}

// foldPortable is Fold from offset at on.
func foldPortable(op Op, dst []byte, operands [][]byte, at int) {
	for ; at < len(dst); at += 8 {
		result, several := loadWord(operands[0][at:]), uint64(0)
		for _, operand := range operands[1:] {
			if word := loadWord(operand[at:]); op == Once {
				result, several = result^word, several|result&word
			} else {
				result = op.apply(result, word)
			}
		}
		result &^= several
		if len(dst)-at >= 8 {
			le.PutUint64(dst[at:], result)
		} else {
			copy(dst[at:], le.AppendUint64(make([]byte, 0, 8), result))
		}
	}
}

// loadWord returns the first eight bytes of b, padded with zeros.
func loadWord(b []byte) uint64 {
	if len(b) >= 8 {
		return le.Uint64(b)
	}
	var padded [8]byte
	copy(padded[:], b)
	return le.Uint64(padded[:])
}

// Count returns the number of set bits in b.
func Count(b []byte) int {
	n, done := countFast(b)
	return n + countPortable(b[done:])
}

func countPortable(b []byte) int {
	var n0, n1, n2, n3 int // independent sums do not wait for each other
	for ; len(b) >= 32; b = b[32:] {
		n0 += bits.OnesCount64(le.Uint64(b))
		n1 += bits.OnesCount64(le.Uint64(b[8:]))
		n2 += bits.OnesCount64(le.Uint64(b[16:]))
		n3 += bits.OnesCount64(le.Uint64(b[24:]))
	}
	for ; len(b) >= 8; b = b[8:] {
		n0 += bits.OnesCount64(le.Uint64(b))
	}
	for _, c := range b {
		n1 += bits.OnesCount8(c)
	}
	return n0 + n1 + n2 + n3
}

// UnpackMax raises each byte of dst to the corresponding 6-bit value of packed, where values start at the lowest bit.
// REQUIRES: packed has 3 bytes for every 4 of dst.
func UnpackMax(dst, packed []byte) {
	done := unpackMaxFast(dst, packed)
	unpackMaxPortable(dst[done:], packed[done/4*3:])
}

func unpackMaxPortable(dst, p []byte) {
	for ; len(dst) >= 4 && len(p) >= 3; dst, p = dst[4:], p[3:] {
		dst[0], dst[1] = max(dst[0], p[0]&63), max(dst[1], p[0]>>6|p[1]<<2&63)
		dst[2], dst[3] = max(dst[2], p[1]>>4|p[2]<<4&63), max(dst[3], p[2]>>2)
	}
}

// Pack writes the values of src in the layout that UnpackMax reads. REQUIRES: they are below 64; packed has 3 bytes for every 4 of src.
func Pack(packed, src []byte) {
	done := packFast(packed, src)
	packPortable(packed[done/4*3:], src[done:])
}

func packPortable(p, src []byte) {
	for ; len(src) >= 4 && len(p) >= 3; src, p = src[4:], p[3:] {
		p[0], p[1], p[2] = src[0]|src[1]<<6, src[1]>>2|src[2]<<4, src[2]>>4|src[3]<<2
	}
}

// Histogram adds to counts how often each value occurs in b. REQUIRES: the values are below 64.
func Histogram(counts *[64]int, b []byte) { histogramPortable(counts, b[histogramFast(counts, b):]) }

func histogramPortable(counts *[64]int, b []byte) {
	// The values are mostly small, so one vectorized pass per value is faster than one increment per byte.
	for v, left := 0, len(b); v < len(counts) && left > 0; v++ {
		n := bytes.Count(b, []byte{byte(v)})
		counts[v] += n
		left -= n
	}
}
