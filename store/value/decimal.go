package value

import (
	"encoding/binary"
	"math"
	"math/bits"
	"strconv"
)

// This file converts between float64 and plain decimal notation with integer arithmetic. The results equal those of strconv.

// decimalScale[n] is 10^n.
var decimalScale = [...]uint64{
	1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19,
}

// parsePlainDecimal parses [-]digits[.digits] with at most 19 digits. It reports false for any other text.
func parsePlainDecimal(b []byte) (f float64, ok bool) {
	negative := len(b) > 0 && b[0] == '-'
	if negative {
		b = b[1:]
	}
	var n uint64
	point := 0
	for ; point < len(b) && b[point]-'0' <= 9; point++ {
		n = n*10 + uint64(b[point]-'0')
	}
	if point == len(b) && point > 0 && point < 20 {
		f = float64(n)
		if negative {
			f = -f
		}
		return f, true
	}
	if point == 0 || point+1 >= len(b) || b[point] != '.' || len(b) > 20 {
		return 0, false
	}
	b = b[point+1:]
	scale := decimalScale[len(b)]
	for ; len(b) >= 8; b = b[8:] {
		v := binary.LittleEndian.Uint64(b) ^ 0x3030303030303030
		if (v|(v+0x0606060606060606))&0xf0f0f0f0f0f0f0f0 != 0 {
			return 0, false
		}
		v = (v*10 + v>>8) & 0x00ff00ff00ff00ff
		v = (v*100 + v>>16) & 0x0000ffff0000ffff
		n = n*1e8 + (v*10000+v>>32)&0xffffffff
	}
	for _, c := range b {
		if c-'0' > 9 {
			return 0, false
		}
		n = n*10 + uint64(c-'0')
	}
	f = roundedQuotient(n, scale)
	if negative {
		f = -f
	}
	return f, true
}

// roundedQuotient is the float64 nearest to n/scale. REQUIRES: scale is a power of ten below 2^63.
func roundedQuotient(n, scale uint64) float64 {
	if n <= 1<<53 { // both operands are exact, so the division rounds once
		return float64(int64(n)) / float64(int64(scale))
	}
	nZeros, scaleZeros := bits.LeadingZeros64(n), bits.LeadingZeros64(scale)
	n <<= nZeros
	q, rest := bits.Div64(n>>2, n<<62, scale<<scaleZeros) // 62 or 63 bits
	if rest != 0 {
		q |= 1 // not a tie
	}
	return float64(int64(q)) * math.Float64frombits(uint64(1023-62+scaleZeros-nZeros)<<52)
}

// appendFixed appends f with a fixed number of decimals. REQUIRES: 1 <= decimals <= 18.
func appendFixed(dst []byte, f float64, decimals int) []byte {
	word := math.Float64bits(f)
	shift := 1075 - uint(word>>52&0x7ff) // |f| = mantissa / 2^shift
	if shift < 1 || shift > 63 {
		return strconv.AppendFloat(dst, f, 'f', decimals, 64)
	}
	mantissa, scale := word&(1<<52-1)|1<<52, decimalScale[decimals]
	whole := mantissa >> shift
	digits, rest := bits.Mul64(mantissa<<(64-shift), scale)
	if rest > 1<<63 || rest == 1<<63 && digits&1 == 1 {
		digits++
		if digits == scale {
			whole, digits = whole+1, 0
		}
	}
	if f < 0 {
		dst = append(dst, '-')
	}
	dst = strconv.AppendUint(dst, whole, 10)
	point := len(dst)
	dst = strconv.AppendUint(dst, scale+digits, 10) // the leading 1 keeps the zeros after the point
	dst[point] = '.'
	return dst
}
