package store

import "github.com/sextantdb/sextant/store/slot"

// A database in use has a part in each stripe where it has keys, with a table for up to every slot. As much as the parts of
// exemptDatabases full databases take (4 MB with slots) is a fixed cost of the process: those parts are not counted, and
// stay when their last key is deleted, so that the next key does not allocate them again. Further parts count as used memory and
// are freed with their last key, which lets eviction recover them.
const exemptDatabases = 16

// countedPartBytes is the size of st's parts beyond the exempt ones. REQUIRES: the stripe's lock.
func (s *Store) countedPartBytes(st *stripe) int64 { return max(st.fixedBytes-s.exemptBytes, 0) }

// usedBy is st's current share of UsedBytes. REQUIRES: the stripe's lock.
func (s *Store) usedBy(st *stripe) int64 {
	return st.usedNow() - st.retired.bytes + s.countedPartBytes(st)
}

// TotalKeys is the sum of DBSize over all databases.
func (s *Store) TotalKeys() (n int64) {
	for db := range s.databases {
		n += s.DBSize(db)
	}
	return n
}

// EachDB is an iterator that selects each database in turn. It restores the selection when the loop ends.
func (t *Txn) EachDB(yield func(db int) bool) {
	defer t.SelectDB(t.db)
	for db := range t.s.databases {
		t.SelectDB(db)
		if !yield(db) {
			return
		}
	}
}

// TotalInSlot is the sum of CountInSlot over all databases.
func (t *Txn) TotalInSlot(sl slot.Slot) (n int) {
	for range t.EachDB {
		n += t.CountInSlot(sl)
	}
	return n
}
