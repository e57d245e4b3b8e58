package sketch

import (
	"errors"
	"math"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/internal/work"
	"github.com/sextantdb/sextant/store/value"
)

func cuckooCommands(s *settings) []command.Command {
	const (
		perLookup  = "O(n) per item for n layers"
		perInsert  = "O(n + i) per item for n layers and i iterations"
		insertArgs = "key [CAPACITY capacity:int] [NOCREATE] ITEMS item..."
	)
	g := group{command.Cuckoo, command.CatCuckoo}
	return []command.Command{
		g.entry("CF.ADD", 3, grow, "key item", "bool", cuckooInsertion{settings: s}.run, perInsert, "Adds an item to a cuckoo filter, which is created if needed."),
		g.entry("CF.ADDNX", 3, grow, "key item", "bool", cuckooInsertion{settings: s, unique: true}.run, perInsert, "Adds an item to a cuckoo filter unless it may be present."),
		g.entry("CF.COMPACT", 2, shrink, "key", "OK", cuckooCompact, "O(n) for n buckets", "Moves the items of a cuckoo filter to its older layers."),
		g.entry("CF.COUNT", 3, read|fast, "key item", "int", cuckooCount, perLookup, "Estimates how often an item is in a cuckoo filter."),
		g.entry("CF.DEL", 3, shrink|fast, "key item", "bool", cuckooDelete, "O(n) for n layers, plus an occasional compaction",
			"Deletes one occurrence of an item from a cuckoo filter."),
		g.entry("CF.EXISTS", 3, read|fast, "key item", "bool", cuckooExists, perLookup, "Tests whether an item may be in a cuckoo filter."),
		g.entry("CF.INFO", 2, read|fast, "key", "{simple: int}", cuckooInfo, "O(1)", "Describes a cuckoo filter."),
		g.entry("CF.INSERT", -4, grow, insertArgs, "[bool | int...]", cuckooInsertion{settings: s, array: true}.run, perInsert,
			"Adds items to a cuckoo filter, which is created with the given capacity if needed."),
		g.entry("CF.INSERTNX", -4, grow, insertArgs, "[int...]", cuckooInsertion{settings: s, unique: true, array: true}.run, perInsert,
			"Adds items to a cuckoo filter unless they may be present."),
		g.entry("CF.LOADCHUNK", 4, grow, chunkArgs, "OK", cuckooLoadChunk, perChunk, "Restores a part of a cuckoo filter from CF.SCANDUMP."),
		g.entry("CF.MEXISTS", -3, read|fast, "key item...", "[bool...]", cuckooMExists, perLookup, "Tests whether items may be in a cuckoo filter."),
		g.entry("CF.RESERVE", -3, grow|fast, "key capacity:int [BUCKETSIZE bucketsize:int] [MAXITERATIONS maxiterations:int] [EXPANSION expansion:int]",
			"OK", s.cuckooReserve, "O(1)", "Creates a cuckoo filter."),
		g.entry("CF.SCANDUMP", 3, read|fast, "key iterator:int", "[int, bulk | nil]", cuckooScanDump, perChunk, "Returns the next part of a cuckoo filter."),
	}
}

const (
	// cuckooMaxLayersInCommand stops a command that is adding items. Each insertion searches all layers, so repeated items would
	// otherwise take quadratic time. A higher Defaults.CuckooMaxLayers replaces it. Neither limit applies to a command that
	// another server has accepted.
	cuckooMaxLayersInCommand = 1024

	errCuckooCreate   resp.Error = "ERR Could not create filter"
	errCuckooPosition resp.Error = "Invalid position"
)

func (s *settings) cuckooReserve(c *command.Ctx) {
	if len(c.Argv)%2 == 0 {
		wrongArity(c)
		return
	}
	capacity, ok := value.ParseInt(c.Argv[2])
	if !ok {
		c.Fail("Bad capacity")
		return
	}
	parse := func(word string, n uint64, low, high int64) uint64 {
		if i := option(c, 3, word); ok && i >= 0 {
			b := bounds{low, high, resp.Error("Couldn't parse " + word), resp.Errorf("%s: value must be in the range [%d, %d]", word, low, high)}
			ok = i+1 < len(c.Argv)
			if !ok {
				c.Fail(b.malformed)
			} else {
				n, ok = b.parse(c, i+1)
			}
		}
		return n
	}
	defaults := s.of(c).cuckoo()
	iterations := parse("MAXITERATIONS", defaults.iterations, 1, math.MaxUint16)
	bucketSize := parse("BUCKETSIZE", defaults.bucketSize, 1, math.MaxUint8)
	expansion := parse("EXPANSION", defaults.expansion, 0, maxExpansion)
	switch {
	case !ok:
	case capacity < 2*int64(bucketSize) || capacity > maxCapacity:
		c.Fail("Capacity must be in the range [2 * BUCKETSIZE, 1073741824]")
	case vacant[*value.CuckooFilter](c, errItemExists):
		f := new(value.CuckooFilter)
		create(c, f, f.Init(uint64(capacity), bucketSize, iterations, expansion, c), errCuckooCreate)
		if c.Err == "" {
			s.noteCreated(c, true, true)
		}
		if c.Err == "" && defaults != Builtin.cuckoo() {
			cuckooOptions{uint64(capacity), bucketSize, iterations, expansion}.propagate(c)
		}
	}
}

