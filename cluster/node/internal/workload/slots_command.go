package workload

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// SlotStatsCommand returns the SLOT-STATS subcommand of CLUSTER.
func (r *Recorder) SlotStatsCommand() command.Command {
	return command.Command{
		Container: "CLUSTER", Name: "SLOT-STATS", Since: "8.2.0", Group: command.Cluster, Arity: -4, Flags: command.Loading | command.Stale | command.WholeDB,
		Dist:  dist.Spec{Traits: dist.Reports},
		Args:  "(filter=(slotsrange=SLOTSRANGE start-slot:int end-slot:int)|(orderby=ORDERBY metric [LIMIT limit:int] [order=ASC|DESC])) [DETAILED] [PROTECTED] [BUDGET keys:int]",
		Reply: "[[int, {bulk: int}]...]", Tips: []string{"nondeterministic_output", "request_policy:all_shards"}, Run: r.slotStats,
		Doc: command.Doc{Summary: "Returns usage statistics for the slots of this shard.", Complexity: "O(N log N), N slots"},
	}
}

// slotMetric is one column of the reply.
type slotMetric struct {
	name string
	read func([]slot.Slot) []int64
}

func perSlot(read func(slot.Slot) int64) func([]slot.Slot) []int64 {
	return func(slots []slot.Slot) []int64 {
		values := make([]int64, len(slots))
		for i, sl := range slots {
			values[i] = read(sl)
		}
		return values
	}
}

func (r *Recorder) slotMetrics(t *store.Txn, detailed bool, budget int, walk *memoryWalk) (metrics []slotMetric) {
	enabled, table := r.slots.state()
	add := func(name string, read func(slot.Slot) int64) {
		metrics = append(metrics, slotMetric{name, perSlot(read)})
	}
	if walk != nil {
		add("key-count", func(sl slot.Slot) int64 { return walk.slots[sl].keys })
	} else {
		add("key-count", func(sl slot.Slot) int64 { return int64(t.TotalInSlot(sl)) })
	}
	if walk != nil {
		metrics = append(metrics, walk.metrics()...)
	} else if budget > 0 && (detailed || enabled&config.SlotStatsMemory != 0) {
		metrics = append(metrics, slotMetric{"memory-bytes", func(slots []slot.Slot) []int64 {
			return memoryOfSlots(t, slots, budget)
		}})
	}
	if enabled&config.SlotStatsCPU != 0 {
		add("cpu-usec", func(sl slot.Slot) int64 { return table[sl].nanos.Load() / 1000 })
	}
	if enabled&config.SlotStatsNet != 0 {
		add("network-bytes-in", func(sl slot.Slot) int64 { return table[sl].bytesIn.Load() })
		add("network-bytes-out", func(sl slot.Slot) int64 { return table[sl].bytesOut.Load() })
	}
	if detailed && enabled&config.SlotStatsCPU != 0 {
		add("commands", func(sl slot.Slot) int64 { return table[sl].commands.Load() })
	}
	return metrics
}

type slotQuery struct {
	within    slot.Range
	orderBy   int // index of a metric, or -1 for slot order
	ascending bool
	limit     int
}

func parseSlotQuery(argv [][]byte, metrics []slotMetric) (slotQuery, resp.Error) {
	switch {
	case command.Is(argv[2], "SLOTSRANGE") && len(argv) == 5:
		first, firstOK := slot.Parse(argv[3])
		last, lastOK := slot.Parse(argv[4])
		if !firstOK || !lastOK {
			return slotQuery{}, resp.ErrInvalidSlot
		}
		if first > last {
			return slotQuery{}, resp.Errorf("ERR Start slot number %d is greater than end slot number %d", first, last)
		}
		return slotQuery{within: slot.Range{First: first, Last: last}, orderBy: -1, limit: slot.Count}, ""
	case command.Is(argv[2], "ORDERBY"):
		return parseOrderBy(argv[3:], metrics)
	}
	return slotQuery{}, resp.ErrUnknownSubcommandOrArgs("cluster", argv[1])
}

