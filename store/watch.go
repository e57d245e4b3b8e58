package store

import (
	"github.com/sextantdb/sextant/store/internal/keyset"
	"github.com/sextantdb/sextant/store/slot"
)

// A key under WATCH has a record in its stripe that counts changes; a record lives as long
// as someone watches. Nothing is kept for other keys, and no lock but the stripe's is
// involved.
//
// Expiry is no change by itself (Redis removes expired keys when it happens to meet them):
// whoever watched a living key compares at EXEC whether it still lives.

// watched is guarded by the lock of the key's stripe.
type watched struct {
	key     string // immutable
	db      int32  // immutable
	refs    int32
	version uint64
}

// Key implements keyset.Entry.
func (w *watched) Key() (int, string) { return int(w.db), w.key }

type watchSet = keyset.Set[*watched]

// Watch is one key under WATCH. The zero value watches nothing.
type Watch struct {
	rec     *watched
	version uint64
	slot    slot.Slot
	alive   bool // the key existed and had not expired
}

// Watch starts watching key of the current database in w. REQUIRES: w watches nothing.
func (t *Txn) Watch(key []byte, w *Watch) {
	if w.rec != nil {
		panic("store: Watch of a Watch in use")
	}
	var p place
	t.find(&p, key)
	if invariants {
		t.requireHeld(p.slot)
	}
	rec := p.st.watches.GetBytes(t.db, key)
	if rec == nil {
		rec = &watched{key: string(key), db: int32(t.db)}
		p.st.watches.Add(rec)
	}
	rec.refs++
	*w = Watch{rec: rec, slot: p.slot, version: rec.version, alive: p.b != nil && !t.expired(p.b)}
}

// Changed reports whether the key was changed, deleted, expired, flushed or swapped since.
// REQUIRES: the stripe of w.Slot() is held.
func (t *Txn) Changed(w *Watch) bool {
	if w.rec == nil {
		return false
	}
	if t.tracker.enabled {
		t.trackRead(&place{space: int(t.s.spaces[w.rec.db].Load()), slot: w.slot, hash: t.s.hash([]byte(w.rec.key))})
	}
	if w.rec.version != w.version {
		return true
	}
	if !w.alive {
		return false
	}
	var p place
	t.s.findKey(&p, int(t.s.spaces[w.rec.db].Load()), []byte(w.rec.key))
	return p.b == nil || t.expired(p.b)
}

// Unwatch ends the watch. REQUIRES: the stripe of w.Slot() is held.
func (t *Txn) Unwatch(w *Watch) {
	if w.rec == nil {
		return
	}
	st := &t.s.stripes[w.slot&t.s.stripeMask]
	if w.rec.refs--; w.rec.refs == 0 {
		st.watches.Delete(w.rec)
	}
	*w = Watch{}
}

// Slot is the slot of the watched key: EXEC locks it together with its keys' slots.
func (w *Watch) Slot() slot.Slot { return w.slot }

// Existed reports whether the key existed when the watch began.
func (w *Watch) Existed() bool { return w.alive }

// Key is the watched key (WATCH of the same key twice is one watch).
func (w *Watch) Key() string {
	if w.rec == nil {
		return ""
	}
	return w.rec.key
}

func (st *stripe) touchWatched(db int, key []byte) {
	if rec := st.watches.GetBytes(db, key); rec != nil {
		rec.version++
	}
}

// touchWatchedOf touches the watched keys of database db in st that exist in one of the
// spaces: what FLUSHDB and SWAPDB change.
func (t *Txn) touchWatchedOf(st *stripe, db int, spaces ...int) {
	for rec := range st.watches.All() {
		if int(rec.db) != db {
			continue
		}
		for _, space := range spaces {
			var p place
			if t.s.findKey(&p, space, []byte(rec.key)); p.b != nil && !t.expired(p.b) {
				rec.version++
				break
			}
		}
	}
}
