package jsondoc

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"math/big"
	"math/bits"
	"strconv"

	"github.com/x448/float16"
)

var errNumberRange = errors.New("number out of range")

func appendInt(dst []byte, n int64) []byte {
	if n >= 0 && n <= maxSmallInt {
		return append(dst, tagSmallInt+byte(n))
	}
	size := bits.Len64(uint64(n^n>>63))/8 + 1
	dst = binary.LittleEndian.AppendUint64(append(dst, tagInt+byte(size-1)), uint64(n))
	return dst[:len(dst)-8+size]
}

func appendUint(dst []byte, n uint64) []byte {
	if n <= math.MaxInt64 {
		return appendInt(dst, int64(n))
	}
	return binary.LittleEndian.AppendUint64(append(dst, tagUint), n)
}

func appendFloat(dst []byte, f float64) []byte {
	return binary.LittleEndian.AppendUint64(append(dst, tagFloat), math.Float64bits(f))
}

// appendNumber encodes a JSON number. Like Redis, it takes -0 and integers beyond 64 bits for floats.
func appendNumber(dst, text []byte, precision Precision) ([]byte, error) {
	integer := string(text) != "-0"
	for _, c := range text {
		integer = integer && c != '.' && c|0x20 != 'e'
	}
	if integer {
		if n, err := strconv.ParseInt(string(text), 10, 64); err == nil {
			return appendInt(dst, n), nil
		}
		if n, err := strconv.ParseUint(string(text), 10, 64); err == nil {
			return appendUint(dst, n), nil
		}
	}
	f, err := strconv.ParseFloat(string(text), 64)
	if err != nil {
		return dst, errNumberRange
	}
	return precision.appendFloat(dst, f)
}

// Int returns the value of an integer that fits in an int64.
func (n Node) Int() (int64, bool) {
	tag := n.b[0]
	switch {
	case tag < tagSmallInt || tag >= tagUint:
		return 0, false
	case tag < tagInt:
		return int64(tag - tagSmallInt), true
	}
	var word [8]byte
	unused := 64 - 8*copy(word[:], n.b[1:])
	return int64(binary.LittleEndian.Uint64(word[:])) << unused >> unused, true
}

// Exact reports whether n is a signed or unsigned 64-bit integer.
func (n Node) Exact() bool { return n.b[0] >= tagSmallInt && n.b[0] <= tagUint }

// BigInt returns the value of an integer. REQUIRES: Exact.
func (n Node) BigInt() *big.Int {
	if i, ok := n.Int(); ok {
		return big.NewInt(i)
	}
	return new(big.Int).SetUint64(binary.LittleEndian.Uint64(n.b[1:]))
}

// Float returns the value of any number.
func (n Node) Float() float64 {
	switch n.b[0] {
	case tagFloat:
		return math.Float64frombits(binary.LittleEndian.Uint64(n.b[1:]))
	case tagFloat32:
		return roundDecimal(float64(math.Float32frombits(binary.LittleEndian.Uint32(n.b[1:]))), -1, 32)
	case tagUint:
		return float64(binary.LittleEndian.Uint64(n.b[1:]))
	}
	i, _ := n.Int()
	return float64(i)
}

func compareNumbers(a, b Node) int {
	x, xFits := a.Int()
	y, yFits := b.Int()
	if xFits && yFits {
		return cmp.Compare(x, y)
	}
	return cmp.Compare(a.Float(), b.Float())
}

// roundDecimal returns the float64 nearest to f as strconv formats it with the given precision and size.
func roundDecimal(f float64, precision, bitSize int) float64 {
	var buf [32]byte
	rounded, _ := strconv.ParseFloat(string(strconv.AppendFloat(buf[:0], f, 'e', precision, bitSize)), 64)
	return rounded
}

// appendNumberText prints a number as Redis does: a float has a fraction or an exponent, so it remains a float when parsed.
func appendNumberText(dst []byte, n Node) []byte {
	if i, ok := n.Int(); ok {
		return strconv.AppendInt(dst, i, 10)
	}
	if n.b[0] == tagUint {
		return strconv.AppendUint(dst, binary.LittleEndian.Uint64(n.b[1:]), 10)
	}
	f, start := n.Float(), len(dst)
	if abs := math.Abs(f); abs == 0 || abs >= 1e-5 && abs < 1e16 {
		dst = strconv.AppendFloat(dst, f, 'f', -1, 64)
		if f == math.Trunc(f) {
			dst = append(dst, ".0"...)
		}
		return dst
	}
	dst = strconv.AppendFloat(dst, f, 'e', -1, 64)
	sign := start + bytes.IndexByte(dst[start:], 'e') + 1
	digits := bytes.TrimLeft(dst[sign+1:], "0")
	if dst[sign] == '-' {
		sign++
	}
	return append(dst[:sign], digits...)
}

// Precision is the format to which the floats in arrays are rounded.
type Precision uint8

// The precisions. A float of less than 64 bits takes four bytes.
const (
	Float64 Precision = iota
	Float32
	Float16
	BFloat16
)

var errPrecisionRange = errors.New("value out of range for the floating-point type")

func (p Precision) round(f float64) float64 {
	switch p {
	case Float32:
		return float64(float32(f))
	case Float16:
		return float64(float16.Fromfloat32(float32(f)).Float32())
	case BFloat16:
		b := math.Float32bits(float32(f))
		return float64(math.Float32frombits((b + 0x7fff + b>>16&1) &^ 0xffff)) // to nearest, ties to even
	case Float64:
	}
	return f
}

// appendFloat encodes the shortest decimal that identifies f at precision p, which is what Redis prints.
func (p Precision) appendFloat(dst []byte, f float64) ([]byte, error) {
	rounded := p.round(f)
	switch {
	case math.IsNaN(f) || math.IsInf(rounded, 0):
		return dst, errPrecisionRange
	case p == Float64:
		return appendFloat(dst, f), nil
	case p != Float32 && rounded != math.Trunc(rounded):
		const maxHalfDigits = 5
		for digits := range maxHalfDigits {
			if short := roundDecimal(rounded, digits, 64); p.round(short) == rounded {
				rounded = short
				break
			}
		}
	}
	return binary.LittleEndian.AppendUint32(append(dst, tagFloat32), math.Float32bits(float32(rounded))), nil
}