// cuckooInsertion is one of the four commands that add items.
type cuckooInsertion struct {
	settings *settings
	unique   bool // skip items that may be present
	array    bool // take options and several items
}

func (in cuckooInsertion) run(c *command.Ctx) {
	d := in.settings.of(c)
	capacity, missing := d.cuckoo().capacity, resp.Error("")
	if !in.array {
		in.add(c, d, 2, capacity, missing)
		return
	}
	var ok bool
	for i := 2; i < len(c.Argv)-1; i++ {
		switch word := c.Argv[i]; {
		case command.Is(word, "ITEMS"):
			in.add(c, d, i+1, capacity, missing)
			return
		case command.Is(word, "NOCREATE"):
			missing = errNotFound
		case command.Is(word, "CAPACITY"):
			i++
			b := bounds{2 * max(d.CuckooBucketSize, Builtin.CuckooBucketSize), maxCapacity, "Bad capacity", "Capacity must be in the range [cf-bucket-size * 2, 1073741824]"}
			capacity, ok = b.parse(c, i)
			if !ok {
				return
			}
		default:
			c.Fail("Unknown argument received")
			return
		}
	}
	wrongArity(c)
}

// add adds the arguments from first on.
func (in cuckooInsertion) add(c *command.Ctx, d *Defaults, first int, capacity uint64, missing resp.Error) {
	o, maxLayers := d.cuckoo(), uint64(d.CuckooMaxLayers)
	o.capacity = capacity
	t, ok := openTarget[*value.CuckooFilter](c, missing)
	switch {
	case !ok:
		return
	case t.created:
		t.sketch = new(value.CuckooFilter)
		if err := t.sketch.Init(capacity, o.bucketSize, o.iterations, o.expansion, c); err != nil {
			c.Fail(explain(err, errCuckooCreate))
			return
		}
	case t.sketch.Params().Layers >= maxLayers && !c.Propagated():
		c.Fail("Maximum expansions reached")
		return
	}
	var mark resp.Mark
	if in.array {
		mark = c.Out.Defer()
	}
	replies := len(c.Argv) - first
	var err error
	budget := budgetOf(c)
	end, before := len(c.Argv), t.sketch.Params().Items // end excludes the items that a limit of this node refuses
	for i := first; i < len(c.Argv); i++ {
		if in.array && !budget.Spend(t.sketch.Steps()) {
			c.Out.Error(work.ErrLimit)
			end, replies = min(end, i), i-first+1
			break
		}
		h := t.sketch.Hash(c.Argv[i])
		isNew := !in.unique || !t.sketch.Has(h)
		if i < end && t.sketch.Params().Layers >= max(cuckooMaxLayersInCommand, maxLayers) && !c.Propagated() {
			end, err = i, value.ErrSketchFull
		}
		if i < end {
			if err = nil; isNew {
				var steps int64
				steps, err = t.edit(c).Insert(h, c)
				budget.Spend(steps)
			}
			if errors.Is(err, value.ErrSketchNoMemory) {
				end = i
			}
		}
		in.reply(c, isNew, err)
	}
	if in.array {
		c.Out.EndArray(mark, replies)
	}
	if t.sketch.Params().Items != before {
		t.commit(c)
		if t.created {
			in.settings.noteCreated(c, true, false)
		}
		if t.created && d.cuckoo() != Builtin.cuckoo() {
			o.propagate(c)
			c.PropagateAs(c.Argv[:end]...)
		} else if end < len(c.Argv) { // a replica does not check those limits, and would add the rest
			c.PropagateAs(c.Argv[:end]...)
		}
	}
}

