package stat

import (
	"math"
	"strconv"
)

func appendInt(dst []byte, n int64) []byte {
	if uint64(n) < 10 { // most fields are zero
		return append(dst, '0'+byte(n))
	}
	return strconv.AppendInt(dst, n, 10)
}

// AppendFixed is a faster strconv.AppendFloat(dst, f, 'f', decimals, 64).
func AppendFixed(dst []byte, f float64, decimals int) []byte {
	scale := math.Pow10(decimals)
	scaled := f * scale
	rounded := math.Floor(scaled + 0.5)
	// Below 1e12 the product is off by less than 0.001, so it rounds like the exact one unless it is that close to a tie.
	if decimals < 1 || decimals > 9 || math.Signbit(f) || !(scaled < 1e12 && math.Abs(scaled-rounded) < 0.499) {
		return strconv.AppendFloat(dst, f, 'f', decimals, 64)
	}
	n, unit := int64(rounded), int64(scale)
	dst = appendInt(dst, n/unit)
	point := len(dst)
	dst = strconv.AppendInt(dst, unit+n%unit, 10) // the leading 1 keeps the zeros after the point
	dst[point] = '.'
	return dst
}
