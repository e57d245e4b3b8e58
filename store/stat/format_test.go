package stat

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAppendFixedMatchesStrconv(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 50_000 {
		f, decimals := float64(r.Int64N(1<<r.IntN(56)))/math.Pow10(r.IntN(12)), r.IntN(11)
		f = []float64{f, f / 1024, f / 3, -f, math.Float64frombits(r.Uint64())}[r.IntN(5)]
		if got, want := string(AppendFixed(nil, f, decimals)), strconv.FormatFloat(f, 'f', decimals, 64); got != want {
			t.Fatalf("%v: got %s, want %s", f, got, want)
		}
	}
}

func TestAConstantStaysOnItsLine(t *testing.T) {
	var r Registry
	r.Section("a", "A", Default).Constant("path", "x\r\ny")
	require.Equal(t, "# A\r\npath:x  y\r\n", string(r.Info()))
}