func (in cuckooInsertion) reply(c *command.Ctx, isNew bool, err error) {
	switch {
	case err != nil && !in.array:
		c.Fail(explain(err, "Filter is full"))
	case !in.array || !in.unique && c.Out.Proto >= resp.RESP3:
		c.Out.Bool(isNew && err == nil)
	case !isNew:
		c.Out.Int(0)
	case err != nil:
		c.Out.Int(-1)
	default:
		c.Out.Int(1)
	}
}

// readCuckoo looks up the command's key. As in Redis, a key of another type counts as empty.
func readCuckoo(c *command.Ctx) (f *value.CuckooFilter, ok bool) {
	if e, found := c.Read(c.Argv[1]); found {
		f, ok = e.Object().(*value.CuckooFilter)
	}
	return f, ok
}

func cuckooExists(c *command.Ctx) {
	f, ok := readCuckoo(c)
	c.Out.Bool(ok && f.Has(f.Hash(c.Argv[2])))
}

func cuckooMExists(c *command.Ctx) {
	f, ok := readCuckoo(c)
	if ok && !affordable(c, 1, func([]byte) int64 { return f.Steps() }) {
		return
	}
	c.Out.Array(len(c.Argv) - 2)
	for _, item := range c.Argv[2:] {
		c.Out.Bool(ok && f.Has(f.Hash(item)))
	}
}

func cuckooCount(c *command.Ctx) {
	var n int64
	if f, ok := readCuckoo(c); ok {
		n = f.Count(f.Hash(c.Argv[2]))
	}
	c.Out.Int(n)
}

// existingCuckoo is openTarget with the same error for an absent key and one of another type.
func existingCuckoo(c *command.Ctx, missing resp.Error) (t target[*value.CuckooFilter], ok bool) {
	t.entry, ok = c.Write(c.Argv[1])
	if ok {
		t.sketch, ok = t.entry.Object().(*value.CuckooFilter)
	}
	if !ok {
		c.Fail(missing)
	}
	return t, ok
}

func cuckooDelete(c *command.Ctx) {
	if t, ok := existingCuckoo(c, "Not found"); ok {
		deleted := t.edit(c).Delete(t.sketch.Hash(c.Argv[2]))
		if deleted {
			t.commit(c)
		}
		c.Out.Bool(deleted)
	}
}

func cuckooCompact(c *command.Ctx) {
	if t, ok := existingCuckoo(c, "Cuckoo filter was not found"); ok {
		t.edit(c).Compact(true)
		t.commit(c)
		c.Out.OK()
	}
}

func cuckooInfo(c *command.Ctx) {
	const filterOverhead, layerOverhead = 40, 16 // of Redis, so that Size is the same on both
	if f, ok := source[*value.CuckooFilter](c, c.Argv[1], errNotFound); ok {
		p := f.Params()
		c.Out.Map(8)
		field(c, "Size", filterOverhead+layerOverhead*p.Layers+uint64(f.Len()))
		field(c, "Number of buckets", p.Buckets)
		field(c, "Number of filters", p.Layers)
		field(c, "Number of items inserted", p.Items)
		field(c, "Number of items deleted", p.Deletes)
		field(c, "Bucket size", p.BucketSize)
		field(c, "Expansion rate", p.Expansion)
		field(c, "Max iterations", p.MaxIterations)
	}
}

func cuckooScanDump(c *command.Ctx) {
	position, ok := bounds{high: math.MaxInt64, malformed: errCuckooPosition}.parse(c, 2)
	if !ok {
		return
	}
	if f, ok := source[*value.CuckooFilter](c, c.Argv[1], errNotFound); ok && (f.Params().Items == 0 || !scanDump(c, f, int64(position))) {
		c.Out.Array(2)
		c.Out.Int(0)
		c.Out.Null()
	}
}

func cuckooLoadChunk(c *command.Ctx) {
	switch position, ok := value.ParseInt(c.Argv[2]); {
	case !ok || position == 0:
		c.Fail(errCuckooPosition)
	case position != 1:
		if t, ok := openTarget[*value.CuckooFilter](c, errNotFound); !ok {
			return
		} else if t.edit(c).LoadChunk(position, c.Argv[3]) != nil {
			c.Fail("Couldn't load chunk!")
		} else {
			t.commit(c)
			c.Out.OK()
		}
	case vacant[*value.CuckooFilter](c, errItemExists):
		f := new(value.CuckooFilter)
		if err := f.LoadHeader(c.Argv[3], c); errors.Is(err, value.ErrSketchChunkSize) {
			c.Fail("Invalid header")
		} else {
			create(c, f, err, "Couldn't create filter!")
		}
	}
}
