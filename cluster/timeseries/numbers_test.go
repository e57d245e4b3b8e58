package timeseries

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzShortDecimal(f *testing.F) {
	for _, word := range []string{"21.5", "-0", "-.5", "5.", ".", "-", "", "1.2.3", "1-", "999999999999999", ".00000000000001", "9007199254740993.5"} {
		f.Add(word)
	}
	f.Fuzz(func(t *testing.T, word string) {
		if got, ok := parseShortDecimal([]byte(word)); ok {
			want, err := strconv.ParseFloat(word, 64)
			require.NoError(t, err)
			require.Equal(t, math.Float64bits(want), math.Float64bits(got))
		}
	})
}

func TestPlainValuesMatchStrconv(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 100_000 {
		size := 1 + r.Float64()*math.Pow10(r.IntN(8))
		text := strconv.FormatFloat(size*float64(1-2*r.IntN(2)), 'f', r.IntN(18), 64)
		want, _ := strconv.ParseFloat(text, 64)
		got, ok := parseValue([]byte(text))
		if !ok || got != want || string(appendValue(nil, got)) != strconv.FormatFloat(want, 'f', -1, 64) {
			t.Fatalf("%s is read as %v and written as %s", text, got, appendValue(nil, got))
		}
	}
}
