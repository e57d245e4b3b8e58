package replay

import "slices"

// maxChangesBytes bounds the memory of one Changes.
const maxChangesBytes = 64 << 20

// Changes are the keys on which commands were replayed since they were last copied or compared. The zero value is empty.
type Changes struct {
	// Incomplete means that such keys may be missing, so only a scan of all keys covers them.
	Incomplete bool

	keys  map[Key]bool // true for a large key
	bytes int
}

// Add records a change to key.
func (c *Changes) Add(key Key) {
	if _, ok := c.keys[key]; ok {
		return
	}
	if c.bytes >= maxChangesBytes {
		c.Incomplete = true
		return
	}
	if c.keys == nil {
		c.keys = map[Key]bool{}
	}
	c.keys[key] = false
	c.bytes += len(key.Name) + entryBytes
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
