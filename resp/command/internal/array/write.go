package array

import (
	"math"

	"github.com/sextantdb/sextant/store/value"
)

// fits reports whether n consecutive indexes exist from first on.
func fits(first uint64, n int) bool { return uint64(n) <= math.MaxUint64-first }

// setAll writes values at consecutive indexes and returns how many were unset.
func setAll(a *value.SparseArray, first uint64, values [][]byte) (added int) {
	before := a.Count()
	for i, v := range values {
		a.Set(first+uint64(i), v)
	}
	return a.Count() - before
}

func (c *call) set() {
	first, ok := c.index(2)
	if values := c.Argv[3:]; ok && c.require(fits(first, len(values)), "ERR array index overflow") && c.open() {
		c.Out.Int(int64(setAll(c.edit(), first, values)))
		c.commit()
	}
}

func (c *call) mset() {
	if !c.requireArity(len(c.Argv)%2 == 0) || !c.checkIndexes(2) || !c.open() {
		return
	}
	a := c.edit()
	before := a.Count()
	for arg := 2; arg < len(c.Argv); arg += 2 {
		a.Set(c.checkedIndex(arg), c.Argv[arg+1])
	}
	c.Out.Int(int64(a.Count() - before))
	c.commit()
}

func (c *call) insert() {
	values := c.Argv[2:]
	if !c.open() || !c.require(fits(c.array.Cursor, len(values)), "ERR insert index overflow") {
		return
	}
	a := c.edit()
	setAll(a, a.Cursor, values)
	a.Cursor += uint64(len(values))
	c.replyIndex(a.Cursor - 1)
	c.commit()
}

func (c *call) ring() {
	size, ok := value.ParseInt(c.Argv[2])
	if !c.require(ok, "ERR invalid size") || !c.require(size > 0, "ERR size must be positive") || !c.open() {
		return
	}
	c.replyIndex(c.edit().Push(uint64(size), c.Argv[3:]...))
	c.commit()
}

func (c *call) seek() {
	cursor, ok := parseUint(c.Argv[2])
	if !c.require(ok, errIndex) || !c.open() {
		return
	}
	if !c.found {
		c.Out.Int(0)
		return
	}
	c.edit().Cursor = cursor
	c.Out.Int(1)
	c.commit()
}

func (c *call) del() { c.deleteRanges(1) }

func (c *call) delRange() {
	if c.requireArity(len(c.Argv)%2 == 0) {
		c.deleteRanges(2)
	}
}

// deleteRanges deletes ranges of one or two arguments each. It does not touch the key unless it finds an element.
func (c *call) deleteRanges(argsPerRange int) {
	if !c.checkIndexes(1) || !c.open() {
		return
	}
	deleted := 0
	for arg := 2; arg < len(c.Argv); arg += argsPerRange {
		from, to := c.checkedIndex(arg), c.checkedIndex(arg+argsPerRange-1)
		low, high := min(from, to), max(from, to)
		if deleted == 0 {
			if !c.occupied(low, high) {
				continue
			}
			c.edit()
		}
		deleted += c.array.Delete(low, high)
	}
	c.Out.Int(int64(deleted))
	if deleted > 0 {
		c.commit()
	}
}

func (c *call) occupied(low, high uint64) (found bool) {
	c.array.Scan(low, high, func(uint64, []byte) bool {
		found = true
		return false
	})
	return found
}
