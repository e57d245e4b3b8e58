// Package grisu prints doubles with the same digits as Redis, which uses Loitsch's Grisu2 algorithm. strconv finds shorter or
// closer digits for some numbers, which matters where a double in an RDB file stands for a string that a client wrote.
package grisu

import (
	"math"
	"math/big"
	"math/bits"
	"strconv"
)

// Append appends the text of f.
func Append(dst []byte, f float64) []byte {
	if math.IsNaN(f) {
		return append(dst, "nan"...)
	}
	if math.Signbit(f) {
		dst, f = append(dst, '-'), -f
	}
	switch {
	case math.IsInf(f, 0):
		return append(dst, "inf"...)
	case f <= 1<<62 && f == math.Trunc(f):
		return strconv.AppendUint(dst, uint64(f), 10)
	}
	n, power := decimal(f)
	var buf [20]byte
	digits := strconv.AppendUint(buf[:0], n, 10)
	point := len(digits) + power
	magnitude := max(point-1, 1-point)
	const zeros = "00000000"
	switch plain := power < 0 && (power > -7 || magnitude < 4); {
	case power >= 0 && power < len(zeros):
		return append(append(dst, digits...), zeros[:power]...)
	case plain && point <= 0:
		return append(append(append(dst, "0."...), zeros[:-point]...), digits...)
	case plain:
		return append(append(append(dst, digits[:point]...), '.'), digits[point:]...)
	}
	dst = append(dst, digits[0])
	if len(digits) > 1 {
		dst = append(append(dst, '.'), digits[1:]...)
	}
	dst = append(dst, 'e')
	if point > 0 {
		dst = append(dst, '+')
	}
	return strconv.AppendInt(dst, int64(point-1), 10)
}

// scale is 10^power, rounded to mant × 2^exp.
type scale struct {
	mant       uint64
	exp, power int
}

const firstPower, powerStep = -348, 8

var scales = func() []scale {
	all := make([]scale, 87)
	for i := range all {
		power := firstPower + i*powerStep
		x, _ := new(big.Float).SetPrec(256).SetString("1e" + strconv.Itoa(power))
		exp := x.SetPrec(64).MantExp(nil) - 64
		mant, _ := x.SetMantExp(x, -exp).Uint64()
		all[i] = scale{mant, exp, power}
	}
	return all
}()

// scaleFor returns a scale that leaves a 64-bit mantissa with the exponent exp between 32 and 60 fractional bits. If two do,
// the starting point of the search decides, so it is the same as in Redis.
func scaleFor(exp int) (s scale, fractionBits int) {
	for i := (int(float64(-exp-len(scales))*(math.Ln2/math.Ln10)) - firstPower) / powerStep; ; {
		fractionBits = -(exp + scales[i].exp + 64)
		switch {
		case fractionBits > 60:
			i++
		case fractionBits < 32:
			i--
		default:
			return scales[i], fractionBits
		}
	}
}

func (s scale) times(x uint64) uint64 {
	hi, lo := bits.Mul64(x, s.mant)
	return hi + lo>>63
}

// decimal returns a number n × 10^power that reads back as f. REQUIRES: f is positive and finite.
func decimal(f float64) (n uint64, power int) {
	const hidden = 1 << 52
	word := math.Float64bits(f)
	mant, exp := word%hidden, max(int(word/hidden), 1)-1075
	if word >= hidden {
		mant += hidden
	}
	shift := bits.LeadingZeros64(mant)
	above := uint64(1) << (shift - 1) // half the distance to each neighbor of f
	below := above
	if mant == hidden {
		below /= 2
	}
	mant <<= shift
	s, fractionBits := scaleFor(exp - shift)
	upper := s.times(mant+above) - 1
	width, excess := upper-s.times(mant-below)-1, upper-s.times(mant)

	// Take digits of the upper bound until the rest is within the interval. unit is the weight of the last digit.
	var rest, unit uint64
	whole, one := upper>>fractionBits, uint64(1)<<fractionBits
	power = 9 - s.power
	for divisor := uint64(1e9); ; divisor, power = divisor/10, power-1 {
		n, rest, unit = whole/divisor, whole%divisor<<fractionBits+upper%one, divisor<<fractionBits
		if rest <= width || divisor == 1 {
			break
		}
	}
	for more := rest > width; more; more = rest >= width {
		rest, width, excess, power = rest*10, width*10, excess*10, power-1
		n, rest = n*10+rest/one, rest%one
	}
	// Move toward f while the result stays within the interval.
	for rest < excess && width-rest >= unit && (rest+unit < excess || excess-rest > rest+unit-excess) {
		n, rest = n-1, rest+unit
	}
	return n, power
}
