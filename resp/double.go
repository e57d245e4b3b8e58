package resp

import (
	"math"
	"math/bits"
	"strconv"
)

// maxExactInteger bounds the doubles that Redis prints as integers: ±LLONG_MAX/2.
const maxExactInteger = float64(math.MaxInt64 / 2)

// AppendDouble appends f as Redis 7.2 prints scores and other doubles: whole numbers up to 2^62 as integers, everything
// else as the shortest digits that read back as f, without exponent where that is short.
func AppendDouble(dst []byte, f float64) []byte {
	var tmp [40]byte
	return append(dst, appendDouble(tmp[:0], f)...)
}

// appendDouble is AppendDouble, but may overwrite spare capacity.
func appendDouble(dst []byte, f float64) []byte {
	switch {
	case math.IsNaN(f):
		return append(dst, "nan"...)
	case math.IsInf(f, 1):
		return append(dst, "inf"...)
	case math.IsInf(f, -1):
		return append(dst, "-inf"...)
	case f == 0:
		if math.Signbit(f) {
			return append(dst, "-0"...)
		}
		return append(dst, '0')
	}
	if f >= -maxExactInteger && f <= maxExactInteger && f == math.Trunc(f) {
		return appendInt(dst, int64(f))
	}
	if out, ok := appendFraction(dst, f); ok {
		return out
	}
	return appendShortest(dst, f)
}

var powersOfTen = [...]uint64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18}

// appendFraction is a fast path of appendShortest for numbers whose fraction fits 64-bit fixed-point arithmetic and whose
// notation has no exponent. It reports false for all others. REQUIRES: f is not an integer.
func appendFraction(dst []byte, f float64) (out []byte, ok bool) {
	word := math.Float64bits(f)
	shift := 1075 - uint(word>>52&0x7ff) // |f| = mantissa / 2^shift
	if shift < 1 || shift > 59 {
		return dst, false
	}
	mantissa := word&(1<<52-1) | 1<<52
	whole, fraction := mantissa>>shift, mantissa<<(64-shift)

	// With this many decimals, decimal numbers are further apart than doubles, so at most one of them reads back as f.
	// With one decimal more, the nearest one always does.
	decimals := int(shift * 1233 >> 12) // floor(shift * log10(2))
	digits, rest := bits.Mul64(fraction, powersOfTen[decimals])
	switch halfULP := powersOfTen[decimals] << (63 - shift); {
	case rest < halfULP:
	case -rest < halfULP:
		digits++
	default:
		decimals++
		if digits, rest = bits.Mul64(fraction, powersOfTen[decimals]); rest > 1<<63 || rest == 1<<63 && digits&1 == 1 {
			digits++
		}
	}
	for ; digits%1e4 == 0; digits /= 1e4 {
		decimals -= 4
	}
	for ; digits%10 == 0; digits /= 10 {
		decimals--
	}
	if whole >= 1e4 && decimals >= 7 {
		return dst, false
	}
	if f < 0 {
		dst = append(dst, '-')
	}
	dst = appendUint(dst, whole)
	point := len(dst)
	dst = appendUint(dst, powersOfTen[decimals]+digits) // the leading 1 keeps the zeros after the point
	dst[point] = '.'
	return dst, true
}

// appendShortest lays out the shortest digits of f the way the fpconv library does, whose rules differ from %g's: an
// exponent appears only from 7 trailing zeros or 7 decimals (and a magnitude of 10^4) on, and has no leading zeros.
func appendShortest(dst []byte, f float64) []byte {
	if math.Signbit(f) {
		dst = append(dst, '-')
		f = -f
	}
	var tmp [32]byte
	sci := strconv.AppendFloat(tmp[:0], f, 'e', -1, 64) // d.ddddde±xx
	var digitsArray [24]byte
	digits := digitsArray[:0]
	exp := 0
	for i, c := range sci {
		if c == 'e' {
			exp, _ = strconv.Atoi(string(sci[i+1:]))
			break
		}
		if c != '.' {
			digits = append(digits, c)
		}
	}
	power := exp - (len(digits) - 1) // f = digits × 10^power
	magnitude := max(exp, -exp)
	switch {
	case power >= 0 && magnitude < len(digits)+7:
		dst = append(dst, digits...)
		for range power {
			dst = append(dst, '0')
		}
		return dst
	case power < 0 && (power > -7 || magnitude < 4):
		point := len(digits) + power
		if point <= 0 {
			dst = append(dst, '0', '.')
			for range -point {
				dst = append(dst, '0')
			}
			return append(dst, digits...)
		}
		dst = append(dst, digits[:point]...)
		dst = append(dst, '.')
		return append(dst, digits[point:]...)
	}
	dst = append(dst, digits[0])
	if len(digits) > 1 {
		dst = append(dst, '.')
		dst = append(dst, digits[1:]...)
	}
	dst = append(dst, 'e')
	if exp < 0 {
		dst = append(dst, '-')
	} else {
		dst = append(dst, '+')
	}
	return strconv.AppendInt(dst, int64(magnitude), 10)
}
