package store

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/value"
)

func TestCompactionRequestedDuringAWalkStaysDue(t *testing.T) {
	s := poisonedStore(t)
	withAll(s, func(x *Txn) {
		for i := range 50 {
			x.SetObject([]byte(element(i, 0)), value.NewStream(), NoExpire)
		}
	})
	c := &s.stripes[0].compaction
	step := func() {
		var x Txn
		x.BeginStripe(s, 1, 0)
		defer x.End()
		x.Defrag(1)
	}
	c.requested = true
	step()
	require.True(t, c.running)
	c.requested = true // as putObject does, possibly for a handle that the walk has passed
	for steps := 0; s.DefragDue(0); steps++ {
		require.Less(t, steps, 1000)
		step()
	}
	require.False(t, c.requested || c.running)
}

func TestFewHolesAmongLargeBlocksAreCompacted(t *testing.T) {
	if arena.Checked {
		t.Skip("the checking variant has no slabs")
	}
	s, text := poisonedStore(t), make([]byte, 8000)
	const values = 12_000
	withAll(s, func(x *Txn) {
		for i := range values {
			x.SetString([]byte(element(i, 0)), text, NoExpire)
		}
		for i := 0; i < values; i += 25 {
			x.Delete([]byte(element(i, 0)))
		}
	})
	holes := func() float64 { return float64(s.PoolStats().Slab)/float64(s.PoolStats().Block) - 1 }
	require.Greater(t, holes(), 0.04)
	for moved := 1; moved > 0; {
		withAll(s, func(x *Txn) { moved, _ = x.Defrag(2 * values) })
	}
	require.Less(t, holes(), 0.025)
}
