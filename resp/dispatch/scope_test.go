package dispatch_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
)

func TestRandomKeyFollowsTheSeedOfTheStore(t *testing.T) {
	draw := func(idleTransactions int) (replies []string) {
		r := newRig(t, nil, nil)
		storeStrings(r.s, "k", 200, 1, store.NoExpire)
		c := r.d.NewLocal(1, 0)
		for range idleTransactions { // as background tasks open them
			var txn store.Txn
			txn.BeginAll(r.s, 0)
			txn.End()
		}
		for range 20 {
			replies = append(replies, string(c.Do([][]byte{[]byte("RANDOMKEY")}, 1)))
		}
		return replies
	}
	first := draw(0)
	require.NotEqual(t, first[:10], first[10:])
	require.Equal(t, first, draw(3))
}
