package node

import (
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// coverage is how many of the writes to a slot a node sees.
type coverage uint8

const (
	seesNone     coverage = iota
	seesImported          // those to keys that have arrived
	seesExisting          // those to keys that have not left; new keys are created on the target
	seesAll
)

func coverageOf(v *topology.View) (all [slot.Count]coverage) {
	for s := range slot.Slot(slot.Count) {
		if v.MyShardOwns(s) {
			all[s] = seesAll
		}
	}
	for _, marks := range [][]topology.Open{v.OpenSlots, v.PrimaryOpen} {
		for _, o := range marks {
			if owned := v.MyShardOwns(o.Slot); owned && !o.Importing {
				all[o.Slot] = seesExisting
			} else if !owned && o.Importing {
				all[o.Slot] = seesImported
			}
		}
	}
	return all
}

// lessCovered returns the slots of which a node sees fewer writes under now than under old.
func lessCovered(old, now *topology.View) (slots slot.Set) {
	before, after := coverageOf(old), coverageOf(now)
	for s := range slot.Slot(slot.Count) {
		if after[s] < before[s] {
			slots.Add(s)
		}
	}
	return slots
}

// maxInvalidationRest bounds the pause between two passes over the tracking table.
const maxInvalidationRest = 500 * time.Millisecond

// lostSlots invalidates what clients have cached from slots whose writes this node no longer sees. The deletion of the keys is not
// enough: it can come much later or never, and it misses the cached absence of a key.
type lostSlots struct {
	n *Node

	mu      sync.Mutex // guards the fields below; no other lock is taken under it
	frozen  slot.Set   // already invalidated, and unreadable since
	pending slot.Set
	running bool
}

// froze follows the slots that an atomic migration has frozen. Their new owner cannot accept a write before that.
func (l *lostSlots) froze(frozen slot.Set) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addLocked(frozen)
	l.frozen = frozen
}

// rerouted runs once requests are routed by now.
func (l *lostSlots) rerouted(old, now *topology.View) {
	if l.n.disp.Tracking().Active() {
		slots := lessCovered(old, now)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.addLocked(slots)
	}
}

func (l *lostSlots) addLocked(slots slot.Set) {
	if slots.Subtract(&l.frozen); slots.Empty() || !l.n.disp.Tracking().Active() {
		return
	}
	if l.pending.Union(&slots); !l.running {
		l.running = true
		l.n.goes(l.run)
	}
}

func (l *lostSlots) run() {
	for {
		l.mu.Lock()
		slots := l.pending
		l.pending, l.running = slot.Set{}, !slots.Empty()
		l.mu.Unlock()
		if slots.Empty() {
			return
		}
		l.n.disp.Fence(nowMs()) // the reads that were admitted before the change are in the table now
		began := time.Now()
		l.n.disp.Tracking().Abandon(func(key string) bool { return slots.Has(slot.OfString(key)) })
		time.Sleep(min(3*time.Since(began), maxInvalidationRest)) // slots that move one by one must not keep a core busy
	}
}
