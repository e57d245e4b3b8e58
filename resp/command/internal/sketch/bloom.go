package sketch

import (
	"errors"
	"fmt"
	"sync"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/internal/work"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

func bloomCommands(s *settings) []command.Command {
	const (
		perItem = "O(k) per item for k hash functions in all layers"
		results = "[bool...]"
	)
	g := group{command.Bloom, command.CatBloom}
	return []command.Command{
		g.entry("BF.ADD", 3, grow, "key item", "bool", s.bloomAdd, perItem, "Adds an item to a Bloom filter, which is created if needed."),
		g.entry("BF.CARD", 2, read|fast, "key", "int", bloomCard, "O(1)", "Returns the number of items that were added to a Bloom filter."),
		g.entry("BF.DEBUG", 2, read|fast, "key", "[bulk...]", bloomDebug, "O(n) for n layers", "Describes the layers of a Bloom filter."),
		g.entry("BF.EXISTS", 3, read|fast, "key item", "bool", bloomExists, perItem, "Tests whether an item may be in a Bloom filter."),
		g.entry("BF.INFO", -2, read|fast, "key [field=CAPACITY|SIZE|FILTERS|ITEMS|EXPANSION]", "{simple: int | nil} | [int | nil]", bloomInfo,
			"O(n) for n layers", "Describes a Bloom filter."),
		g.entry("BF.INSERT", -4, grow, "key [CAPACITY capacity:int] [ERROR error:double] [EXPANSION expansion:int] [NOCREATE] [NONSCALING] ITEMS item...",
			results, s.bloomInsert, perItem, "Adds items to a Bloom filter, which is created with the given parameters if needed."),
		g.entry("BF.LOADCHUNK", 4, grow, chunkArgs, "OK", loadChunk[value.BloomFilter], perChunk, "Restores a part of a Bloom filter from BF.SCANDUMP."),
		g.entry("BF.MADD", -3, grow, "key item...", results, s.bloomMAdd, perItem, "Adds items to a Bloom filter, which is created if needed."),
		g.entry("BF.MEXISTS", -3, read|fast, "key item...", results, bloomMExists, perItem, "Tests whether items may be in a Bloom filter."),
		g.entry("BF.RESERVE", -4, grow|fast, "key error_rate:double capacity:int [EXPANSION expansion:int] [NONSCALING]", "OK", s.bloomReserve,
			"O(1)", "Creates a Bloom filter."),
		g.entry("BF.SCANDUMP", 3, read|fast, "key iterator:int", "[int, bulk]", bloomScanDump, perChunk, "Returns the next part of a Bloom filter."),
	}
}

const (
	maxCapacity  = 1 << 30
	maxExpansion = 32768
	// maxErrorRate replaces any higher rate.
	maxErrorRate = 0.25
)

// bloomOptions say how to create a filter that does not exist.
type bloomOptions struct {
	capacity, expansion  uint64
	errorRate            float64
	nonScaling, noCreate bool
	configured           bool // the defaults were not Builtin
}

var bloomDefaults = Builtin.bloom()

// emptyDefaultBloom is copied into new keys, so that creating many filters leaves no garbage. It must not be modified.
var emptyDefaultBloom = sync.OnceValue(func() value.PackedBloom {
	b, err := bloomDefaults.newFilter(nil)
	if err != nil {
		panic(err)
	}
	return b.Pack()
})

const errBloomCreate resp.Error = "ERR could not create filter"

func (o *bloomOptions) newFilter(budget value.SketchBudget) (*value.BloomFilter, error) {
	b := new(value.BloomFilter)
	return b, b.Init(o.capacity, min(o.errorRate, maxErrorRate), uint32(o.expansion), !o.nonScaling && o.expansion > 0, budget)
}

func (s *settings) bloomReserve(c *command.Ctx) {
	if len(c.Argv) > 7 {
		wrongArity(c)
		return
	}
	o, ok := bloomDefaults, false
	o.errorRate, ok = value.ParseScore(c.Argv[2])
	if !ok {
		c.Fail("ERR bad error rate")
		return
	}
	if o.errorRate <= 0 || o.errorRate >= 1 {
		c.Fail("ERR error rate must be in the range (0.000000, 1.000000)")
		return
	}
	o.capacity, ok = (bounds{1, maxCapacity, "ERR bad capacity", "ERR capacity must be in the range [1, 1073741824]"}).parse(c, 3)
	if !ok {
		return
	}
	o.nonScaling = option(c, 4, "NONSCALING") >= 0
	if i := option(c, 4, "EXPANSION"); i == len(c.Argv)-1 {
		c.Fail("ERR no expansion")
		return
	} else if i >= 0 {
		o.expansion, ok = (bounds{0, maxExpansion, "ERR bad expansion", "ERR expansion must be in the range [0, 32768]"}).parse(c, i+1)
		if !ok {
			return
		}
		if o.nonScaling && o.expansion > 0 {
			c.Fail("Nonscaling filters cannot expand")
			return
		}
	} else if expansion := s.bloom(c).expansion; !o.nonScaling && expansion != o.expansion {
		o.expansion, o.configured = expansion, true
	}
	if vacant[*value.BloomFilter](c, errItemExists) {
		b, err := o.newFilter(c)
		create(c, b, err, errBloomCreate)
		if err == nil {
			s.noteCreated(c, false, true)
		}
		if err == nil && o.configured {
			c.PropagateAs(c.Argv[0], c.Argv[1], c.Argv[2], c.Argv[3], []byte("EXPANSION"), decimal(o.expansion))
		}
	}
}

// bloomAdd serves the common case, a large filter with room, without the bookkeeping for growth and for several items.
func (s *settings) bloomAdd(c *command.Ctx) {
	key := c.Argv[1]
	e, found := c.Write(key)
	var b *value.BloomFilter
	if found {
		b, _ = e.Object().(*value.BloomFilter)
	}
	if b == nil || !b.HasRoom() {
		s.bloomAddToEntry(c, e, found, new(s.bloom(c)), 2, false)
		return
	}
	h := b.Hash(c.Argv[2])
	isNew := !b.Has(h)
	if isNew {
		c.Txn.EditEntry(e, key)
		b.InsertWithin(h)
		c.Notify(command.EventModule, c.Cmd.LowerName(), key)
	}
	c.Out.Bool(isNew)
}

func (s *settings) bloomMAdd(c *command.Ctx) { s.bloomAddItems(c, new(s.bloom(c)), 2) }

func (s *settings) bloomInsert(c *command.Ctx) {
	o := s.bloom(c)
	for i, ok := 2, true; i < len(c.Argv)-1; i++ {
		switch word := c.Argv[i]; {
		case command.Is(word, "ITEMS"):
			s.bloomAddItems(c, &o, i+1)
			return
		case command.Is(word, "NOCREATE"):
			o.noCreate = true
		case command.Is(word, "NONSCALING"):
			o.nonScaling = true
		case command.Is(word, "CAPACITY"):
			i++
			o.capacity, ok = bounds{low: 1, high: maxCapacity, malformed: "Bad capacity"}.parse(c, i)
		case command.Is(word, "EXPANSION"):
			i++
			o.expansion, ok = bounds{high: maxExpansion, malformed: "Bad expansion"}.parse(c, i)
		case command.Is(word, "ERROR"):
			i++
			o.errorRate, ok = fraction(c, i, "Bad error rate")
		default:
			c.Fail("Unknown argument received")
			return
		}
		if !ok {
			return
		}
	}
	wrongArity(c)
}

// fraction parses an argument that lies strictly between 0 and 1.
func fraction(c *command.Ctx, i int, invalid resp.Error) (float64, bool) {
	f, ok := value.ParseScore(c.Argv[i])
	ok = ok && f > 0 && f < 1
	if !ok {
		c.Fail(invalid)
	}
	return f, ok
}

func (s *settings) bloomAddItems(c *command.Ctx, o *bloomOptions, first int) {
	e, found := c.Write(c.Argv[1])
	s.bloomAddToEntry(c, e, found, o, first, true)
}

// bloomAddToEntry adds the arguments from first on. The reply ends with the error of the first item that cannot be added.
func (s *settings) bloomAddToEntry(c *command.Ctx, e store.Entry, found bool, o *bloomOptions, first int, array bool) {
	if p := packedBloom(e, found); p != nil && p.Room() >= uint64(len(c.Argv)-first) {
		bloomAddPacked(c, p, c.Argv[first:], array)
		return
	}
	if !found {
		s.noteCreated(c, false, false)
	}
	if !found && *o == bloomDefaults && uint64(len(c.Argv)-first) <= o.capacity {
		c.Created(c.Argv[1])
		bloomAddPacked(c, emptyDefaultBloom(), c.Argv[first:], array)
		return
	}
	t, ok := targetOf[*value.BloomFilter](c, e, found, "")
	if !ok {
		return
	}
	var err error
	if t.created {
		if o.noCreate {
			c.Fail(errNotFound)
			return
		}
		if t.sketch, err = o.newFilter(c); err != nil {
			c.Fail(explain(err, errBloomCreate))
			return
		}
	}
	var mark resp.Mark
	var budget work.Budget
	if array {
		mark, budget = c.Out.Defer(), budgetOf(c)
	}
	end, before := first, t.sketch.Items()
	for ; end < len(c.Argv); end++ {
		h := t.sketch.Hash(c.Argv[end])
		present, steps := t.sketch.Find(h)
		if !budget.Spend(steps + t.sketch.InsertSteps()) {
			err = work.ErrLimit
			break
		}
		if !present {
			if err = t.edit(c).Insert(h, c); err != nil {
				break
			}
		}
		c.Out.Bool(!present)
	}
	replies := end - first
	if err != nil {
		reply := explain(err, "ERR problem inserting into filter")
		if errors.Is(err, value.ErrSketchFull) {
			reply = "ERR non scaling filter is full"
		}
		replies++
		if array {
			c.Out.Error(reply)
		} else {
			c.Fail(reply)
		}
	}
	if array {
		c.Out.EndArray(mark, replies)
	}
	if t.sketch.Items() != before {
		t.commit(c)
		if t.created && o.configured {
			o.propagate(c, c.Argv[first:end])
		} else if err != nil { // a replica does not check the limits, and would add the rest
			c.PropagateAs(c.Argv[:end]...)
		}
	}
}

// packedBloom returns the filter of an entry if it is packed, and otherwise nil.
func packedBloom(e store.Entry, found bool) value.PackedBloom {
	if !found || e.Type() != value.Bloom {
		return nil
	}
	return e.Payload()
}

// bloomAddPacked is bloomAddToEntry for a packed filter that has room for all items.
func bloomAddPacked(c *command.Ctx, p value.PackedBloom, items [][]byte, array bool) {
	if array {
		c.Out.Array(len(items))
	}
	c.Scratch = append(c.Scratch, p...)
	p, room := c.Scratch, p.Room()
	for _, item := range items {
		h := p.Hash(item)
		isNew := !p.Has(h)
		if isNew {
			p.Insert(h)
		}
		c.Out.Bool(isNew)
	}
	if p.Room() != room {
		c.Txn.SetPayload(c.Argv[1], value.Bloom, value.Raw, p, store.KeepTTL)
		c.Notify(command.EventModule, c.Cmd.LowerName(), c.Argv[1])
	}
}

// readBloom returns the filter under the command's key in one of its two forms. As in Redis, a key of another type counts as empty.
func readBloom(c *command.Ctx) (b *value.BloomFilter, p value.PackedBloom) {
	e, found := c.Read(c.Argv[1])
	if found {
		b, _ = e.Object().(*value.BloomFilter)
	}
	return b, packedBloom(e, found)
}

func bloomExists(c *command.Ctx) {
	b, p := readBloom(c)
	c.Out.Bool(b != nil && b.Has(b.Hash(c.Argv[2])) || p != nil && p.Has(p.Hash(c.Argv[2])))
}

func bloomMExists(c *command.Ctx) {
	b, p := readBloom(c)
	start, budget := c.Out.Len(), budgetOf(c)
	c.Out.Array(len(c.Argv) - 2)
	for _, item := range c.Argv[2:] {
		if b == nil {
			c.Out.Bool(p != nil && p.Has(p.Hash(item)))
			continue
		}
		present, steps := b.Find(b.Hash(item))
		if !budget.Spend(steps) {
			c.Out.Truncate(start)
			c.Fail(work.ErrLimit)
			return
		}
		c.Out.Bool(present)
	}
}

func bloomCard(c *command.Ctx) {
	if e, found := c.Read(c.Argv[1]); !found {
		c.Out.Int(0)
	} else if b, ok := as[*value.BloomFilter](c, e, found, ""); ok {
		c.Out.Int(int64(b.Items()))
	}
}

func bloomInfo(c *command.Ctx) {
	const filterOverhead, layerOverhead = 32, 64 // of Redis, so that Size is the same on both
	if len(c.Argv) > 3 {
		wrongArity(c)
		return
	}
	b, ok := source[*value.BloomFilter](c, c.Argv[1], errNotFound)
	if !ok {
		return
	}
	var capacity uint64
	for _, l := range b.Layers() {
		capacity += l.Capacity
	}
	fields := []struct {
		option, name string
		n            uint64
		null         bool
	}{
		{"CAPACITY", "Capacity", capacity, false},
		{"SIZE", "Size", uint64(filterOverhead + layerOverhead*len(b.Layers()) + b.Len()), false},
		{"FILTERS", "Number of filters", uint64(len(b.Layers())), false},
		{"ITEMS", "Number of items inserted", b.Items(), false},
		{"EXPANSION", "Expansion rate", uint64(b.Expansion()), !b.Scaling()},
	}
	if len(c.Argv) == 3 {
		for len(fields) > 0 && !command.Is(c.Argv[2], fields[0].option) {
			fields = fields[1:]
		}
		if len(fields) == 0 {
			c.Fail("Invalid information value")
			return
		}
		fields = fields[:1]
	}
	named := len(c.Argv) == 2 || c.Out.Proto >= resp.RESP3
	if named {
		c.Out.Map(len(fields))
	} else {
		c.Out.Array(1)
	}
	for _, f := range fields {
		if named {
			c.Out.Simple(f.name)
		}
		if f.null {
			c.Out.Null()
		} else {
			c.Out.Int(int64(f.n))
		}
	}
}

func bloomDebug(c *command.Ctx) {
	b, ok := source[*value.BloomFilter](c, c.Argv[1], errNotFound)
	if !ok {
		return
	}
	c.Out.Array(1 + len(b.Layers()))
	c.Out.Bulk(fmt.Appendf(nil, "size:%d", b.Items()))
	for _, l := range b.Layers() {
		c.Out.Bulk(fmt.Appendf(nil, "bytes:%d bits:%d hashes:%d hashwidth:%d capacity:%d size:%d ratio:%.6g",
			l.Bits/8, l.Bits, l.Probes, b.HashBits(), l.Capacity, l.Items, l.ErrorRate))
	}
}

func bloomScanDump(c *command.Ctx) {
	b, ok := source[*value.BloomFilter](c, c.Argv[1], errNotFound)
	if !ok {
		return
	}
	if position, ok := value.ParseInt(c.Argv[2]); !ok {
		c.Fail("Second argument must be numeric")
	} else if !scanDump(c, b, position) {
		c.Out.Array(2)
		c.Out.Int(0)
		c.Out.BulkString("")
	}
}