func parseOrderBy(args [][]byte, metrics []slotMetric) (slotQuery, resp.Error) {
	q := slotQuery{within: slot.Range{Last: slot.Count - 1}, limit: slot.Count}
	q.orderBy = slices.IndexFunc(metrics, func(m slotMetric) bool { return command.Is(args[0], strings.ToUpper(m.name)) })
	if q.orderBy < 0 {
		return q, "ERR Unrecognized sort metric for ORDERBY."
	}
	var limits, orders int
	for i := 1; i < len(args); i++ {
		switch {
		case command.Is(args[i], "LIMIT") && i+1 < len(args):
			i++
			limits++
			var ok bool
			q.limit, ok = positive(args[i], slot.Count)
			if !ok {
				return q, "ERR Limit has to lie in between 1 and 16384 (maximum number of slots)."
			}
		case command.Is(args[i], "ASC"), command.Is(args[i], "DESC"):
			orders++
			q.ascending = command.Is(args[i], "ASC")
		default:
			return q, resp.ErrSyntax
		}
		if limits > 1 || orders > 1 {
			return q, "ERR Multiple filters of the same type are disallowed."
		}
	}
	return q, ""
}

// positive parses an integer between 1 and limit.
func positive(arg []byte, limit int64) (int, bool) {
	n, ok := value.ParseInt(arg)
	return int(n), ok && n >= 1 && n <= limit
}

// rank returns the first q.limit slots in the query's order, with their values. Ties keep slot order.
func (q slotQuery) rank(slots []slot.Slot, values []int64) ([]slot.Slot, []int64) {
	bySlot := make([]int64, slot.Count)
	for i, sl := range slots {
		bySlot[sl] = values[i]
	}
	slices.SortFunc(slots, func(a, b slot.Slot) int {
		order := cmp.Compare(bySlot[b], bySlot[a])
		if q.ascending {
			order = -order
		}
		return cmp.Or(order, cmp.Compare(a, b))
	})
	slots = slots[:min(q.limit, len(slots))]
	return slots, perSlot(func(sl slot.Slot) int64 { return bySlot[sl] })(slots)
}

// cutLastOption removes the last argument of SLOT-STATS if it is the option name.
func cutLastOption(argv [][]byte, name string) (rest [][]byte, found bool) {
	if last := len(argv) - 1; last > 3 && command.Is(argv[last], name) {
		return argv[:last], true
	}
	return argv, false
}

func (r *Recorder) slotStats(c *command.Ctx) {
	if r.View == nil {
		c.Fail(resp.ErrClusterDisabled)
		return
	}
	argv, budget := c.Argv, memoryBudget
	if last := len(argv) - 1; last > 4 && command.Is(argv[last-1], "BUDGET") {
		n, ok := value.ParseInt(argv[last])
		if !ok || n < 0 || n > memoryBudget {
			c.Fail(resp.Errorf("ERR BUDGET must be between 0 and %d", memoryBudget))
			return
		}
		argv, budget = argv[:last-1], int(n)
	}
	argv, protected := cutLastOption(argv, "PROTECTED")
	argv, detailed := cutLastOption(argv, "DETAILED")
	var walk *memoryWalk
	if protected {
		walk = &memoryWalk{caches: c.Txn.Store().EvictionScope().Caches, withCaches: detailed}
	}
	metrics := r.slotMetrics(c.Txn, detailed, budget, walk)
	q, err := parseSlotQuery(argv, metrics)
	if err != "" {
		c.Fail(err)
		return
	}
	var slots []slot.Slot
	owned := r.ownedSlots()
	for sl := q.within.First; sl <= q.within.Last; sl++ {
		if owned.Has(sl) {
			slots = append(slots, sl)
		}
	}
	if walk == nil {
		q.reply(c, slots, metrics)
		return
	}
	walk.run(c, slots, func(c *command.Ctx) { q.reply(c, slots, metrics) })
}

func (q slotQuery) reply(c *command.Ctx, slots []slot.Slot, metrics []slotMetric) {
	columns := make([][]int64, len(metrics))
	if q.orderBy >= 0 {
		slots, columns[q.orderBy] = q.rank(slots, metrics[q.orderBy].read(slots))
	}
	for i, m := range metrics {
		if i != q.orderBy {
			columns[i] = m.read(slots)
		}
	}
	c.Out.Array(len(slots))
	for row, sl := range slots {
		c.Out.Array(2)
		c.Out.Int(int64(sl))
		c.Out.Map(len(metrics))
		for i, m := range metrics {
			c.Out.BulkString(m.name)
			c.Out.Int(columns[i][row])
		}
	}
}
