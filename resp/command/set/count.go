package set

import (
	"cmp"
	"math"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

// openCounted is openAll for the arguments "numkeys key... [LIMIT limit]". If approx is not nil, it also accepts APPROX.
func openCounted(c *command.Ctx, room []value.SetView, approx *bool) (sets []value.SetView, limit int64, ok bool) {
	keys, ok := value.ParseInt(c.Argv[1])
	switch {
	case !ok || keys < 1:
		c.Fail(resp.ErrNumKeysPositive)
		return nil, 0, false
	case keys > int64(len(c.Argv)-2):
		c.Fail(resp.ErrKeysGreaterThanArgs)
		return nil, 0, false
	}
	for rest := c.Argv[2+keys:]; len(rest) > 0; rest = rest[1:] {
		switch {
		case approx != nil && command.Is(rest[0], "APPROX"):
			*approx = true
		case len(rest) > 1 && command.Is(rest[0], "LIMIT"):
			rest = rest[1:]
			limit, ok = value.ParseInt(rest[0])
			if !ok || limit < 0 {
				c.Fail("ERR LIMIT can't be negative")
				return nil, 0, false
			}
		default:
			c.Fail(resp.ErrSyntax)
			return nil, 0, false
		}
	}
	sets, ok = openAll(c, c.Argv[2:2+keys], room)
	return sets, cmp.Or(limit, math.MaxInt64), ok
}

// countOutside counts the members of s that none of the others has, up to limit.
func countOutside(s value.SetView, others []value.SetView, limit int64) (n int64) {
	s.Each(func(m []byte) bool {
		if !inAny(others, m) {
			n++
		}
		return n < limit
	})
	return n
}

func (f family) sdiffcard(c *command.Ctx) {
	switch sets, limit, ok := openCounted(c, make([]value.SetView, 0, fewSets), nil); {
	case !ok:
	case len(sets) <= fewSets:
		c.Out.Int(countOutside(sets[0], sets[1:], limit))
	default: // a lookup in each set could take quadratic time
		e := f.diff(c, sets, c.Argv[2:2+len(sets)])
		c.Scratch = e.Scratch()
		c.Out.Int(min(int64(e.Len()), limit))
	}
}

func (f family) sunioncard(c *command.Ctx) {
	var approx bool
	sets, limit, ok := openCounted(c, make([]value.SetView, 0, fewSets), &approx)
	if !ok {
		return
	}
	sortBySize(sets)
	last := len(sets) - 1
	n := int64(sets[last].Len())
	switch {
	case n >= limit:
	case approx:
		n = estimateUnion(sets)
	case len(sets) <= fewSets:
		for i := 0; i < last && n < limit; i++ {
			n += countOutside(sets[i], sets[i+1:], limit-n)
		}
	default:
		extra := f.result(c)
		for _, s := range sets[:last] {
			s.Each(func(m []byte) bool {
				if !sets[last].Has(m) && extra.Add(m) {
					n++
				}
				return n < limit
			})
		}
		c.Scratch = extra.Scratch()
	}
	c.Out.Int(min(n, limit))
}

// estimateUnion returns what PFCOUNT would after PFADD of all members.
func estimateUnion(sets []value.SetView) int64 {
	var registers value.HLLRegisters
	for _, s := range sets {
		s.Each(func(m []byte) bool {
			i, count := value.HLLHash(m)
			registers[i] = max(registers[i], count)
			return true
		})
	}
	return int64(registers.Count())
}
