package store

import "github.com/sextantdb/sextant/store/slot"

// Observer maintains state that derives from the keyspace, such as an index. It learns of every change, whether a command, expiry,
// eviction, a load or a migration makes it. Access times and the bookkeeping of stream consumer groups are not changes.
//
// The store calls it with the affected stripes held, so calls for different stripes are concurrent. It must not block or use the
// store. Its arguments are valid only during the call.
//
// Database numbers from Store.Databases on belong to the shadow, which a full sync fills and then swaps in.
type Observer interface {
	// KeyChanged gives the state of a key after a transaction's writes to it. It may be repeated.
	KeyChanged(db int, e Entry)
	// KeyRemoved may name a key that the same transaction created.
	KeyRemoved(db int, key []byte)
	Flushed(db int)
	Swapped(a, b int)
	// SlotsHidden gives the argument of Store.Hide, before it takes effect. No stripe need be held.
	SlotsHidden(slots slot.Set)
}

// Observe makes o the store's only observer, for later changes. A nil o removes the observer. It locks all stripes.
func (s *Store) Observe(o Observer) {
	var t Txn
	t.BeginAll(s, 0)
	defer t.End()
	t.Observe(o)
}

// Observe is Store.Observe within a transaction. REQUIRES: BeginAll.
func (t *Txn) Observe(o Observer) {
	s := t.s
	if s.observer.Swap(nil) != nil {
		s.NoteTouched(-1)
	}
	if o != nil {
		s.observer.Store(&o)
		s.NoteTouched(1)
		t.touch = true
	}
}

// CountChange counts a change of state that is saved with the keys, so that it is journaled and reaches a save point.
func (t *Txn) CountChange() { t.dirty++ }

// ReportKeys brings the observer up to date within a transaction or a script. A command calls it before it reads derived state.
func (t *Txn) ReportKeys() { t.reportKeys() }

// maxRepeatedReports bounds how often one call of reportKeys passes the same key.
const maxRepeatedReports = 4

// reportKeys passes the keys that have changed since its last call to the observer, and returns the observer or nil. A note is
// taken before the caller edits the value, so keys are reported only at End and before a change to many keys.
func (t *Txn) reportKeys() Observer {
	current := t.s.observer.Load()
	if current == nil {
		return nil
	}
	o := *current
	type dbKey struct {
		db  int
		key string
	}
	var seen map[dbKey]bool // an observer may copy the value, and a script may write one key a million times
	if len(t.touched)-t.reported > maxRepeatedReports {
		seen = map[dbKey]bool{}
	}
	for _, n := range t.touched[t.reported:] {
		if n.n < 0 {
			continue
		}
		var p place
		key := t.touchedKeys[n.from : n.from+n.n]
		if seen != nil {
			if seen[dbKey{n.db, string(key)}] {
				continue
			}
			seen[dbKey{n.db, string(key)}] = true
		}
		t.s.findKey(&p, int(t.s.spaces[n.db].Load()), key)
		if p.b == nil {
			o.KeyRemoved(n.db, key)
		} else {
			o.KeyChanged(n.db, Entry{p.b, t, p.st})
		}
	}
	t.reported = len(t.touched)
	return o
}
