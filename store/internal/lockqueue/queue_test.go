package lockqueue

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// rig is a queue of three locks.
type rig struct {
	*Queue
	t *testing.T
}

func run(t *testing.T, test func(t *testing.T, r rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, rig{New([]*Lock{{}, {}, {}}), t}) })
}

func (r rig) lock(i int) { require.True(r.t, r.locks[i].TryLock(true)) }

func (r rig) unlock(i int) {
	if r.locks[i].Unlock() {
		r.Advance()
	}
}

// open reports whether a caller without priority can take a lock.
func (r rig) open(i int) bool {
	synctest.Wait()
	return r.locks[i].state.Load()&(held|reserved) == 0
}

func setOf(locks ...int) (s Set) {
	for _, i := range locks {
		s.Add(i)
	}
	return s
}

// request returns a Request that the first of its locks has stopped.
func request(locks ...int) Request { return Request{Want: setOf(locks...), Blocker: locks[0]} }

func (r rig) join(req Request) (*Waiter, *atomic.Int32) {
	wakes := new(atomic.Int32)
	w := &Waiter{Wake: func() { wakes.Add(1) }}
	r.Join(w, req)
	return w, wakes
}

func TestAWaiterIsWokenOnce(t *testing.T) {
	run(t, func(t *testing.T, r rig) {
		_, wakes := r.join(request(1))
		require.EqualValues(t, 1, wakes.Load(), "the lock was released before the waiter joined")

		r.lock(0)
		_, wakes = r.join(request(0))
		require.Zero(t, wakes.Load())
		for range 2 {
			r.unlock(0)
			require.EqualValues(t, 1, wakes.Load())
			require.True(t, r.open(0), "later callers overtake it at first")
			r.lock(0)
		}
	})
}

func TestLongWaitsAreServedInOrder(t *testing.T) {
	run(t, func(t *testing.T, r rig) {
		r.lock(0)
		first, firstWakes := r.join(request(0, 1))
		second, secondWakes := r.join(request(0))
		time.Sleep(overtakeWindow)
		r.unlock(0)
		require.True(t, r.open(0), "neither has been overtaken")
		r.lock(0)
		r.Join(second, request(0))
		r.Join(first, request(0, 1))
		require.True(t, r.open(1), "nothing is reserved while the holder runs")
		r.unlock(0)
		require.Equal(t, []bool{false, false, true}, []bool{r.open(0), r.open(1), r.open(2)})
		require.Equal(t, []bool{true, false}, []bool{first.HasPriority(), second.HasPriority()})
		require.Equal(t, []int32{2, 1}, []int32{firstWakes.Load(), secondWakes.Load()})
		r.Leave(first)
		require.True(t, second.HasPriority() && secondWakes.Load() == 2 && r.open(1))
	})
}

func TestAReservationExpiresAndThenDoubles(t *testing.T) {
	run(t, func(t *testing.T, r rig) {
		req := request(0)
		req.Urgent = true
		w := &Waiter{Wake: func() {}}
		for length := firstReservation; length < 10*firstReservation; length *= 2 {
			r.Join(w, req)
			time.Sleep(length - 1)
			require.False(t, r.open(0))
			time.Sleep(time.Nanosecond)
			require.True(t, r.open(0))
		}
		req.ID++
		r.Join(w, req)
		require.False(t, r.open(0))
		time.Sleep(firstReservation)
		require.True(t, r.open(0), "another request starts over")
	})
}

func TestASecondReservationOutlastsOverlappingHolders(t *testing.T) {
	run(t, func(t *testing.T, r rig) {
		r.lock(0)
		r.lock(1)
		w, _ := r.join(Request{Want: setOf(0, 1), Blocker: 0, Urgent: true})
		time.Sleep(time.Second)
		r.unlock(0)
		r.Join(w, Request{Want: setOf(0, 1), Blocker: 1})
		time.Sleep(firstReservation)
		require.True(t, r.open(0))
		r.lock(0)
		r.unlock(1)
		r.Join(w, request(0, 1))
		time.Sleep(time.Second)
		require.False(t, r.open(1))
	})
}

func TestAHolderIgnoresTheReservationThatWaitsForIt(t *testing.T) {
	run(t, func(t *testing.T, r rig) {
		r.lock(0)
		r.lock(1)
		r.join(Request{Want: setOf(0, 1), Blocker: 1, Urgent: true})
		_, wakes := r.join(Request{Want: setOf(1), Blocker: 1, Holding: true})
		r.unlock(1)
		require.False(t, r.open(1))
		require.EqualValues(t, 1, wakes.Load())
	})
}

func TestOtherLocksWakeWithoutEndingTheWait(t *testing.T) {
	run(t, func(t *testing.T, r rig) {
		r.lock(0)
		r.lock(1)
		w, wakes := r.join(Request{Want: setOf(0), Others: setOf(1), Urgent: true})
		r.unlock(1)
		require.True(t, wakes.Load() == 1 && r.open(1) && !w.HasPriority())
		r.unlock(0)
		require.True(t, wakes.Load() == 2 && w.HasPriority())
	})
}

func TestAReservationOutlastsASlowRetry(t *testing.T) {
	run(t, func(t *testing.T, r rig) {
		w, _ := r.join(request(0))
		time.Sleep(time.Second) // a script waits for the token
		r.lock(0)
		r.Join(w, request(0))
		r.unlock(0)
		time.Sleep(time.Second)
		require.False(t, r.open(0))
	})
}
