package store

import "github.com/sextantdb/sextant/store/slot"

// A database in use has a part in each stripe, with a table pointer and an expiry bound for each slot. The parts of up to
// exemptDatabases databases (4 MB) are a fixed cost of the process: they are not counted, and stay when their last key is
// deleted, so that the next key does not allocate them again. Further parts count as used memory and are freed with their last
// key, which lets eviction recover them.
const (
	exemptDatabases  = 16
	partBytesPerSlot = 16
)

// countedPartBytes is the size of st's parts beyond the exempt ones. REQUIRES: the stripe's lock.
func (s *Store) countedPartBytes(st *stripe) int64 {
	return max(st.fixedBytes-int64(exemptDatabases*partBytesPerSlot*slot.Count)>>s.stripeBits, 0)
}

// usedBy is st's current share of UsedBytes. REQUIRES: the stripe's lock.
func (s *Store) usedBy(st *stripe) int64 {
	return st.usedNow() - st.retired.bytes + s.countedPartBytes(st)
}

// dropPart removes the part of a space. REQUIRES: the stripe's lock, and the part's tables are gone or detached.
func (st *stripe) dropPart(space int) {
	p := st.parts[space].Swap(nil)
	st.fixedBytes -= 8 * int64(len(p.tables)+len(p.next))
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
		if t.SelectDB(db); !yield(db) {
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
