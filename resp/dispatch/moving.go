package dispatch

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// Handing keys to another node takes a while, and no stripe is held meanwhile. What keeps it
// atomic: from the moment the keys' values are read until they are deleted here (or the attempt
// has failed), calls that could write to them are set aside. They walk anew afterwards, and are
// then redirected to where the key is. So do the calls of parked clients when they are woken, whose
// time limit begins anew. Reads go on: the key is here.
//
// Expiry and eviction are not held up. A key that goes that way while its copy is on its way is
// as good as expired there, or was to be evicted.

// moving are the keys under way. Guarded by Dispatcher.mu.
type moving struct {
	keys map[movingKey]int // how many attempts hold it: 1, but for a key named twice
	held aside
}

type movingKey struct {
	db  int
	key string
}

func (m *moving) touches(db int, cmd *command.Command, argv [][]byte) bool {
	refs, _ := cmd.KeysOf(argv, nil, false)
	for _, r := range refs {
		if m.keys[movingKey{db, string(argv[r.Index])}] > 0 {
			return true
		}
	}
	return false
}

// HoldKeys has writes to keys of a database wait until LetKeysGo. REQUIRES: their stripes are held.
func (d *Dispatcher) HoldKeys(db int, keys [][]byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	m := &d.mu.moving
	if m.keys == nil {
		m.keys = map[movingKey]int{}
	}
	for _, k := range keys {
		m.keys[movingKey{db, string(k)}]++
	}
	d.setGate(GateMoving, true)
}

// LetKeysGo ends HoldKeys, and the calls that waited walk anew. Any goroutine.
func (d *Dispatcher) LetKeysGo(db int, keys [][]byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	m := &d.mu.moving
	for _, k := range keys {
		id := movingKey{db, string(k)}
		if m.keys[id]--; m.keys[id] <= 0 {
			delete(m.keys, id)
		}
	}
	if len(m.keys) == 0 {
		d.setGate(GateMoving, false)
	}
	m.held.walkAnew()
}

// awaitMove sets a call aside that could write to a key under way; a Debugger's, which has no connection, comes again by
// itself. REQUIRES: stripes held: a key
// is held under its stripe, so nothing slips through between the look and the call.
func (w *worker) awaitMove(c *client, cmd *command.Command, argv [][]byte, flags command.Flags) bool {
	if !c.policy.checked || flags&(command.Write|command.MayReplicate) == 0 {
		return false
	}
	d := w.d
	d.mu.Lock()
	defer d.mu.Unlock()
	m := &d.mu.moving
	wait := flags&command.WholeDB != 0 && len(m.keys) > 0
	if flags&command.RunsScript != 0 { // it may touch what it did not name, as far as its stripes reach
		for k := range m.keys {
			wait = wait || w.txn.Holds(slot.OfString(k.key))
		}
	}
	for call := range d.callsOf(c, cmd, argv) {
		other, crosses := call.in.Destination(call.cmd, call.argv)
		wait = wait || m.touches(call.in.DB, call.cmd, call.argv) || crosses && m.touches(other, call.cmd, call.argv)
	}
	if wait && c.policy.mayWait {
		w.setAside(c, argv)
		m.held.add(c)
	}
	return wait
}

// movesWithin reports whether a key of a slot's stripe is under way. REQUIRES: the stripe is held.
func (d *Dispatcher) movesWithin(at slot.Slot) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for k := range d.mu.moving.keys {
		if d.store.Stripe(slot.OfString(k.key)) == d.store.Stripe(at) {
			return true
		}
	}
	return false
}

// mustAwaitMove is awaitMove for a parked client's call, which is not set aside here but walks anew on its own loop.
// REQUIRES: the stripes of its slots held.
func (d *Dispatcher) mustAwaitMove(t *ticket) bool {
	if t.cmd.Flags&(command.Write|command.MayReplicate) == 0 {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.moving.touches(t.db, t.cmd, t.argv)
}
