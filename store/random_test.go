package store_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

func TestDrawFromOneStripeIsFair(t *testing.T) {
	for _, noSlots := range []bool{false, true} {
		s := openWith(t, noSlots)
		fillStore(s, 300, "{hot}%d", forever)
		fillStore(s, 100, "k%d", forever)
		r, hot, seen := rand.New(rand.NewPCG(1, 2)), 0, map[string]bool{}
		for range 8000 {
			sl, ok := s.DrawStripe(0, r.Uint64())
			require.True(t, ok)
			var x store.Txn
			x.Begin(s, t0, sl)
			require.True(t, x.CanDraw(0))
			e, _ := x.RandomKey()
			seen[string(e.Key())] = true
			if e.Key()[0] == '{' {
				hot++
			}
			x.End()
		}
		require.InDelta(t, 6000, hot, 200)
		require.Len(t, seen, 400)
	}
}

func TestOneStripeIsNotEnoughIfItMayHaveNoLiveKey(t *testing.T) {
	s := open(t)
	fillStore(s, 1, "{a}%d", func(int) int64 { return t0 + 10 })
	canDraw := func(db int, now int64) bool {
		var x store.Txn
		x.Begin(s, now, slot.OfString("a"))
		defer x.End()
		return x.CanDraw(db)
	}
	require.True(t, canDraw(0, t0+10))
	require.False(t, canDraw(0, t0+11), "expired")
	require.False(t, canDraw(1, t0), "empty")
	var hidden slot.Set
	hidden.Add(slot.OfString("a"))
	s.Hide(hidden)
	require.False(t, canDraw(0, t0), "hidden")
}
