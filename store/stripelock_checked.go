//go:build invariants || race

package store

import (
	"sync/atomic"

	"github.com/petermattis/goid"

	"github.com/sextantdb/sextant/store/internal/lockqueue"
)

// stripeLock is a lock that records the goroutines that use it.
type stripeLock struct {
	lockqueue.Lock
	// The IDs of the goroutine that holds it, and of the last one that has borrowed the stripe since. Both are 0 while it is free.
	holder, borrower atomic.Int64
}

func (l *stripeLock) TryLock(priority bool) bool {
	if !l.Lock.TryLock(priority) {
		return false
	}
	l.holder.Store(goid.Get())
	return true
}

func (l *stripeLock) Unlock() bool {
	l.holder.Store(0)
	l.borrower.Store(0)
	return l.Lock.Unlock()
}

// lend records the calling goroutine as the borrower.
func (l *stripeLock) lend() {
	if l.holder.Load() == 0 {
		panic("store: a Txn borrows a stripe that no other Txn holds")
	}
	l.borrower.Store(goid.Get())
}

// requireMayWait panics if the calling goroutine would wait for st forever, because it or its lender holds st in another Txn.
func (s *Store) requireMayWait(st *stripe) {
	self, holder := goid.Get(), st.mu.holder.Load()
	if holder == self {
		panic("store: a goroutine waits for a stripe that it holds")
	}
	for i := range s.stripes {
		if l := &s.stripes[i].mu; holder != 0 && l.holder.Load() == holder && l.borrower.Load() == self {
			panic("store: a goroutine waits for a stripe that its lender holds")
		}
	}
}
