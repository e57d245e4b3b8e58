package value

import (
	"math/bits"
	"strconv"
)

// extended is the number mant × 2^exp, where mant is 0 or has its top bit set. It implements the common cases of Float in integer
// arithmetic. Every operation rounds its exact result to nearest, ties to even.
type extended struct {
	mant uint64
	exp  int
	neg  bool
}

const (
	floatDecimals = 17   // digits that AppendTo prints after the point
	floatScale    = 1e17 // 10^floatDecimals

	maxExtendedDigits   = 38 // 10^38 < 2^127
	maxExtendedDecimals = 27 // 5^27 < 2^64
)

type uint128 struct{ hi, lo uint64 }

func (u uint128) leadingZeros() uint {
	if u.hi == 0 {
		return 64 + uint(bits.LeadingZeros64(u.lo))
	}
	return uint(bits.LeadingZeros64(u.hi))
}

func (u uint128) shiftLeft(n uint) uint128 {
	if n >= 64 {
		return uint128{u.lo << (n - 64), 0}
	}
	return uint128{u.hi<<n | u.lo>>(64-n), u.lo << n}
}

func (u uint128) shiftRight(n uint) uint128 {
	if n >= 64 {
		return uint128{0, u.hi >> (n - 64)}
	}
	return uint128{u.hi >> n, u.lo>>n | u.hi<<(64-n)}
}

// roundsUp reports whether n followed by the binary fraction rest rounds to n+1.
func roundsUp(n uint64, rest uint128) bool {
	return rest.hi >= 1<<63 && (rest != uint128{1 << 63, 0} || n&1 == 1)
}

// roundExtended returns u × 2^exp.
func roundExtended(u uint128, exp int, neg bool) extended {
	if u == (uint128{}) {
		return extended{}
	}
	shift := u.leadingZeros()
	u = u.shiftLeft(shift)
	x := extended{u.hi, exp + 64 - int(shift), neg}
	if roundsUp(u.hi, uint128{u.lo, 0}) {
		x.mant++
		if x.mant == 0 {
			x.mant, x.exp = 1<<63, x.exp+1
		}
	}
	return x
}

// parseExtended reads a decimal number without an exponent. It reports false for any other text, and for too many digits.
func parseExtended(b []byte) (x extended, ok bool) {
	neg := len(b) > 0 && b[0] == '-'
	if neg {
		b = b[1:]
	}
	var n uint128
	digits, decimals, point, divisor := 0, 0, false, uint64(1)
	for _, c := range b {
		if c == '.' && !point {
			point = true
			continue
		}
		if c-'0' > 9 || digits == maxExtendedDigits || decimals == maxExtendedDecimals {
			return x, false
		}
		hi, lo := bits.Mul64(n.lo, 10)
		lo, carry := bits.Add64(lo, uint64(c-'0'), 0)
		n = uint128{n.hi*10 + hi + carry, lo}
		digits++
		if point {
			decimals, divisor = decimals+1, divisor*5
		}
	}
	if n == (uint128{}) {
		return x, digits > 0
	}
	// The value is n / 5^decimals / 2^decimals. Both operands are scaled so that the quotient has exactly 64 bits.
	down, up := bits.LeadingZeros64(divisor), n.leadingZeros()
	divisor <<= down
	if n.shiftLeft(up).hi >= divisor {
		up--
	}
	n = n.shiftLeft(up)
	quotient, remainder := bits.Div64(n.hi, n.lo, divisor)
	var rest uint64 // only its relation to one half matters
	switch {
	case remainder > divisor-remainder:
		rest = 1<<63 + 1
	case remainder == divisor-remainder:
		rest = 1 << 63
	}
	return roundExtended(uint128{quotient, rest}, down-int(up)-decimals-64, neg), true
}

// add returns x+y. It reports false if the exact sum does not fit in 128 bits.
func (x extended) add(y extended) (sum extended, ok bool) {
	switch {
	case x.mant == 0:
		return y, true
	case y.mant == 0:
		return x, true
	case x.exp < y.exp || x.exp == y.exp && x.mant < y.mant:
		x, y = y, x
	}
	if x.exp-y.exp > 63 {
		return sum, false
	}
	u := uint128{0, x.mant}.shiftLeft(uint(x.exp - y.exp))
	var carry uint64
	if x.neg == y.neg {
		u.lo, carry = bits.Add64(u.lo, y.mant, 0)
		u.hi += carry
	} else {
		u.lo, carry = bits.Sub64(u.lo, y.mant, 0)
		u.hi -= carry
	}
	return roundExtended(u, y.exp, x.neg), true
}

// printable reports whether appendFixed can print x.
func (x extended) printable() bool { return x.exp <= 0 && x.exp > -128 }

// appendFixed appends x with floatDecimals decimals. REQUIRES: printable.
func (x extended) appendFixed(dst []byte) []byte {
	shift := uint(-x.exp)
	whole := x.mant >> shift
	var scaled uint128
	scaled.hi, scaled.lo = bits.Mul64(x.mant-whole<<shift, floatScale)
	fraction := scaled.shiftRight(shift).lo
	if roundsUp(fraction, scaled.shiftLeft(128-shift)) {
		fraction++
		if fraction == floatScale {
			whole, fraction = whole+1, 0
		}
	}
	if x.neg {
		dst = append(dst, '-')
	}
	dst = strconv.AppendUint(dst, whole, 10)
	point := len(dst)
	dst = strconv.AppendUint(dst, floatScale+fraction, 10) // the leading 1 keeps the zeros and becomes the point
	dst[point] = '.'
	return dst
}
