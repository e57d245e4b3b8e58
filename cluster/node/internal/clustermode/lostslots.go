package clustermode

import (
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/shard/slots"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/slot"
)

// maxInvalidationRest bounds the pause between two passes over the tracking table.
const maxInvalidationRest = 500 * time.Millisecond

// lostSlots invalidates what clients have cached from slots whose writes this node no longer sees. The deletion of the keys is not
// enough: it can come much later or never, and it misses the cached absence of a key.
type lostSlots struct {
	spawn  func(func())
	groups func() *slot.Groups
	disp   *dispatch.Dispatcher // immutable after Mode.Attach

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
	if l.disp.Tracking().Active() {
		lost := slots.LessCovered(old, now)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.addLocked(lost)
	}
}

func (l *lostSlots) addLocked(slots slot.Set) {
	slots.Subtract(&l.frozen)
	if slots.Empty() || !l.disp.Tracking().Active() {
		return
	}
	l.pending.Union(&slots)
	if !l.running {
		l.running = true
		l.spawn(l.run)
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
		l.disp.Fence(time.Now().UnixMilli()) // the reads that were admitted before the change are in the table now
		began := time.Now()
		l.disp.Tracking().Abandon(func(key string) bool { return slots.Has(l.groups().OfString(key)) })
		time.Sleep(min(3*time.Since(began), maxInvalidationRest)) // slots that move one by one must not keep a core busy
	}
}
