package value

import (
	"bytes"
	"cmp"
	"math"
	"math/big"
	"strconv"

	"github.com/sextantdb/sextant/store/value/internal/grisu"
)

// AppendArrayDouble appends the text of an array element that Redis stores as a double.
func AppendArrayDouble(dst []byte, f float64) []byte {
	start := len(dst)
	dst = grisu.Append(dst, f)
	if !bytes.ContainsAny(dst[start:], ".en") { // n as in inf and nan
		dst = append(dst, ".0"...)
	}
	return dst
}

// arrayDouble reports whether Redis stores an element as a double: the element has no exponent, the double's two lowest bits
// are zero, and it prints as the same text.
func arrayDouble(element []byte) (f float64, ok bool) {
	var buf [32]byte
	if len(element) > len(buf) || bytes.IndexByte(element, '.') < 0 || bytes.IndexByte(element, 'e') >= 0 {
		return 0, false
	}
	f, err := strconv.ParseFloat(string(element), 64)
	return f, err == nil && math.Float64bits(f)&3 == 0 && bytes.Equal(AppendArrayDouble(buf[:0], f), element)
}

// arrayNumber returns the number that Redis computes with for an element.
func arrayNumber(element []byte) (x Float, ok bool) {
	if len(element) == 0 || element[0] > '9' && element[0]|0x20 != 'i' { // rejects most text without an allocation
		return x, false
	}
	x, ok = ParseFloat(element)
	if !ok {
		return x, false
	}
	if f, isDouble := arrayDouble(element); isDouble {
		fraction, exp := math.Frexp(math.Abs(f))
		x = Float{small: roundExtended(uint128{0, uint64(fraction * (1 << 53))}, exp-53, f < 0)}
	}
	if x.large == nil && x.small.mant == 0 {
		x.small.neg = element[0] == '-'
	}
	return x, true
}

// ArrayInteger returns an element as an integer, truncated toward zero. It reports false if it is not a number in that range.
func ArrayInteger(element []byte) (n int64, ok bool) {
	n, ok = ParseInt(element)
	if ok {
		return n, true
	}
	x, ok := arrayNumber(element)
	if !ok || compareFloats(x, FloatOfInt(math.MinInt64)) < 0 || compareFloats(x, FloatOfInt(math.MaxInt64)) > 0 {
		return 0, false
	}
	n, _ = x.big().Int64()
	return n, true
}

// compareFloats is Float.Compare, without allocations for common values.
func compareFloats(f, g Float) int {
	if f.large != nil || g.large != nil {
		return f.Compare(g)
	}
	sign := func(x extended) int {
		if x.neg {
			return -int(min(x.mant, 1))
		}
		return int(min(x.mant, 1))
	}
	x, y := f.small, g.small
	return cmp.Or(cmp.Compare(sign(x), sign(y)), sign(x)*cmp.Or(cmp.Compare(x.exp, y.exp), cmp.Compare(x.mant, y.mant)))
}

// ArrayAggregate computes a sum, a minimum or a maximum with Redis's precision. Its methods skip elements that are not numbers.
type ArrayAggregate struct {
	result     Float
	found, nan bool
}

// operand reports false if there is nothing to combine: element is not a number, or is the first one.
func (a *ArrayAggregate) operand(element []byte) (x Float, ok bool) {
	x, ok = arrayNumber(element)
	if ok && !a.found {
		a.result, a.found, ok = x, true, false
	}
	return x, ok
}

// Min keeps the lower of the result and element.
func (a *ArrayAggregate) Min(element []byte) {
	if x, ok := a.operand(element); ok && compareFloats(x, a.result) < 0 {
		a.result = x
	}
}

// Max keeps the higher of the result and element.
func (a *ArrayAggregate) Max(element []byte) {
	if x, ok := a.operand(element); ok && compareFloats(x, a.result) > 0 {
		a.result = x
	}
}

// Add adds element to the result.
func (a *ArrayAggregate) Add(element []byte) {
	x, ok := a.operand(element)
	switch {
	case !ok, x.large == nil && x.small == extended{neg: true}: // adding -0 changes no number
	case a.result.IsInf():
		a.nan = a.nan || x.IsInf() && x.Compare(a.result) != 0
	case x.IsInf():
		a.result = x
	default:
		a.result, ok = a.result.Add(x)
		if !ok {
			a.result = Float{large: new(big.Float).SetInf(a.result.big().Signbit())}
		}
	}
}

// Text returns the result with 17 significant digits, or nil if no element was a number.
func (a *ArrayAggregate) Text() []byte {
	switch {
	case !a.found:
		return nil
	case a.nan:
		return []byte("nan")
	case a.result.IsInf():
		return a.result.AppendTo(nil)
	}
	return a.result.big().Append(nil, 'g', 17)
}
