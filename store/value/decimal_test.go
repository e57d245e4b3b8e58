package value

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func checkPlainDecimal(t *testing.T, text []byte) (parsed bool) {
	got, ok := parsePlainDecimal(text)
	if want, err := strconv.ParseFloat(string(text), 64); ok && (err != nil || math.Float64bits(got) != math.Float64bits(want)) {
		t.Fatalf("%q: got %v, want %v (%v)", text, got, want, err)
	}
	return ok
}

func TestParsePlainDecimalMatchesStrconv(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	parsed := 0
	for i := range 300_000 {
		text := strconv.AppendFloat(nil, math.Ldexp(r.Float64()-0.5, r.IntN(70)-10), 'f', r.IntN(21)-1, 64)
		switch i % 8 {
		case 0:
			text[r.IntN(len(text))] = byte(r.Uint32())
		case 1: // halfway between two doubles, and just beside that
			text = append(strconv.AppendUint(nil, 1<<52+r.Uint64N(1<<53), 10), []string{".5", ".0", ".499", ".501", ".001"}[r.IntN(5)]...)
		}
		if checkPlainDecimal(t, text) {
			parsed++
		}
	}
	require.Greater(t, parsed, 100_000)
}

func FuzzParsePlainDecimal(f *testing.F) {
	for _, text := range []string{"", "-", ".", "1.", ".5", "-0.0", "-00", "007", "9999999999999999999", "18446744073709551617", "1.2.3", "1.5e3", "9.999999999999999999", "0.12345678:"} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) { checkPlainDecimal(t, text) })
}

func TestAppendFixedMatchesStrconv(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 100_000 {
		f := math.Ldexp(float64(r.Int64N(1<<r.IntN(54))*int64(1-2*r.IntN(2))), 5-r.IntN(70))
		decimals := 1 + r.IntN(18)
		if got, want := appendFixed(nil, f, decimals), strconv.FormatFloat(f, 'f', decimals, 64); string(got) != want {
			t.Fatalf("%b: got %s, want %s", f, got, want)
		}
	}
}
