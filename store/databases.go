package store

import "github.com/sextantdb/sextant/store/slot"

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
