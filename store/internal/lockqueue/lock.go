// Package lockqueue has the locks of the stripes, and the queue of those who wait for them. Unlike a mutex, it lets an event loop wait
// without blocking, and it is fair to a waiter that needs several locks at once. It does not know what the locks guard.
//
// A waiter holds none of the locks that it waits for. Later callers may overtake it for a millisecond, which keeps a lock in use while
// the waiter wakes up. If they have, the next release of the lock that stopped it reserves all its locks for it. A reservation expires,
// so it cannot cause a deadlock, and a busy waiter or another long holder costs little. Each expired one at least doubles the next, so no
// waiter starves.
package lockqueue

import (
	"iter"
	"math/bits"
	"sync/atomic"
)

// MaxLocks bounds the locks of a Queue.
const MaxLocks = 256

// Lock is a lock that never blocks. The zero value is free, and any goroutine may use it.
type Lock struct{ state atomic.Uint32 }

// The bits of Lock.state. watched and reserved change under Queue.mu.
const (
	held     uint32 = 1 << iota
	watched         // a waiter must learn of its release
	reserved        // see TryLock
)

// TryLock takes the lock if it is free. It needs priority to take a reserved one.
func (l *Lock) TryLock(priority bool) bool {
	state := l.state.Load()
	return state&held == 0 && (state&reserved == 0 || priority) && l.state.CompareAndSwap(state, state|held)
}

// Unlock releases the lock. If it returns true, the caller must call Queue.Advance.
func (l *Lock) Unlock() bool { return l.state.Add(^uint32(0))&watched != 0 }

// Held reports whether the lock is taken. The result may be out of date at once.
func (l *Lock) Held() bool { return l.state.Load()&held != 0 }

// Set is a set of locks, by their index in the Queue.
type Set [MaxLocks / 64]uint64

// Add adds lock i.
func (s *Set) Add(i int) { s[i>>6] |= 1 << (i & 63) }

// Has reports whether the set has lock i.
func (s *Set) Has(i int) bool { return s[i>>6]&(1<<(i&63)) != 0 }

// All yields the locks in ascending order.
func (s *Set) All() iter.Seq[int] {
	return func(yield func(int) bool) {
		for i, word := range s {
			for ; word != 0; word &= word - 1 {
				if !yield(i<<6 + bits.TrailingZeros64(word)) {
					return
				}
			}
		}
	}
}

// AddAll adds the locks of other.
func (s *Set) AddAll(other *Set) {
	for i := range s {
		s[i] |= other[i]
	}
}

func (s *Set) overlaps(other *Set) bool {
	for i := range s {
		if s[i]&other[i] != 0 {
			return true
		}
	}
	return false
}
