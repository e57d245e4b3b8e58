package value

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShiftOffsetsAgreesWithALoop(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		limit := []int{3, 500, 1<<15 - 1, 1 << 15, 40000}[random.IntN(5)]
		from := random.IntN(limit + 1)
		d := random.IntN(600) - min(from, 300)
		offs := make([]uint16, random.IntN(14))
		want := make([]uint16, len(offs))
		for i := range offs {
			off := random.IntN(limit + 1)
			offs[i] = uint16(off)
			if off >= from {
				off += d
			}
			want[i] = uint16(off)
		}
		shiftOffsets(offs, from, d, limit)
		require.Equal(t, want, offs)
	}
}

func TestNamesAgreesWithAMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for longest := 1; longest < 300; longest += 7 {
		var names Names
		seen := map[string]bool{}
		for range 60 {
			name := strings.Repeat("ab"[random.IntN(2):][:1], random.IntN(longest))
			require.Equal(t, !seen[name], names.Add([]byte(name)))
			seen[name] = true
		}
	}
}
