package array

import (
	"math"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/internal/work"
	"github.com/sextantdb/sextant/store/value"
)

// maxRangeIndexes bounds ARGETRANGE, whose reply does not depend on the size of the array.
const (
	maxRangeIndexes            = 1_000_000
	errRange        resp.Error = "ERR range exceeds maximum of 1000000 items"
)

func (c *call) count() {
	if c.open() {
		c.Out.Int(int64(c.array.Count()))
	}
}

func (c *call) length() {
	if c.open() {
		c.replyIndex(c.array.End())
	}
}

func (c *call) next() {
	switch {
	case !c.open():
	case c.array.Cursor > value.ArrayMaxIndex:
		c.Out.Null()
	default:
		c.replyIndex(c.array.Cursor)
	}
}

func (c *call) replyElement(index uint64) {
	if element, found := c.array.Get(index); found {
		c.Out.Bulk(element)
	} else {
		c.Out.Null()
	}
}

func (c *call) get() {
	if c.open() && c.checkIndexes(1) {
		c.replyElement(c.checkedIndex(2))
	}
}

func (c *call) mget() {
	if !c.open() || !c.checkIndexes(1) {
		return
	}
	c.Out.Array(len(c.Argv) - 2)
	for arg := 2; arg < len(c.Argv); arg++ {
		c.replyElement(c.checkedIndex(arg))
	}
}

func distance(a, b uint64) uint64 { return max(a, b) - min(a, b) }

// replyRange writes an element or a null for each index of a range, without a header.
func (c *call) replyRange(from, to uint64) {
	var written uint64
	padTo := func(n uint64) {
		for ; written < n; written++ {
			c.Out.Null()
		}
	}
	c.array.Scan(from, to, func(index uint64, element []byte) bool {
		padTo(distance(from, index))
		c.Out.Bulk(element)
		written++
		return true
	})
	padTo(distance(from, to) + 1)
}

func (c *call) getRange() {
	if from, to, ok := c.bounds(); ok && c.open() && c.require(distance(from, to) < maxRangeIndexes, errRange) {
		c.Out.Array(int(distance(from, to) + 1))
		c.replyRange(from, to)
	}
}

func (c *call) lastItems() {
	wanted, ok := value.ParseInt(c.Argv[2])
	if !c.require(ok, "ERR invalid COUNT") {
		return
	}
	if wanted <= 0 {
		c.Out.Array(0)
		return
	}
	newestFirst := len(c.Argv) == 4
	if !c.requireArity(len(c.Argv) <= 4) || !c.require(!newestFirst || value.EqualFold(c.Argv[3], "rev"), resp.ErrSyntax) || !c.open() {
		return
	}
	n, end, cursor := uint64(min(wanted, int64(c.array.Count()))), c.array.End(), c.array.Cursor
	if cursor == 0 {
		cursor = end
	}
	// The indexes before the cursor are the newest. Any others wrap around to the end of the array.
	recent := min(n, cursor)
	replyBefore := func(end, n uint64) {
		if n > 0 && newestFirst {
			c.replyRange(end-1, end-n)
		} else if n > 0 {
			c.replyRange(end-n, end-1)
		}
	}
	c.Out.Array(int(n))
	if newestFirst {
		replyBefore(cursor, recent)
		replyBefore(end, n-recent)
	} else {
		replyBefore(end, n-recent)
		replyBefore(cursor, recent)
	}
}

func (c *call) scan() {
	from, to, ok := c.bounds()
	if !ok || !c.requireArity(len(c.Argv) == 4 || len(c.Argv) == 6) {
		return
	}
	limit := int64(math.MaxInt64)
	if len(c.Argv) == 6 {
		ok = c.require(value.EqualFold(c.Argv[4], "limit"), resp.ErrSyntax)
		if ok {
			limit, ok = c.limit(5)
		}
	}
	if ok && c.open() {
		c.replyMatches(from, to, limit, true, new(work.Budget), func([]byte) bool { return true })
	}
}

// replyMatches writes the indexes, or the indexes and values, of up to limit matching elements. It fails the command if
// matches exhausts the budget.
func (c *call) replyMatches(from, to uint64, limit int64, withValues bool, budget *work.Budget, matches func([]byte) bool) {
	start := c.Out.Len()
	mark, n := c.Out.Defer(), 0
	c.array.Scan(from, to, func(index uint64, element []byte) bool {
		if !matches(element) {
			return !budget.Exhausted()
		}
		n++
		if withValues {
			c.Out.Array(2)
			c.replyIndex(index)
			c.Out.Bulk(element)
		} else {
			c.replyIndex(index)
		}
		return int64(n) < limit
	})
	c.Out.EndArray(mark, n)
	if budget.Exhausted() {
		c.Out.Truncate(start)
		c.Fail(work.ErrLimit)
	}
}

// info has Redis's field names. A slice is a chunk, and the super-directory lists the pages of the directory.
func (c *call) info() {
	full := len(c.Argv) > 2
	if !c.require(!full || len(c.Argv) == 3 && value.EqualFold(c.Argv[2], "full"), resp.ErrSyntax) ||
		!c.open() || !c.require(c.found, resp.ErrNoSuchKey) {
		return
	}
	a, layout := c.array, c.array.Layout()
	field := func(name string, n uint64) {
		c.Out.BulkString(name)
		c.replyIndex(n)
	}
	if full {
		c.Out.Map(12)
	} else {
		c.Out.Map(7)
	}
	field("count", uint64(a.Count()))
	field("len", a.End())
	field("next-insert-index", a.Cursor%math.MaxUint64) // 0 once the indexes are used up
	field("slices", uint64(layout.Chunks))
	field("directory-size", uint64(layout.DirectorySlots))
	field("super-dir-entries", uint64(layout.Pages))
	field("slice-size", value.ArrayChunkEntries)
	if !full {
		return
	}
	var denseChunks, denseElements int
	a.EachChunk(func(count int, dense bool) {
		if dense {
			denseChunks, denseElements = denseChunks+1, denseElements+count
		}
	})
	average := func(name string, total, n int) {
		c.Out.BulkString(name)
		c.Out.Double(float64(total) / float64(max(n, 1)))
	}
	field("dense-slices", uint64(denseChunks))
	field("sparse-slices", uint64(layout.Chunks-denseChunks))
	average("avg-dense-size", denseElements, denseChunks)
	average("avg-dense-fill", denseElements, denseChunks*value.ArrayChunkEntries)
	average("avg-sparse-size", a.Count()-denseElements, layout.Chunks-denseChunks)
}
