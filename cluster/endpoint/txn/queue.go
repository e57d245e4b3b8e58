package txn

import (
	"slices"
	"sort"

	"github.com/sextantdb/sextant/store/slot"
)

// A ticket is admitted when fewer than this many are ahead of it for each slot. A second writer waits on the shard, so that the slot
// is not idle for a round trip.
const writerDepth, readerDepth = 2, 64

// Queue is an entry node's admission control. Units wait here in order of arrival, where waiting has no cost and no time limit, so
// the shards' queues stay short under overload. Safety does not depend on it. It is not safe for concurrent use.
type Queue struct {
	bySlot   *[slot.Count][]*Ticket // sorted by Arrival, so tickets cannot wait for each other in a cycle
	arrivals uint64
	admitted lockTable
	waiting  int
}

// Ticket is a unit's place in a Queue.
type Ticket struct {
	// Lock has the distinct slots of the unit.
	Lock Lock
	// First lists the unit's slots on the first shard that it will lock. The ticket queues only for these slots, so it
	// delays only units that it would also delay on that shard.
	First []slot.Slot
	// Arrival is a result of Queue.Arrive, or 0 to join the end of the queue.
	Arrival uint64
	// Admit is called once. uncontended says that no admitted unit conflicts with this one.
	Admit func(uncontended bool)

	behind   int // slots of First for which it is too far back
	admitted bool
}

func (t *Ticket) depth() int {
	if t.Lock.Exclusive {
		return writerDepth
	}
	return readerDepth
}

// Waiting returns the number of tickets that have not been admitted.
func (q *Queue) Waiting() int { return q.waiting }

// Ahead returns the number of places before t in all its queues, or 0 if t has been admitted.
func (q *Queue) Ahead(t *Ticket) (places int) {
	if t.admitted {
		return 0
	}
	for _, s := range t.First {
		places += slices.Index(q.bySlot[s], t)
	}
	return places
}

// Arrive reserves a place for a ticket that enters later.
func (q *Queue) Arrive() uint64 {
	q.arrivals++
	return q.arrivals
}

// Enter adds t, and may admit it at once.
func (q *Queue) Enter(t *Ticket) {
	if q.bySlot == nil {
		q.bySlot = new([slot.Count][]*Ticket)
	}
	q.waiting++
	q.link(t)
}

// Leave removes t, whether or not it was admitted.
func (q *Queue) Leave(t *Ticket) {
	if t.admitted {
		q.admitted.remove(&t.Lock)
	} else {
		q.waiting--
	}
	q.unlink(t)
}

// Blocked records that an attempt of t could not lock s. Every ticket in t's queues that needs s, including t, then
// queues only for s, so that it does not delay the units that need its other slots.
func (q *Queue) Blocked(t *Ticket, s slot.Slot) {
	for _, shared := range t.First {
		for _, other := range slices.Clone(q.bySlot[shared]) {
			if !slices.Contains(other.Lock.Slots, s) {
				continue
			}
			if i := slices.Index(q.bySlot[s], other); i < 0 {
				q.unlink(other)
				other.First, other.Arrival = []slot.Slot{s}, 0
				q.link(other)
			} else if len(other.First) > 1 { // it keeps its place
				other.First = slices.DeleteFunc(slices.Clone(other.First), func(at slot.Slot) bool { return at == s })
				q.unlink(other)
				other.First, other.behind = []slot.Slot{s}, min(i/other.depth(), 1)
				q.check(other)
			}
		}
	}
}

func (q *Queue) link(t *Ticket) {
	t.behind = 0
	if t.Arrival == 0 {
		t.Arrival = q.Arrive()
	}
	for _, s := range t.First {
		line := q.bySlot[s]
		i := sort.Search(len(line), func(i int) bool { return line[i].Arrival > t.Arrival })
		for _, depth := range [...]int{writerDepth, readerDepth} {
			if i < depth && depth <= len(line) && line[depth-1].depth() == depth {
				line[depth-1].behind++
			}
		}
		q.bySlot[s] = slices.Insert(line, i, t)
		if i >= t.depth() {
			t.behind++
		}
	}
	q.check(t)
}

func (q *Queue) unlink(t *Ticket) {
	for _, s := range t.First {
		line := q.bySlot[s]
		if len(line) == 1 {
			q.bySlot[s] = nil
			continue
		}
		i := slices.Index(line, t)
		line = slices.Delete(line, i, i+1)
		q.bySlot[s] = line
		for _, depth := range [...]int{writerDepth, readerDepth} {
			if i < depth && depth <= len(line) && line[depth-1].depth() == depth {
				line[depth-1].behind--
				q.check(line[depth-1])
			}
		}
	}
}

func (q *Queue) check(t *Ticket) {
	if t.behind > 0 || t.admitted {
		return
	}
	uncontended := !q.admitted.conflicts(&t.Lock)
	q.admitted.add(&t.Lock)
	q.waiting--
	t.admitted = true
	t.Admit(uncontended)
}
