// Package keyset is a hash table of pointers to entries that contain their own keys. A slot takes 8 bytes, where a built-in
// map would repeat the key, and the table shrinks with its length.
package keyset

import (
	"hash/maphash"
	"iter"
)

// Entry is a pointer to a value with an immutable key. The key is a name and its database, which is 0 if there is none.
type Entry interface {
	comparable
	Key() (db int, name string)
}

const minSlots = 4

var seed = maphash.MakeSeed()

// Set holds at most one entry per key. The zero value is empty. It is not safe for concurrent changes.
type Set[E Entry] struct {
	slots []E // linear probing; the length is a power of two, and at most 3/4 are used
	n     int
}

// Len returns the number of entries.
func (s *Set[E]) Len() int { return s.n }

// Get returns the entry with the key, or nil.
func (s *Set[E]) Get(db int, name string) (e E) {
	if s.n == 0 {
		return e
	}
	return find(s, maphash.String(seed, name), db, name)
}

// GetBytes is Get without a copy of the name.
func (s *Set[E]) GetBytes(db int, name []byte) (e E) {
	if s.n == 0 {
		return e
	}
	return find(s, maphash.Bytes(seed, name), db, name)
}

func find[E Entry, N string | []byte](s *Set[E], hash uint64, db int, name N) (none E) {
	for i := s.start(hash, db); s.slots[i] != none; i = s.next(i) {
		if otherDB, other := s.slots[i].Key(); otherDB == db && other == string(name) {
			return s.slots[i]
		}
	}
	return none
}

func (s *Set[E]) start(hash uint64, db int) int {
	const spread = 0x9e3779b97f4a7c15 // keeps one name in many databases from forming a run
	return int((hash + uint64(db)*spread) & uint64(len(s.slots)-1))
}

func (s *Set[E]) next(i int) int { return (i + 1) & (len(s.slots) - 1) }

func (s *Set[E]) home(e E) int {
	db, name := e.Key()
	return s.start(maphash.String(seed, name), db)
}

// probe returns the first slot that holds want, from the home of e on.
func (s *Set[E]) probe(e, want E) int {
	var none E
	i := s.home(e)
	for ; s.slots[i] != want; i = s.next(i) {
		if s.slots[i] == none {
			panic("keyset: the entry is not in the set")
		}
	}
	return i
}

// Add inserts e. REQUIRES: no entry has its key.
func (s *Set[E]) Add(e E) {
	var none E
	s.n++
	if 4*s.n > 3*len(s.slots) {
		s.resize(max(minSlots, 2*len(s.slots)))
	}
	s.slots[s.probe(e, none)] = e
}

// Delete removes e. REQUIRES: e is in the set.
func (s *Set[E]) Delete(e E) {
	var none E
	hole, mask := s.probe(e, e), len(s.slots)-1
	for i := s.next(hole); s.slots[i] != none; i = s.next(i) {
		if (i-s.home(s.slots[i]))&mask >= (i-hole)&mask { // a lookup of this entry passes the hole
			s.slots[hole], hole = s.slots[i], i
		}
	}
	s.slots[hole] = none
	s.n--
	if len(s.slots) > minSlots && 4*s.n < len(s.slots) {
		s.resize(len(s.slots) / 2)
	}
}

func (s *Set[E]) resize(slots int) {
	var none E
	old := s.slots
	s.slots = make([]E, slots)
	for _, e := range old {
		if e != none {
			s.slots[s.probe(e, none)] = e
		}
	}
}

// All yields the entries in no particular order. The set must not change meanwhile.
func (s *Set[E]) All() iter.Seq[E] {
	return func(yield func(E) bool) {
		var none E
		for _, e := range s.slots {
			if e != none && !yield(e) {
				return
			}
		}
	}
}
