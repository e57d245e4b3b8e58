package store

import (
	"time"

	"github.com/sextantdb/sextant/store/internal/lockqueue"
)

const (
	// lockSpins is how often a Txn tries a stripe before it waits. Most stripes are free again sooner than a thread wakes up.
	lockSpins = 1 << 14
	// giveUpInterval is how often Extend asks whether it should give up.
	giveUpInterval = time.Millisecond
	// noStripe is the result of an attempt that no stripe has stopped.
	noStripe = -1
)

// stripeLocker takes and releases every stripe of a Txn. A borrowing Txn therefore cannot wait for its lender, whichever way it begins
// or extends.
type stripeLocker struct {
	borrowed bool // see Txn.Borrow
}

// try takes st if that needs no wait. It needs priority to take a stripe that is reserved for a waiter.
func (l stripeLocker) try(st *stripe, priority bool) bool {
	if l.borrowed {
		st.mu.lend()
		return true
	}
	return st.mu.TryLock(priority)
}

func (l stripeLocker) release(s *Store, st *stripe) {
	if !l.borrowed && st.mu.Unlock() {
		s.lockQueue.Advance()
	}
}

// tryAll takes all of stripes, or none and returns the one that stopped it. It repeats up to spins failed attempts.
func (l stripeLocker) tryAll(s *Store, stripes *lockqueue.Set, spins int, priority bool) (blocker int) {
	for i := range stripes.All() {
		for ; !l.try(&s.stripes[i], priority); spins-- {
			if spins == 0 {
				l.releaseBelow(s, stripes, i)
				return i
			}
		}
	}
	return noStripe
}

func (l stripeLocker) releaseBelow(s *Store, stripes *lockqueue.Set, end int) {
	for i := range stripes.All() {
		if i < end {
			l.release(s, &s.stripes[i])
		}
	}
}

// await blocks until it has the stripes of r, which an attempt has just failed to take. It returns false once giveUp does, unless that
// is nil.
func (l stripeLocker) await(s *Store, r lockqueue.Request, giveUp func() bool) bool {
	woken := make(chan struct{}, 1)
	waiter := &lockqueue.Waiter{Wake: func() {
		select {
		case woken <- struct{}{}:
		default:
		}
	}}
	defer s.lockQueue.Leave(waiter)
	for r.Blocker != noStripe {
		var check <-chan time.Time
		if giveUp != nil {
			if giveUp() {
				return false
			}
			check = time.After(giveUpInterval)
		}
		s.requireMayWait(&s.stripes[r.Blocker])
		s.lockQueue.Join(waiter, r)
		select {
		case <-woken:
			r.Blocker = l.tryAll(s, &r.Want, lockSpins, r.Holding || waiter.HasPriority())
		case <-check:
		}
	}
	return true
}
