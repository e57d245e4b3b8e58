package bitmap

import (
	"math"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

// offsetsCall is a parsed BITRANGEINTARRAY.
type offsetsCall struct {
	part
	limit int64
	zeros bool
}

// parseOffsets answers any error.
func parseOffsets(c *command.Ctx) (r offsetsCall, ok bool) {
	r.ended, r.limit = true, math.MaxInt64
	r.start, ok = c.Int(2)
	if ok {
		r.end, ok = c.Int(3)
	}
	for i := 4; ok && i < len(c.Argv); i++ {
		switch word := c.Argv[i]; {
		case command.Is(word, "BIT") || command.Is(word, "BYTE"):
			r.inBits = command.Is(word, "BIT")
		case command.Is(word, "ZEROS"):
			r.zeros = true
		case command.Is(word, "LIMIT") && i+1 < len(c.Argv):
			i++
			r.limit, ok = c.Int(i)
			if ok && r.limit < 0 {
				c.Fail("ERR LIMIT can't be negative")
				return r, false
			}
		default:
			c.Fail(resp.ErrSyntax)
			return r, false
		}
	}
	return r, ok
}

func bitRangeIntArray(c *command.Ctx) {
	r, ok := parseOffsets(c)
	if !ok {
		return
	}
	var digits [20]byte
	b, _, ok := text(c, c.Argv[1], digits[:])
	if !ok {
		return
	}
	from, to := r.bits(len(b))
	reversed := r.start < 0 && r.end < 0 && r.start > r.end // both may lie before the string
	if reversed || r.limit == 0 {
		to = from
	}
	mark, n := c.Out.Defer(), 0
	for at := value.FindBit(b, !r.zeros, from, to); at >= 0 && !c.Out.Full(); at = value.FindBit(b, !r.zeros, at+1, to) {
		c.Out.Int(int64(at))
		n++
		switch {
		case int64(n) != r.limit:
		case r.inBits:
			to = at + 1
		default: // the reply completes the byte, so that the next page can begin at a byte
			to = (at | 7) + 1
		}
	}
	c.Out.EndArray(mark, n)
}
