package journal

import "sync/atomic"

// groupSpins is how often a follower polls before it parks. That takes about as long as one small write, and costs less than
// waking a thread.
const groupSpins = 1 << 14

// WriteGroup lets several goroutines copy the journal to one destination. A leader writes for all of them. Unlike the waiters of
// a mutex, which pass through one by one and behind later writers, all followers continue as soon as their bytes are written.
type WriteGroup struct {
	led    atomic.Bool
	parked atomic.Pointer[chan struct{}] // closed by Done; nil if no follower has parked
}

// Lead returns false once written has reached end. It returns true if the caller must write instead, and then call Done.
func (g *WriteGroup) Lead(written *atomic.Int64, end int64) bool {
	for spins := 0; written.Load() < end; spins++ {
		if !g.led.Load() && g.led.CompareAndSwap(false, true) {
			if written.Load() < end {
				return true
			}
			g.Done()
		} else if spins >= groupSpins {
			g.parked.CompareAndSwap(nil, new(make(chan struct{})))
			if done := g.parked.Load(); done != nil && g.led.Load() && written.Load() < end {
				<-*done
			}
		}
	}
	return false
}

// Done ends the leader's turn.
func (g *WriteGroup) Done() {
	g.led.Store(false)
	if done := g.parked.Swap(nil); done != nil {
		close(*done)
	}
}
