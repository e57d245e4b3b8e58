package list

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

const (
	batchMoveArgs    = "source:key destination:key (wherefrom=LEFT|RIGHT) (whereto=LEFT|RIGHT)"
	batchMoveOptions = " [how-many=(selector=COUNT count:int|EXACTLY exactly:int) (ordering=OBO|BULK)]"
	// elementsPerPush bounds a journaled push.
	elementsPerPush = 128
)

// batchMove is a parsed LMOVEM or BLMOVEM.
type batchMove struct {
	fromFront, toFront bool
	keepOrder          bool
	least, most        int64 // elements to move
}

func (f family) lmovem(c *command.Ctx) {
	if m, ok := parseBatchMove(c, c.Argv[5:]); ok && !f.moveBatch(c, m) {
		c.Out.NullArray()
	}
}

func (f family) blmovem(c *command.Ctx) {
	m, ok := parseBatchMove(c, c.Argv[6:])
	if !ok {
		return
	}
	switch timeoutMs, ok := c.TimeoutSeconds(5); {
	case !ok || f.moveBatch(c, m):
	case c.Nested > 0:
		c.Out.NullArray()
	default:
		c.Park(command.Park{Keys: c.Argv[1:2], Type: value.List, MinLength: m.least, TimeoutMs: timeoutMs, TimedOut: (*resp.Writer).NullArray})
	}
}

// parseBatchMove replies with any error.
func parseBatchMove(c *command.Ctx, options [][]byte) (m batchMove, ok bool) {
	m.least, m.most = 1, 1
	m.fromFront, ok = isLeft(c, 3)
	if ok {
		m.toFront, ok = isLeft(c, 4)
	}
	if !ok || len(options) == 0 {
		return m, ok
	}
	exact := command.Is(options[0], "EXACTLY")
	if len(options) != 3 || !exact && !command.Is(options[0], "COUNT") {
		c.Fail(resp.ErrSyntax)
		return m, false
	}
	m.most, ok = value.ParseInt(options[1])
	if !ok || m.most < 1 {
		c.Fail(resp.ErrCountPositive)
		return m, false
	}
	m.keepOrder = command.Is(options[2], "BULK")
	if !m.keepOrder && !command.Is(options[2], "OBO") {
		c.Fail(resp.ErrSyntax)
		return m, false
	}
	if exact {
		m.least = m.most
	}
	return m, true
}

// moveBatch reports false, without a reply, if the source is too short.
func (f family) moveBatch(c *command.Ctx, m batchMove) (done bool) {
	from, to := c.Argv[1], c.Argv[2]
	src, ok := f.open(c, from)
	if !ok || !src.found || int64(src.q.Len()) < m.least {
		return !ok
	}
	size := src.q.Len()
	elements := src.copyEnd(int(min(m.most, int64(size))), m.fromFront)
	if m.keepOrder && m.fromFront == m.toFront {
		slices.Reverse(elements)
	}
	dst, ok := f.open(c, to)
	if !ok {
		return true
	}
	dst.push(m.toFront, elements...)

	n, sameKey := len(elements), bytes.Equal(from, to)
	at := 0
	if !m.fromFront {
		at = size - n
	}
	if sameKey && m.toFront {
		at += n
	}
	src, _ = f.open(c, from) // the push has invalidated it
	emptied := n == src.q.Len()
	if !emptied {
		src.begin()
		src.q.Delete(at, n)
	}
	src.finish(popEvent(m.fromFront), emptied)
	c.Txn.Join()
	m.propagate(c, elements, sameKey && n == size)

	if m.toFront {
		slices.Reverse(elements)
	}
	c.Out.Array(n)
	for _, element := range elements {
		c.Out.Bulk(element)
	}
	return true
}

// copyEnd returns n elements in the order in which they would be popped.
func (ed *edit) copyEnd(n int, front bool) [][]byte {
	it := ed.q.From(0, false)
	if !front {
		it = ed.q.From(ed.q.Len()-1, true)
	}
	elements := make([][]byte, n)
	for i := range elements {
		it.Next()
		elements[i] = bytes.Clone(it.Element())
	}
	return elements
}

// propagate journals a pop and pushes, which every release can apply. If a whole list moves onto itself, the pop comes last, so that
// the key keeps its expiry time.
func (m batchMove) propagate(c *command.Ctx, pushed [][]byte, wholeList bool) {
	count, push := strconv.AppendInt(nil, int64(len(pushed)), 10), "RPUSH"
	if m.toFront {
		push = "LPUSH"
	}
	if !wholeList {
		c.PropagateAs(popWord(m.fromFront), c.Argv[1], count)
	}
	for part := range slices.Chunk(pushed, elementsPerPush) {
		c.PropagateAs(append([][]byte{[]byte(push), c.Argv[2]}, part...)...)
	}
	if wholeList {
		c.PropagateAs(popWord(!m.toFront), c.Argv[1], count)
	}
}
