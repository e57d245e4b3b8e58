package replay

import (
	"hash/maphash"
	"slices"
)

const (
	// maxChangesBytes bounds the memory of the keys that one Changes records by name.
	maxChangesBytes = 64 << 20
	filterBytes     = 16 << 20
)

var filterSeed = maphash.MakeSeed()

// KeyFilter is a Bloom filter with one hash function. With ten million keys, it has 7% false positives.
type KeyFilter struct {
	all  bool // it holds every key
	bits [filterBytes]byte
}

func (f *KeyFilter) locate(key Key) (cell *byte, mask byte) {
	h := maphash.Comparable(filterSeed, key)
	return &f.bits[h/8%filterBytes], 1 << (h % 8)
}

// Lacks reports whether key is certainly not in the filter.
func (f *KeyFilter) Lacks(key Key) bool {
	cell, mask := f.locate(key)
	return !f.all && *cell&mask == 0
}

// HoldsAll reports whether the filter stands for every key.
func (f *KeyFilter) HoldsAll() bool { return f.all }

// Merge adds the keys of other, which may be nil.
func (f *KeyFilter) Merge(other *KeyFilter) {
	if other != nil {
		f.all = f.all || other.all
		for i := range f.bits {
			f.bits[i] |= other.bits[i]
		}
	}
}

// Changes are the keys on which commands were replayed since they were last copied or compared. The zero value is empty.
type Changes struct {
	// Overflow holds the keys beyond maxChangesBytes, which only a scan can list. It is nil if there are none.
	Overflow *KeyFilter

	keys  map[Key]bool // true for a large key
	bytes int
}

// Add records a change to key.
func (c *Changes) Add(key Key) {
	if _, ok := c.keys[key]; ok {
		return
	}
	if c.bytes >= maxChangesBytes {
		if c.Overflow == nil {
			c.Overflow = new(KeyFilter)
		}
		cell, mask := c.Overflow.locate(key)
		*cell |= mask
		return
	}
	if c.keys == nil {
		c.keys = map[Key]bool{}
	}
	c.keys[key] = false
	c.bytes += len(key.Name) + entryBytes
}

// AddUnknown records a change that may have affected any key.
func (c *Changes) AddUnknown() {
	if c.Overflow == nil {
		c.Overflow = new(KeyFilter)
	}
	c.Overflow.all = true
}

// Remove records that key was copied, compared or deleted.
func (c *Changes) Remove(key Key) {
	if _, ok := c.keys[key]; ok {
		delete(c.keys, key)
		c.bytes -= len(key.Name) + entryBytes
	}
}

// MarkLarge records that a key is expensive to compare.
func (c *Changes) MarkLarge(key Key) {
	if _, ok := c.keys[key]; ok {
		c.keys[key] = true
	}
}

// Len returns the number of recorded keys.
func (c *Changes) Len() int { return len(c.keys) }

// List returns up to limit keys, ordered by database.
func (c *Changes) List(limit int, withLarge bool) (keys []Key) {
	for key, large := range c.keys {
		if len(keys) == limit {
			break
		}
		if withLarge || !large {
			keys = append(keys, key)
		}
	}
	slices.SortFunc(keys, func(a, b Key) int { return a.DB - b.DB })
	return keys
}
