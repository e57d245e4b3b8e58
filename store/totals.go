package store

import "sync/atomic"

// totals are sums over all stripes as of the last completed transactions.
type totals struct {
	_    [64]byte     // keeps writes off the cache lines of read-mostly fields
	used atomic.Int64 // of stripe.used
	keys atomic.Int64 // of stripe.counted

	retired atomic.Int64 // of stripe.retired.counted
	unfreed atomic.Int64 // of stripe.unfreed

	flushing atomic.Bool // the transaction that holds all stripes has flushed a database, which the sums do not show yet
	_        [64]byte
}

// updateTotals adds the transaction's changes in one step, so that readers never see a part of them.
func (t *Txn) updateTotals() {
	var used, keys int64
	space := t.s.spaces[0].Load()
	if t.only != nil {
		used, keys = t.s.recount(t.only, space)
	} else {
		t.eachStripe(func(st *stripe) {
			u, k := t.s.recount(st, space)
			used, keys = used+u, keys+k
		})
	}
	if used != 0 {
		t.s.totals.used.Add(used)
	}
	if keys != 0 {
		t.s.totals.keys.Add(keys)
	}
	if t.holdsAny() && t.s.snap != nil {
		t.updateRetained(used != 0 || t.dirty != 0)
	}
}

// updateRetained publishes what the transaction has changed in the memory of the running snapshot.
func (t *Txn) updateRetained(changed bool) {
	var retired int64
	t.eachStripe(func(st *stripe) {
		retired += st.recountRetired()
		changed, st.imaged = changed || st.imaged, false
	})
	if retired != 0 {
		t.s.totals.retired.Add(retired)
	}
	if m := t.s.snap.meter; m != nil && (changed || retired != 0) {
		m.MemoryChanged()
	}
}

// recount returns the change in bytes, and in keys of space, since its last call. It also updates the hidden counts.
// REQUIRES: the stripe's lock.
func (s *Store) recount(st *stripe, space int32) (used, keys int64) {
	if st.hidden != s.hiddenSlots.Load() {
		s.recountHidden(st)
	}
	used = s.usedBy(st) - st.used.Load()
	if used != 0 {
		st.used.Add(used)
		st.markDefragDue()
	}
	if unfreed := int64(len(st.garbage) + len(st.dying)); unfreed != st.unfreed {
		s.totals.unfreed.Add(unfreed - st.unfreed)
		st.unfreed = unfreed
	}
	if p := st.parts[space].Load(); p != nil {
		keys = p.keys()
	}
	keys -= st.counted
	if keys != 0 {
		st.counted += keys
	}
	return used, keys
}

// CountedKeys returns the number of keys in database db after the last completed transaction, without a lock. It is available only
// for database 0, and only while no slot is hidden.
func (s *Store) CountedKeys(db int) (n int64, ok bool) {
	return s.totals.keys.Load(), db == 0 && s.hiddenSlots.Load() == nil
}
