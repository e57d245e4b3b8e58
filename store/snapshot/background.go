package snapshot

import "time"

// Go runs f on a goroutine of its own and returns where its error comes. With low, the goroutine's thread has a lower priority than
// the event loops. That is for work made for one snapshot.
func Go(low bool, f func() error) <-chan error {
	done := make(chan error, 1)
	go func() {
		if low {
			yield()
		}
		done <- f()
	}()
	return done
}

// workPerWait is how long a background thread works without offering its CPU, as a multiple of its last wait for it.
const workPerWait = 2

// yielder offers a background thread's CPU between steps, because the kernel would let a waking event loop wait for a millisecond or
// more. It offers less often when others keep the CPU for long, so that the snapshot proceeds on an overloaded machine. A nil
// yielder does nothing. Owned by that thread.
type yielder struct {
	giveWay func()
	next    time.Time // of the next offer
}

func newYielder() *yielder { return &yielder{giveWay: giveWay} }

// offer gives way if that is due. REQUIRES: no stripe is held.
func (y *yielder) offer() {
	if y == nil {
		return
	}
	if began := time.Now(); !began.Before(y.next) {
		y.giveWay()
		now := time.Now()
		y.next = now.Add(max(workPerWait*now.Sub(began), stepTime))
	}
}
