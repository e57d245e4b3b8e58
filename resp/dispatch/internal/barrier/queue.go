package barrier

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/sextantdb/sextant/store/slot"
)

// wakeup is what a postponed command waits for.
type wakeup struct {
	event event
	slot  slot.Slot // zero unless event is slotUnlocked
}

// entry is a client with a postponed command.
type entry struct {
	c *Waiter
	wakeup
	lastHold uint64 // the sequence number of the newest Hold when it arrived
	arrival  uint64 // orders the waiters of different wakeups
}

// waitQueue holds the postponed commands. It is indexed by wakeup, so that an event costs time only for its own waiters.
// The zero value is empty.
type waitQueue struct {
	lists    map[wakeup][]entry // oldest first, and never empty
	arrivals uint64
}

func (q *waitQueue) push(c *Waiter, on wakeup, lastHold uint64) {
	if q.lists == nil {
		q.lists = map[wakeup][]entry{}
	}
	q.arrivals++
	q.lists[on], c.waitsFor = append(q.lists[on], entry{c, on, lastHold, q.arrivals}), on
}

func (q *waitQueue) has(on wakeup) bool { return len(q.lists[on]) > 0 }

// take removes and returns the waiters of a wakeup.
func (q *waitQueue) take(on wakeup) []entry { return q.takeBefore(on, math.MaxUint64) }

// takeBefore is take for those that arrived before the given hold.
func (q *waitQueue) takeBefore(on wakeup, hold uint64) []entry {
	list := q.lists[on]
	n := sort.Search(len(list), func(i int) bool { return list[i].lastHold >= hold })
	q.replace(on, list[n:])
	return list[:n:n]
}

// remove does nothing if c has been taken. It searches from the end, because a link cancels its wait at once.
func (q *waitQueue) remove(c *Waiter) {
	list := q.lists[c.waitsFor]
	for i, w := range slices.Backward(list) {
		if w.c == c {
			q.replace(c.waitsFor, slices.Delete(list, i, i+1))
			return
		}
	}
}

func (q *waitQueue) replace(on wakeup, list []entry) {
	if len(list) == 0 {
		delete(q.lists, on)
	} else {
		q.lists[on] = list
	}
}

func byArrival(a, b entry) int { return cmp.Compare(a.arrival, b.arrival) }

// counts is a multiset. It stores only positive counts.
type counts[K comparable] map[K]int

func (c *counts[K]) add(key K, n int) {
	if *c == nil {
		*c = counts[K]{}
	}
	(*c)[key] += n
	if (*c)[key] <= 0 {
		delete(*c, key)
	}
}
