package store

import (
	"strconv"
	"strings"
)

// DatabaseSet is an immutable set of database numbers. The zero value is empty, and equal sets compare equal.
type DatabaseSet struct {
	bits string // bit db%8 of byte db/8; the last byte is not zero
}

// With returns the set with db added. REQUIRES: 0 <= db < MaxDatabases.
func (d DatabaseSet) With(db int) DatabaseSet {
	bits := make([]byte, max(len(d.bits), db/8+1))
	copy(bits, d.bits)
	bits[db/8] |= 1 << (db % 8)
	return DatabaseSet{string(bits)}
}

// Has reports whether db is in the set.
func (d DatabaseSet) Has(db int) bool {
	return uint(db)/8 < uint(len(d.bits)) && d.bits[uint(db)/8]&(1<<(uint(db)%8)) != 0
}

// Empty reports whether the set has no database.
func (d DatabaseSet) Empty() bool { return d.bits == "" }

// All is an iterator over the databases in ascending order.
func (d DatabaseSet) All(yield func(db int) bool) {
	for db := range 8 * len(d.bits) {
		if d.Has(db) && !yield(db) {
			return
		}
	}
}

// String returns the numbers in ascending order, separated by spaces.
func (d DatabaseSet) String() string {
	var words []string
	for db := range d.All {
		words = append(words, strconv.Itoa(db))
	}
	return strings.Join(words, " ")
}

// EvictionScope decides which keys a node may delete to make room. The zero value allows none.
type EvictionScope struct {
	// Policy ranks the keys, and defines the access clocks of all databases.
	Policy Policy
	// Caches, unless it is empty, restricts eviction to these databases. The others are protected.
	Caches DatabaseSet
}

func (e EvictionScope) protects(db int) bool { return !e.Caches.Empty() && !e.Caches.Has(db) }

// Allows reports whether a key of database db may be evicted. expires says whether the key has an expiry time.
func (e EvictionScope) Allows(db int, expires bool) bool {
	return e.Policy != NoEviction && !e.exempts(db, expires)
}

// exempts reports whether the list or a volatile policy keeps a key from eviction.
func (e EvictionScope) exempts(db int, expires bool) bool {
	return e.protects(db) || !expires && e.Policy.volatile()
}

// AllKeys reports whether every key that is not blessed may be evicted, so that eviction can make any room.
func (e EvictionScope) AllKeys() bool { return e.Policy.AllKeys() && e.Caches.Empty() }

// EvictionScope returns the scope in force. Its policy and its databases are always from the same call of SetEvictionScope. It needs
// no Txn.
func (s *Store) EvictionScope() EvictionScope { return *s.scope.Load() }
