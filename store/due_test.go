package store_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/slot"
)

func TestABusyTableDoesNotStarveExpiryElsewhere(t *testing.T) {
	for _, noSlots := range []bool{false, true} {
		s := openWith(t, noSlots)
		all(s, t0, func(x *store.Txn) {
			x.SelectDB(1)
			x.SetString(b("{a}quiet"), nil, t0)
		})
		for step := range int64(100) { // more keys expire than a step deletes
			all(s, t0+step, func(x *store.Txn) {
				for i := range 500 {
					x.SetString(fmt.Appendf(nil, "{a}%d:%d", step, i), nil, t0+step)
				}
				x.ContinueExpiry(256)
			})
		}
		require.Zero(t, s.DBSize(1))
	}
}

func TestDefragIsDueOnlyAfterChanges(t *testing.T) {
	s := open(t)
	pass := func() (visited int) {
		s.ReviewPool()
		for stripe := range s.Stripes() {
			for ; s.DefragDue(stripe); visited++ {
				var x store.Txn
				x.BeginStripe(s, t0, stripe)
				x.Defrag(128)
				x.End()
			}
		}
		return visited
	}
	require.Zero(t, pass())
	if arena.Checked {
		t.Skip("the checking arena has no slabs")
	}
	all(s, t0, func(x *store.Txn) {
		for i := range 2000 { // two stripes share each slab of the pool
			x.SetString(fmt.Append(nil, "{a}", i), make([]byte, 5000), store.NoExpire)
			x.SetString(fmt.Append(nil, "{b}", i), make([]byte, 5000), store.NoExpire)
		}
	})
	require.Positive(t, pass())
	all(s, t0, func(x *store.Txn) { x.Exists(b("{a}0")) })
	require.Zero(t, pass())

	before := s.PoolStats().Slab
	var x store.Txn
	x.Begin(s, t0, slot.OfString("a"))
	for i := range 2000 {
		x.Delete(fmt.Append(nil, "{a}", i))
	}
	x.End()
	for passes := 0; pass() > 0; passes++ {
		require.Less(t, passes, 20)
	}
	require.Less(t, s.PoolStats().Slab, before*2/3, "the unchanged stripe must move its blocks")
}
