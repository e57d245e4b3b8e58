package set

import (
	"math"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/internal/membercursor"
	"github.com/sextantdb/sextant/resp/glob"
	"github.com/sextantdb/sextant/store/value"
)

func answerHas(c *command.Ctx, s value.SetView, m []byte) {
	if s.Has(m) {
		c.Out.Int(1)
	} else {
		c.Out.Int(0)
	}
}

func sismember(c *command.Ctx) {
	reportsMissingKey := len(c.Argv) == 4 && command.Is(c.Argv[3], "XX")
	if len(c.Argv) > 3 && !reportsMissingKey {
		c.Fail(resp.ErrSyntax)
		return
	}
	switch s, ok := open(c, c.Argv[1]); {
	case !ok:
	case reportsMissingKey && !c.Txn.Exists(c.Argv[1]):
		c.Out.Int(-1)
	default:
		answerHas(c, s, c.Argv[2])
	}
}

func smismember(c *command.Ctx) {
	s, ok := open(c, c.Argv[1])
	if !ok {
		return
	}
	c.Out.Array(len(c.Argv) - 2)
	for _, m := range c.Argv[2:] {
		answerHas(c, s, m)
	}
}

func scard(c *command.Ctx) {
	if s, ok := open(c, c.Argv[1]); ok {
		c.Out.Int(int64(s.Len()))
	}
}

func smembers(c *command.Ctx) {
	if s, ok := open(c, c.Argv[1]); ok {
		answerMembers(c, &s)
	}
}

func answerMembers(c *command.Ctx, s *value.SetView) {
	n := s.Len()
	c.Out.Set(n)
	if s.Encoding() != value.Intset {
		s.Each(func(m []byte) bool { c.Out.Bulk(m); return true })
		return
	}
	for i := range n {
		c.Out.BulkInt(s.Int(i))
	}
}

func (f family) srandmember(c *command.Ctx) {
	if len(c.Argv) > 3 {
		c.Fail(resp.ErrSyntax)
		return
	}
	var digits [20]byte
	if len(c.Argv) == 2 {
		s, ok := open(c, c.Argv[1])
		switch {
		case !ok:
		case s.Len() == 0:
			c.Out.Null()
		default:
			c.Out.Bulk(s.Random(f.Rand, digits[:]))
		}
		return
	}
	count, ok := c.IntIn(2, -math.MaxInt64, math.MaxInt64)
	if !ok {
		return
	}
	s, ok := open(c, c.Argv[1])
	if !ok {
		return
	}
	size := int64(s.Len())
	switch {
	case size == 0 || count == 0:
		c.Out.Array(0)
	case count < 0 || count == 1:
		n, begin := max(count, -count), c.Out.Len()
		c.Out.Array(int(n))
		c.Repeat(begin, n, func() { c.Out.Bulk(s.Random(f.Rand, digits[:])) })
	case count >= size:
		c.Out.Array(int(size))
		s.Each(func(m []byte) bool { c.Out.Bulk(m); return true })
	default:
		c.Out.Array(int(count))
		f.sample(s, int(count), c.Out.Bulk)
	}
}

func sscan(c *command.Ctx) {
	cursor, ok := membercursor.Parse(c, 2)
	if !ok {
		return
	}
	s, ok := open(c, c.Argv[1])
	if !ok {
		return
	}
	var count int
	var pattern []byte
	if s.Len() == 0 { // words are not looked at then, as in Redis
		cursor = 0
	} else if count, pattern, ok = c.ScanWords(3); !ok {
		return
	}
	c.Out.Array(2)
	// The cursor stands before the members, and is known after them.
	from := c.Out.Len()
	m := c.Out.Defer()
	n := 0
	if s.Len() > 0 {
		cursor = s.Scan(cursor, count, func(member []byte) {
			if pattern == nil || glob.Match(pattern, member) {
				c.Out.Bulk(member)
				n++
			}
		})
	}
	c.Out.EndArray(m, n)
	c.Scratch = append(c.Scratch[:0], c.Out.From(from)...)
	c.Out.Truncate(from)
	c.Out.BulkUint(membercursor.Of(c, cursor))
	c.Out.Raw(c.Scratch)
}
