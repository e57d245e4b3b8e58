package replay

import (
	"maps"
	"math"
	"slices"
)

// entryBytes estimates what a tracked key costs besides its name.
const entryBytes = 128

// Exceptions are the keys on which the stream must not be replayed: stale keys, whose value on the target is unknown, and keys that
// were copied at an offset that the stream has yet to reach. The zero value is empty.
type Exceptions struct {
	stale  map[Key]struct{}
	ahead  map[Key]int64
	copies []copied // by ascending offset
	bytes  int      // of copies
}

type copied struct {
	key    Key
	offset int64
}

// Skips reports whether the command that ends at offset must not run on key.
func (x *Exceptions) Skips(key Key, offset int64) bool {
	_, stale := x.stale[key]
	return stale || offset <= x.ahead[key]
}

// MarkStale records that key has to be copied.
func (x *Exceptions) MarkStale(key Key) {
	if x.stale == nil {
		x.stale, x.ahead = map[Key]struct{}{}, map[Key]int64{}
	}
	x.stale[key] = struct{}{}
}

// Stale returns the keys that have to be copied, ordered by database.
func (x *Exceptions) Stale() []Key {
	return slices.SortedFunc(maps.Keys(x.stale), func(a, b Key) int { return a.DB - b.DB })
}

// Forget drops the exceptions of a database that was emptied.
func (x *Exceptions) Forget(db int) {
	maps.DeleteFunc(x.stale, func(k Key, _ struct{}) bool { return k.DB == db })
	maps.DeleteFunc(x.ahead, func(k Key, _ int64) bool { return k.DB == db })
}

// StaleCount returns their number.
func (x *Exceptions) StaleCount() int { return len(x.stale) }

// Copied records that a stale key now has the source's value at offset.
func (x *Exceptions) Copied(key Key, offset int64) {
	delete(x.stale, key)
	x.ahead[key], x.copies = offset, append(x.copies, copied{key, offset})
	x.bytes += len(key.Name) + entryBytes
}

// Advance forgets the copies that the stream has reached, and returns the memory that the others take.
func (x *Exceptions) Advance(offset int64) (bytes int) {
	for ; len(x.copies) > 0 && x.copies[0].offset <= offset; x.copies = x.copies[1:] {
		c := x.copies[0]
		if x.ahead[c.key] == c.offset {
			delete(x.ahead, c.key)
		}
		x.bytes -= len(c.key.Name) + entryBytes
	}
	return x.bytes
}

// Rewind marks the keys that were copied after offset as stale.
func (x *Exceptions) Rewind(offset int64) {
	x.Advance(offset)
	for key := range x.ahead {
		x.MarkStale(key)
	}
	x.Advance(math.MaxInt64)
}
