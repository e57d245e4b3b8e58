package vm

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
)

func TestDecimalsMatchStrconv(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 50_000 {
		f := float64(r.Int64N(1<<r.IntN(56))*int64(1-2*r.IntN(2))) / math.Pow10(r.IntN(12))
		f = []float64{f, f, -f, math.Nextafter(f, 0)}[r.IntN(4)]
		if got, want := FormatNumber(f), FormatG(f, 14); got != want {
			t.Fatalf("%v: got %s, want %s", f, got, want)
		}
		text := strconv.FormatFloat(f, 'f', r.IntN(12), 64)
		want, _ := strconv.ParseFloat(text, 64)
		if got, ok := parseShortDecimal(text); ok && math.Float64bits(got) != math.Float64bits(want) {
			t.Fatalf("%s: got %v", text, got)
		}
	}
	for _, text := range []string{"", ".", "-.", "..", "1.2.3", "--1.5", "1.5 ", "1.e"} {
		if _, ok := parseShortDecimal(text); ok {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestSpanMatchesSingleCharacters(t *testing.T) {
	for class := range 256 {
		for b := range 256 {
			m := matcher{src: string([]byte{byte(b)}), pat: string([]byte{'%', byte(class)})}
			if in := m.one(0, 0, 2); m.span(0, 0, 2, in) != 1 || m.span(0, 0, 2, !in) != 0 {
				t.Fatalf("pattern %q, source %q", m.pat, m.src)
			}
		}
	}
}
