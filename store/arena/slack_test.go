package arena_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
)

func TestSlackEstimatesTheFreeSpaceOfSmallHeaps(t *testing.T) {
	if arena.Checked {
		t.Skip("the checking variant has no slabs")
	}
	a := arena.NewArena()
	defer a.Close()
	h, r := a.NewHeap(), rand.New(rand.NewPCG(1, 2))
	blocks := make([]held, 1000)
	for i := range 20 * len(blocks) {
		b := &blocks[i%len(blocks)]
		if b.r != 0 {
			h.Free(b.r, b.n)
		}
		b.n = 20 + r.IntN(720)
		b.r = h.Alloc(b.n)
		require.GreaterOrEqual(t, h.Size(b.r), b.n)
	}
	stats := h.Stats()
	require.InEpsilon(t, stats.Slab-stats.Block, a.Slack(), 0.35)
	require.Less(t, stats.Block, stats.Asked+stats.Asked/10, "borrowed blocks waste little")
	for _, b := range blocks {
		h.Free(b.r, b.n)
	}
	h.Trim()
	require.Zero(t, a.Slack())
}
