package libm

import "math"

// pair is a double-double: the unevaluated sum of two numbers, which has about 106 bits of precision.
type pair struct{ hi, lo float64 }

// sum returns a + b exactly.
func sum(a, b float64) pair {
	s := a + b
	bPart := s - a
	return pair{s, (a - (s - bPart)) + (b - bPart)}
}

// product returns a * b exactly.
func product(a, b float64) pair {
	p := float64(a * b) // the conversion keeps the compiler from fusing this with a later addition
	return pair{p, math.FMA(a, b, -p)}
}

func reciprocal(a float64) pair {
	q := 1 / a
	return pair{q, math.FMA(-q, a, 1) / a}
}

// normalized returns hi + lo with the first part correctly rounded. REQUIRES: hi is zero or the larger one.
func normalized(hi, lo float64) pair {
	s := hi + lo
	return pair{s, lo - (s - hi)}
}

func (a pair) add(b pair) pair {
	s := sum(a.hi, b.hi)
	return normalized(s.hi, s.lo+a.lo+b.lo)
}

func (a pair) mul(b pair) pair {
	p := product(a.hi, b.hi)
	return normalized(p.hi, p.lo+float64(a.hi*b.lo)+float64(a.lo*b.hi))
}
