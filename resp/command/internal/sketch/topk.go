package sketch

import (
	"math"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/internal/work"
	"github.com/sextantdb/sextant/store/value"
)

func topKCommands() []command.Command {
	const perItem, expelled = "O(k + d) per item for depth d", "[bulk | nil...]"
	g := group{command.TopK, command.CatTopK}
	return []command.Command{
		g.entry("TOPK.ADD", -3, grow, "key item...", expelled, topKAdd, perItem, "Counts items, and returns those that they expel from a top-k list."),
		g.entry("TOPK.COUNT", -3, read, "key item...", "[int...]", topKCount, perItem, "Estimates the counts of items in a top-k list."),
		g.entry("TOPK.INCRBY", -4, grow, "key (items=item increment:int)...", expelled, topKIncrBy, "O(k + d*n) per item for depth d and increment n",
			"Increases the counts of items, and returns those that they expel from a top-k list."),
		g.entry("TOPK.INFO", 2, read|fast, "key", "{simple: int | double}", topKInfo, "O(1)", "Describes a top-k list."),
		g.entry("TOPK.LIST", -2, read, "key [WITHCOUNT]", "[bulk | int...]", topKList, "O(k log k)", "Returns the items of a top-k list, most frequent first."),
		internal(g.entry("TOPK.LOADCHUNK", 4, grow, chunkArgs, "OK", loadChunk[value.TopKSketch], perChunk, "Restores a part of a top-k list.")),
		g.entry("TOPK.QUERY", -3, read, "key item...", "[bool...]", topKQuery, "O(k) per item", "Tests whether items are in a top-k list."),
		g.entry("TOPK.RESERVE", -3, grow|fast, "key topk:int [params=width:int depth:int decay:double]", "OK", topKReserve, "O(k)", "Creates a top-k list."),
	}
}

const (
	errTopKMissing resp.Error = "TopK: key does not exist"
	errTopKDecay   resp.Error = "TopK: invalid decay value. must be '<= 1' & '> 0'"
	errTopKSteps   resp.Error = "TopK: increment times depth must not exceed 6,400,000"
)

func topKReserve(c *command.Ctx) {
	if len(c.Argv) != 3 && len(c.Argv) != 6 {
		wrongArity(c)
		return
	}
	if !unused(c, "TopK: key already exists") {
		return
	}
	k, ok := bounds{low: 1, high: value.TopKMaxK, malformed: "TopK: invalid k"}.parse(c, 2)
	if !ok {
		return
	}
	width, depth, decay := uint64(8), uint64(7), 0.9
	if len(c.Argv) == 6 {
		width, ok = (bounds{low: 1, high: math.MaxUint32, malformed: "TopK: invalid width"}).parse(c, 3)
		if !ok {
			return
		}
		depth, ok = (bounds{low: 1, high: value.SketchMaxDepth, malformed: "TopK: invalid depth"}).parse(c, 4)
		if !ok {
			return
		}
		decay, ok = value.ParseScore(c.Argv[5])
		if !ok {
			c.Fail(errTopKDecay)
			return
		}
	}
	t := new(value.TopKSketch)
	create(c, t, t.Init(k, width, depth, decay, c), errTopKDecay)
}

// topKCountItems adds the items after the key, and replies with those that they expel. If stride is 2, each has an increment.
func topKCountItems(c *command.Ctx, t *target[*value.TopKSketch], stride int) {
	if !affordable(c, stride, t.sketch.Steps) {
		return
	}
	mark, budget, end := c.Out.Defer(), budgetOf(c), 2
	for ; end < len(c.Argv) && !budget.Exhausted(); end += stride {
		increment := int64(1)
		if stride == 2 {
			increment, _ = value.ParseInt(c.Argv[end+1])
		}
		expelled, ok, steps := t.edit(c).Add(c.Scratch[:0], c.Argv[end], uint32(increment))
		c.Scratch = expelled
		if ok {
			c.Out.Bulk(expelled)
		} else {
			c.Out.Null()
		}
		budget.Spend(steps)
	}
	replies := (end - 2) / stride
	t.commit(c)
	if end < len(c.Argv) {
		c.PropagateAs(c.Argv[:end]...)
		c.Out.Error(work.ErrLimit)
		replies++
	}
	c.Out.EndArray(mark, replies)
}

func topKAdd(c *command.Ctx) {
	if t, ok := openTarget[*value.TopKSketch](c, errTopKMissing); ok {
		topKCountItems(c, &t, 1)
	}
}

// maxTopKSteps bounds an increment times the depth, because each unit of the increment can draw a random number in each row.
const maxTopKSteps = 6_400_000

// withinTopKSteps fails the command if an increment is too large for the depth. It accepts any increment that another server has applied.
func withinTopKSteps(c *command.Ctx, t *value.TopKSketch) bool {
	_, depth := t.Dimensions()
	return c.Propagated() || validIncrements(c, bounds{high: maxTopKSteps / int64(depth), malformed: errTopKSteps})
}

func topKIncrBy(c *command.Ctx) {
	if len(c.Argv)%2 != 0 {
		wrongArity(c)
		return
	}
	increments := bounds{high: 100_000, malformed: "TopK: increment must be an integer greater or equal to 0 and smaller or equal to 100,000"}
	if t, ok := openTarget[*value.TopKSketch](c, errTopKMissing); ok && validIncrements(c, increments) && withinTopKSteps(c, t.sketch) {
		topKCountItems(c, &t, 2)
	}
}

func topKQuery(c *command.Ctx) {
	t, ok := source[*value.TopKSketch](c, c.Argv[1], errTopKMissing)
	if ok && affordable(c, 1, func([]byte) int64 { return t.SearchSteps() }) {
		c.Out.Array(len(c.Argv) - 2)
		for _, item := range c.Argv[2:] {
			c.Out.Bool(t.Has(item))
		}
	}
}

func topKCount(c *command.Ctx) {
	t, ok := source[*value.TopKSketch](c, c.Argv[1], errTopKMissing)
	if ok && affordable(c, 1, func(item []byte) int64 { return t.Steps(item) + t.SearchSteps() }) {
		c.Out.Array(len(c.Argv) - 2)
		for _, item := range c.Argv[2:] {
			c.Out.Int(int64(t.Count(item)))
		}
	}
}

func topKList(c *command.Ctx) {
	withCount := len(c.Argv) == 3
	switch {
	case len(c.Argv) > 3:
		wrongArity(c)
		return
	case withCount && !command.Is(c.Argv[2], "WITHCOUNT"):
		c.Fail("WITHCOUNT keyword expected")
		return
	}
	if t, ok := source[*value.TopKSketch](c, c.Argv[1], errTopKMissing); ok {
		list := t.List()
		c.Out.Array(len(list) * (len(c.Argv) - 1))
		for _, e := range list {
			c.Out.Bulk(e.Item())
			if withCount {
				c.Out.Int(int64(e.Count))
			}
		}
	}
}

func topKInfo(c *command.Ctx) {
	if t, ok := source[*value.TopKSketch](c, c.Argv[1], errTopKMissing); ok {
		width, depth := t.Dimensions()
		c.Out.Map(4)
		field(c, "k", uint64(len(t.Heap())))
		field(c, "width", width)
		field(c, "depth", depth)
		c.Out.Simple("decay")
		c.Out.Double(t.Decay())
	}
}
