// Package libm computes logarithms and powers that are correctly rounded, except within about 2^-15 units in the last place of
// a tie. The C library that Redis uses is nearly as exact, whereas package math is often off in the last digits, which makes
// log10(1e15) less than 15. Special and extreme arguments are left to package math.
package libm

import "math"

const (
	stepBits = 7
	steps    = 1 << stepBits // table entries per unit of a mantissa, and per power of two

	// maxExponent is the largest magnitude for which e^x is a normal number.
	maxExponent = 708

	// ln2Head is the first 32 bits of ln(2), so its product with an exponent is exact.
	ln2Head = 0x1.62e42feep-1
	ln2Tail = math.Ln2 - ln2Head
)

var (
	ln2    = pair{0x1.62e42fefa39efp-1, math.Ln2 - 0x1.62e42fefa39efp-1}
	log10e = pair{0x1.bcb7b1526e50ep-2, math.Log10E - 0x1.bcb7b1526e50ep-2}
)

// Log returns the natural logarithm of x.
func Log(x float64) float64 {
	if !positive(x) {
		return math.Log(x)
	}
	return log(x).hi
}

// Log10 returns the decimal logarithm of x.
func Log10(x float64) float64 {
	if !positive(x) {
		return math.Log10(x)
	}
	return log(x).mul(log10e).hi
}

// Exp returns e^x.
func Exp(x float64) float64 {
	if math.Abs(x) < maxExponent {
		return exp(pair{hi: x})
	}
	return math.Exp(x)
}

// Pow returns x^y.
func Pow(x, y float64) float64 {
	if y == 2 {
		return x * x
	}
	if p, ok := exactPower(x, y); ok {
		return p
	}
	if !positive(math.Abs(x)) || x < 0 && y != math.Trunc(y) {
		return math.Pow(x, y)
	}
	exponent := log(math.Abs(x)).mul(pair{hi: y})
	switch {
	case !(math.Abs(exponent.hi) < maxExponent):
		return math.Pow(x, y)
	case x < 0 && math.Mod(y, 2) != 0:
		return -exp(exponent)
	}
	return exp(exponent)
}

// exactPower handles an integer to a small natural power, if every factor is exact. That includes most powers in scripts, and
// results such as 10^23 that lie halfway between two numbers.
func exactPower(x, y float64) (p float64, ok bool) {
	const exact = 1 << 106
	n := int(y)
	if float64(n) != y || n < 0 || n > 106 || x != math.Trunc(x) || x == 0 {
		return 0, false
	}
	half := 1.0
	for base, k := x, n/2; k > 0; base, k = base*base, k/2 {
		if k%2 == 1 {
			half *= base
		}
	}
	other := half
	if n%2 == 1 {
		other *= x
	}
	return half * other, other*other < exact
}

func positive(x float64) bool { return x > 0 && x <= math.MaxFloat64 }

func timesLn2(k float64) pair { return pair{float64(k * ln2Head), float64(k * ln2Tail)} }

// log splits x into 2^k * c * (1+z), where c comes from a table and z is small.
func log(x float64) pair {
	m, k := math.Frexp(x)
	if m < 0.75 {
		m, k = 2*m, k-1
	}
	e := &logTable[int(float64(m*steps)+0.5)-firstLogStep]
	scaled := product(m, e.inverse)
	z := sum(scaled.hi-1, scaled.lo)
	h := z.hi
	square := product(h, h)
	tail := float64(h * square.hi * (1.0/3 + float64(h*(-1.0/4+float64(h*(1.0/5+float64(h*(-1.0/6+float64(h*(1.0/7+float64(h*(-1.0/8+float64(h*(1.0/9))))))))))))))
	series := z.add(pair{-square.hi / 2, tail - square.lo/2 - float64(h*z.lo)})
	return timesLn2(float64(k)).add(e.log).add(series)
}

// exp splits x into n * ln(2)/steps + r, where r is small. REQUIRES: |x| < maxExponent.
func exp(x pair) float64 {
	n := math.RoundToEven(x.hi * (steps / math.Ln2))
	r := x.add(timesLn2(-n / steps))
	h := r.hi
	tail := float64(h * h * (1.0/2 + float64(h*(1.0/6+float64(h*(1.0/24+float64(h*(1.0/120+float64(h*(1.0/720+float64(h*(1.0/5040))))))))))))
	base := expTable[int(n)&(steps-1)]
	mantissa := base.add(base.mul(sum(h, r.lo+float64(h*r.lo)+tail))).hi
	return mantissa * math.Float64frombits(uint64(int(n)>>stepBits+1023)<<52)
}

type logEntry struct {
	inverse float64 // about 1/c
	log     pair    // -ln(inverse)
}

const firstLogStep = steps * 3 / 4

// logTable covers the mantissas from 0.75 to 1.5.
var logTable = func() (table [firstLogStep + 1]logEntry) {
	for i := range table {
		inverse := steps / float64(firstLogStep+i)
		guess := pair{hi: -math.Log(inverse)}
		residual := seriesExp(guess).mul(pair{hi: inverse}).add(pair{hi: -1})
		table[i] = logEntry{inverse, guess.add(pair{hi: -residual.hi})} // one step of Newton's method
	}
	return table
}()

// expTable holds 2^(i/steps).
var expTable = func() (table [steps]pair) {
	for i := range table {
		table[i] = seriesExp(ln2.mul(pair{hi: float64(i) / steps}))
	}
	return table
}()

// seriesExp sums the Taylor series of e^x. REQUIRES: |x| < 1.
func seriesExp(x pair) pair {
	total, term := pair{hi: 1}, pair{hi: 1}
	for n := 1.0; n < 30; n++ {
		term = term.mul(x).mul(reciprocal(n))
		total = total.add(term)
	}
	return total
}
