package resp

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestAppendFractionMatchesAppendShortest(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	fast := 0
	for i := range 400_000 {
		var f float64
		switch i % 4 {
		case 0:
			f = math.Ldexp(1+r.Float64(), r.IntN(66)-12)
		case 1:
			f = float64(r.Int64N(1<<r.IntN(56))) / math.Pow10(r.IntN(18))
		case 2: // short binary fractions produce rounding ties
			f = math.Ldexp(float64(r.Int64N(1<<r.IntN(54))), -r.IntN(30))
		case 3:
			f = math.Nextafter(math.Ldexp(math.Pow10(r.IntN(8)-3), r.IntN(20)-10), float64(r.IntN(2))*math.MaxFloat64)
		}
		f *= float64(1 - 2*r.IntN(2))
		if f == math.Trunc(f) {
			continue
		}
		if got, ok := appendFraction(nil, f); ok {
			if want := appendShortest(nil, f); string(got) != string(want) {
				t.Fatalf("%b: got %s, want %s", f, got, want)
			}
			fast++
		}
	}
	if fast < 100_000 {
		t.Fatalf("only %d numbers took the fast path", fast)
	}
}
