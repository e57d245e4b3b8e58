package host

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestNotifierWakesAllWaitersOnceTheyAreReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Notifier
		var ready atomic.Bool
		var returned atomic.Int32
		for range 2 {
			go func() {
				s.Await(nil, ready.Load)
				returned.Add(1)
			}()
		}
		synctest.Wait()
		s.Notify()
		synctest.Wait()
		require.Zero(t, returned.Load())
		ready.Store(true)
		s.Notify()
		synctest.Wait()
		require.EqualValues(t, 2, returned.Load())
	})
}

// The condition becomes true, and is announced, right after the waiter has found it false.
func TestNotifierMissesNoChange(t *testing.T) {
	for at := 1; at <= 2; at++ {
		synctest.Test(t, func(t *testing.T) {
			var s Notifier
			checks := 0
			s.Await(nil, func() bool { // a missed change deadlocks the bubble, which fails the test
				checks++
				if checks == at {
					s.Notify()
				}
				return checks > at
			})
			require.Equal(t, at+1, checks)
		})
	}
}
