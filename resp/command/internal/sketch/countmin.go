package sketch

import (
	"math"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

func countMinCommands() []command.Command {
	const perItem = "O(d) per item for depth d"
	g := group{command.CountMin, command.CatCountMin}
	return []command.Command{
		g.entry("CMS.INCRBY", -4, grow, "key (items=item increment:int)...", "[int...]", countMinIncrBy, perItem, "Increases the counts of items in a count-min sketch."),
		g.entry("CMS.INFO", 2, read|fast, "key", "{simple: int}", countMinInfo, "O(1)", "Describes a count-min sketch."),
		g.entry("CMS.INITBYDIM", 4, grow|fast, "key width:int depth:int", "OK", countMinInitByDim, "O(1)", "Creates a count-min sketch with the given dimensions."),
		g.entry("CMS.INITBYPROB", 4, grow|fast, "key error:double probability:double", "OK", countMinInitByProb, "O(1)",
			"Creates a count-min sketch with the given accuracy."),
		internal(g.entry("CMS.LOADCHUNK", 4, grow, chunkArgs, "OK", loadChunk[value.CountMinSketch], perChunk, "Restores a part of a count-min sketch.")),
		withSources(g.entry("CMS.MERGE", -4, grow, "destination:key numkeys:int source:key... [WEIGHTS weight:int...]", "OK", countMinMerge,
			"O(n) for n counters in all sources", "Replaces a count-min sketch by the weighted sum of others.")),
		g.entry("CMS.QUERY", -3, read, "key item...", "[int...]", countMinQuery, perItem, "Estimates the counts of items in a count-min sketch."),
	}
}

const (
	errCountMinMissing resp.Error = "CMS: key does not exist"
	errCountMinExists  resp.Error = "CMS: key already exists"
	errCountMinInit    resp.Error = "CMS: invalid init arguments"
)

func countMinInitByDim(c *command.Ctx) {
	if !unused(c, errCountMinExists) {
		return
	}
	width, ok := bounds{low: 1, high: math.MaxInt64, malformed: "CMS: invalid width"}.parse(c, 2)
	if !ok {
		return
	}
	if depth, ok := (bounds{low: 1, high: value.SketchMaxDepth, malformed: "CMS: invalid depth"}).parse(c, 3); ok {
		s := new(value.CountMinSketch)
		create(c, s, s.Init(width, depth, 0, c), errCountMinInit)
	}
}

func countMinInitByProb(c *command.Ctx) {
	if !unused(c, errCountMinExists) {
		return
	}
	excess, ok := fraction(c, 2, "CMS: invalid overestimation value")
	if !ok {
		return
	}
	probability, ok := fraction(c, 3, "CMS: invalid prob value")
	if !ok {
		return
	}
	// The depth is the least d with 2^-d <= probability. Redis computes it in single precision.
	_, exponent := math.Frexp(float64(float32(probability)))
	width, depth := math.Ceil(2/excess), uint64(1-exponent)
	if width >= math.MaxInt64 || float32(probability) == 0 {
		c.Fail(errCountMinInit)
		return
	}
	s := new(value.CountMinSketch)
	create(c, s, s.Init(uint64(width), depth, 0, c), errCountMinInit)
	if c.Err == "" { // a Redis replica might round differently
		c.PropagateAs([]byte("CMS.INITBYDIM"), c.Argv[1], strconv.AppendUint(nil, uint64(width), 10), strconv.AppendUint(nil, depth, 10))
	}
}

// validIncrements checks the second word of each pair of arguments after the key.
func validIncrements(c *command.Ctx, b bounds) bool {
	for i := 3; i < len(c.Argv); i += 2 {
		if _, ok := b.parse(c, i); !ok {
			return false
		}
	}
	return true
}

func countMinIncrBy(c *command.Ctx) {
	if len(c.Argv)%2 != 0 {
		wrongArity(c)
		return
	}
	t, ok := openTarget[*value.CountMinSketch](c, errCountMinMissing)
	if !ok || !validIncrements(c, bounds{0, math.MaxInt64, "CMS: Cannot parse number", "CMS: Number cannot be negative"}) ||
		!affordable(c, 2, t.sketch.Steps) {
		return
	}
	c.Out.Array(len(c.Argv)/2 - 1)
	for i := 2; i < len(c.Argv); i += 2 {
		increment, _ := value.ParseInt(c.Argv[i+1])
		if n := t.edit(c).Add(c.Argv[i], increment); n == math.MaxUint32 {
			c.Out.Error("CMS: INCRBY overflow")
		} else {
			c.Out.Int(int64(n))
		}
	}
	t.commit(c)
}

func countMinQuery(c *command.Ctx) {
	if s, ok := source[*value.CountMinSketch](c, c.Argv[1], errCountMinMissing); ok && affordable(c, 1, s.Steps) {
		c.Out.Array(len(c.Argv) - 2)
		for _, item := range c.Argv[2:] {
			c.Out.Int(int64(s.Count(item)))
		}
	}
}

func countMinMerge(c *command.Ctx) {
	t, ok := openTarget[*value.CountMinSketch](c, errCountMinMissing)
	if !ok {
		return
	}
	n, ok := bounds{1, math.MaxInt64, "CMS: invalid numkeys", "CMS: Number of keys must be positive"}.parse(c, 2)
	if !ok {
		return
	}
	words := c.Argv[3:]
	weighted := n < uint64(len(words)) && len(words) == int(2*n+1) && command.Is(words[n], "WEIGHTS")
	if !weighted && n != uint64(len(words)) {
		if option(c, 3, "WEIGHTS") >= 0 {
			c.Fail("CMS: wrong number of keys/weights")
		} else {
			c.Fail("CMS: wrong number of keys")
		}
		return
	}
	width, depth := t.sketch.Dimensions()
	sources, budget := make([]value.WeightedCountMin, n), newMergeBudget(c)
	for i := range sources {
		weight := int64(1)
		if weighted {
			weight, ok = value.ParseInt(words[len(sources)+1+i])
			if !ok {
				c.Fail("CMS: invalid weight value")
				return
			}
		}
		s, ok := source[*value.CountMinSketch](c, words[i], errCountMinMissing)
		if !ok || !budget.admit(c, words[i], s.Len()/4) {
			return
		}
		if w, d := s.Dimensions(); w != width || d != depth {
			c.Fail("CMS: width/depth is not equal")
			return
		}
		sources[i] = value.WeightedCountMin{Sketch: &s.CountMin, Weight: weight}
	}
	if t.edit(c).Merge(sources) != nil {
		c.Fail("CMS: MERGE overflow")
		return
	}
	t.commit(c)
	c.Out.OK()
}

func countMinInfo(c *command.Ctx) {
	if s, ok := source[*value.CountMinSketch](c, c.Argv[1], errCountMinMissing); ok {
		width, depth := s.Dimensions()
		c.Out.Map(3)
		field(c, "width", width)
		field(c, "depth", depth)
		field(c, "count", s.Total())
	}
}
