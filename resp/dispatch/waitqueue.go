package dispatch

import (
	"slices"

	"github.com/sextantdb/sextant/store/slot"
)

// wakeup is what a postponed command waits for.
type wakeup struct {
	event event
	slot  slot.Slot // zero unless event is slotUnlocked
}

// waiter is a client with a postponed command.
type waiter struct {
	c *client
	wakeup
	lastHold uint64 // the sequence number of the newest Hold when it arrived
}

// waitQueue lists the postponed commands in arrival order. The zero value is empty.
type waitQueue struct {
	waiters []waiter
	counts  counts[wakeup] // of waiters, so that an event without any needs no search
}

func (q *waitQueue) push(w waiter) {
	q.waiters = append(q.waiters, w)
	q.counts.add(w.wakeup, 1)
}

func (q *waitQueue) has(on wakeup) bool { return q.counts[on] > 0 }

// take removes the matching waiters and returns them, oldest first.
func (q *waitQueue) take(match func(waiter) bool) (taken []waiter) {
	q.waiters = slices.DeleteFunc(q.waiters, func(w waiter) bool {
		if !match(w) {
			return false
		}
		taken = append(taken, w)
		q.counts.add(w.wakeup, -1)
		return true
	})
	if len(q.waiters) == 0 {
		trim(&q.waiters)
	}
	return taken
}

// counts is a multiset. It stores only positive counts.
type counts[K comparable] map[K]int

func (c *counts[K]) add(key K, n int) {
	if *c == nil {
		*c = counts[K]{}
	}
	if (*c)[key] += n; (*c)[key] <= 0 {
		delete(*c, key)
	}
}
