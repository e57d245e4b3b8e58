package vectorset

import (
	"bytes"
	"math"
	"math/rand/v2"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

func vcard(c *command.Ctx) {
	if s, ok := open(c); ok && s.found {
		c.Out.Int(int64(s.Len()))
	} else if ok {
		c.Out.Int(0)
	}
}

func vdim(c *command.Ctx) {
	if s, ok := open(c); ok && s.found {
		c.Out.Int(int64(s.Dim))
	} else if ok {
		c.Fail("ERR key does not exist")
	}
}

func vismember(c *command.Ctx) {
	if _, _, ok := openElement(c, replyFalse); ok {
		c.Out.Bool(true)
	}
}

func vgetattr(c *command.Ctx) {
	if s, id, ok := openElement(c, (*resp.Writer).Null); ok {
		replyAttributes(c.Out, s.Attributes(id))
	}
}

func replyAttributes(out *resp.Writer, attributes []byte) {
	if len(attributes) == 0 {
		out.Null()
	} else {
		out.Bulk(attributes)
	}
}

func vemb(c *command.Ctx) {
	for _, option := range c.Argv[3:] {
		if !command.Is(option, "RAW") {
			c.Fail("ERR invalid option")
			return
		}
	}
	s, id, ok := openElement(c, (*resp.Writer).Null)
	if !ok {
		return
	}
	if len(c.Argv) == 3 {
		c.Out.Array(s.Dim)
		for _, x := range s.Vector(id) {
			c.Out.Double(float64(x))
		}
		return
	}
	stored := s.Stored(id)
	floats := []float32{stored.Norm}
	if s.Quantization == value.VectorInt8 {
		floats = append(floats, stored.Peak)
	}
	c.Out.Array(2 + len(floats))
	c.Out.Simple(s.Quantization.String())
	c.Out.Bulk(stored.Components)
	for _, f := range floats {
		c.Out.Double(float64(f))
	}
}

func vinfo(c *command.Ctx) {
	s, ok := open(c)
	if !ok {
		return
	}
	if !s.found {
		c.Out.NullArray()
		return
	}
	fields := []struct {
		name string
		n    int
	}{
		{"hnsw-m", s.M}, {"vector-dim", s.Dim}, {"projection-input-dim", s.InputDim}, {"size", s.Len()}, {"max-level", s.TopLevel()},
		{"attributes-count", s.Attributed()},
		{"vset-uid", 0},                // sets have no identifiers
		{"hnsw-max-node-uid", s.Len()}, // elements are numbered without gaps
	}
	c.Out.Map(1 + len(fields))
	c.Out.Simple("quant-type")
	c.Out.Simple(s.Quantization.String())
	for _, f := range fields {
		c.Out.Simple(f.name)
		c.Out.Int(int64(f.n))
	}
}

func vlinks(c *command.Ctx) {
	withScores := len(c.Argv) == 4 && command.Is(c.Argv[3], "WITHSCORES")
	if len(c.Argv) > 3 && !withScores {
		wrongArity(c)
		return
	}
	s, id, ok := openElement(c, (*resp.Writer).Null)
	if !ok {
		return
	}
	c.Out.Array(s.Level(id) + 1)
	for layer := s.Level(id); layer >= 0; layer-- {
		links := s.Links(id, layer)
		if withScores {
			c.Out.Map(len(links))
		} else {
			c.Out.Array(len(links))
		}
		for _, neighbor := range links {
			c.Out.Bulk(s.Name(neighbor))
			if withScores {
				c.Out.Double(similarity(s.Distance(id, neighbor)))
			}
		}
	}
}

func vrandmember(c *command.Ctx) {
	count, hasCount := 1, len(c.Argv) == 3
	if len(c.Argv) > 3 {
		wrongArity(c)
		return
	}
	if hasCount {
		var ok bool
		count, ok = intIn(c.Argv[2], -math.MaxInt, math.MaxInt)
		if !ok {
			c.Fail("ERR COUNT value is not an integer")
			return
		}
		if count == 0 {
			c.Out.Array(0)
			return
		}
	}
	s, ok := open(c)
	replyRandom := func() { c.Out.Bulk(s.Name(rand.N(value.VectorID(s.Len())))) }
	switch {
	case !ok:
	case !s.found && hasCount:
		c.Out.Array(0)
	case !s.found:
		c.Out.Null()
	case !hasCount:
		replyRandom()
	case count < 0:
		begin := c.Out.Len()
		c.Out.Array(-count)
		c.Repeat(begin, int64(-count), replyRandom)
	default: // Floyd's algorithm
		count = min(count, s.Len())
		c.Out.Array(count)
		taken := make(map[int]bool, count)
		for last := s.Len() - count; last < s.Len(); last++ {
			id := rand.N(last + 1)
			if taken[id] {
				id = last
			}
			taken[id] = true
			c.Out.Bulk(s.Name(value.VectorID(id)))
		}
	}
}

// bound is an end of a range: its kind, which is one of - + [ (, and a name.
type bound struct {
	kind byte
	name []byte
}

func parseBound(arg []byte) (bound, bool) {
	if len(arg) == 0 {
		return bound{}, false
	}
	b := bound{arg[0], arg[1:]}
	if len(b.name) == 0 {
		return b, b.kind == '-' || b.kind == '+'
	}
	return b, b.kind == '[' || b.kind == '('
}

func parseRange(c *command.Ctx) (start, end bound, count int64, err resp.Error) {
	count, countOK := -1, true
	if len(c.Argv) == 5 {
		count, countOK = value.ParseInt(c.Argv[4])
	}
	start, startOK := parseBound(c.Argv[2])
	end, endOK := parseBound(c.Argv[3])
	switch {
	case len(c.Argv) > 5:
		err = resp.ErrWrongArgs(c.Cmd.Name)
	case !countOK:
		err = "ERR invalid COUNT value"
	case !startOK:
		err = "ERR invalid start range format"
	case !endOK:
		err = "ERR invalid end range format"
	case start.kind == '+' || end.kind == '-':
		err = "ERR '-' can only be used as first argument, '+' only as second"
	}
	return start, end, count, err
}

func vrange(c *command.Ctx) {
	start, end, count, err := parseRange(c)
	if err != "" {
		c.Fail(err)
		return
	}
	s, ok := open(c)
	if !ok {
		return
	}
	if !s.found {
		c.Out.Array(0)
		return
	}
	header, n := c.Out.Defer(), 0
	for id := range s.From(start.name) {
		name := s.Name(id)
		if order := bytes.Compare(name, end.name); int64(n) == count || end.kind == '[' && order > 0 || end.kind == '(' && order >= 0 {
			break
		}
		if start.kind != '(' || !bytes.Equal(name, start.name) {
			c.Out.Bulk(name)
			n++
		}
	}
	c.Out.EndArray(header, n)
}
