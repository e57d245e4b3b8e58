package store

import (
	"testing"

	"github.com/stretchr/testify/require"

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
