package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func TestTheOldestAttemptOfALoopGetsTheStripe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(Options{Databases: 1})
		require.NoError(t, err)
		defer s.Close()
		var holder, x Txn
		w := s.NewLockWaiter(func() {})
		attempt := func(id uint64) bool { return x.TryBegin(s, 0, 1) || w.Retry(&x, id, 0) }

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
		require.True(t, holder.TryBeginStripe(s, 0, 1), "background work ignores the reservation")
		holder.End()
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

func TestAttemptsThatAreLeftOutMissNoWake(t *testing.T) {
	s, err := New(Options{Databases: 1})
	require.NoError(t, err)
	defer s.Close()
	var first, second, x Txn
	wakes := 0
	w := s.NewLockWaiter(func() { wakes++ })
	attempt := func(id uint64, at slot.Slot) bool { return x.TryBegin(s, 0, at) || w.Retry(&x, id, 0) }
	require.False(t, w.KeepAll())

	first.Begin(s, 0, 1)
	second.Begin(s, 0, 2)
	require.False(t, attempt(5, 1) || attempt(6, 2))
	for range 3 {
		w.EndRound()
		require.True(t, w.KeepAll())
	}
	w.EndRound()
	require.Zero(t, wakes)
	second.End()
	require.Equal(t, 1, wakes, "for the attempt without the place")

	require.True(t, w.KeepAll())
	first.End()
	require.Equal(t, 2, wakes)
	x.reset(s, 0)
	x.hold(1)
	require.True(t, w.Retry(&x, 5, 0))
	x.End()
	require.Equal(t, 3, wakes, "the place is free")
	w.EndRound()
	require.False(t, w.Futile(6, 1<<2))
}

func TestAnAttemptBlocksOnlyOnceForItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(Options{Databases: 1})
		require.NoError(t, err)
		defer s.Close()
		var holder, x Txn
		const timeout = 5 * time.Millisecond
		w := s.NewLockWaiter(func() {})
		attempt := func(id uint64) bool { return x.TryBegin(s, 0, 1) || w.Retry(&x, id, timeout) }
		holdFor := func(d time.Duration) {
			go func() {
				holder.Begin(s, 0, 1)
				time.Sleep(d)
				holder.End()
			}()
			synctest.Wait()
		}

		holdFor(timeout / 2)
		require.True(t, attempt(1))
		x.End()
		w.EndRound()

		holdFor(time.Second)
		began := time.Now()
		for range 3 {
			require.False(t, attempt(2) || attempt(3))
			w.EndRound()
		}
		require.Less(t, time.Since(began), 2*timeout)
		time.Sleep(time.Second)
	})
}
