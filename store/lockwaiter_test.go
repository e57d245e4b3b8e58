package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheOldestAttemptOfALoopGetsTheStripe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(Options{Databases: 1})
		require.NoError(t, err)
		defer s.Close()
		var holder, x Txn
		w := s.NewLockWaiter(func() {})
		attempt := func(id uint64) bool { return x.TryBegin(s, 0, 1) || w.Retry(&x, id) }

		// overtake makes the attempts fail twice, with a release in between.
		overtake := func(by *Txn) {
			for range 2 {
				by.End()
				by.Begin(s, 0, 1)
				require.False(t, attempt(7) || attempt(5) || attempt(6))
				w.EndRound()
			}
			time.Sleep(time.Second)
		}

		holder.Begin(s, 0, 1)
		overtake(&holder)
		w.Keep(5) // it has failed for another reason
		w.EndRound()
		holder.End()
		require.False(t, holder.TryBegin(s, 0, 1) || attempt(7))
		require.True(t, attempt(5))
		x.End()
		w.EndRound()

		holder.Begin(s, 0, 1)
		overtake(&holder)
		holder.End()
		require.False(t, holder.TryBegin(s, 0, 1))
		w.EndRound()
		require.True(t, holder.TryBegin(s, 0, 1), "that attempt was not repeated")
		holder.End()
	})
}
