package admin

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/store/slot"
)

// Measure is what a rebalance evens out.
type Measure string

// The measures. The zero value means BySlots.
const (
	BySlots  Measure = "slots"
	ByMemory Measure = "memory"
	ByOps    Measure = "ops"
)

// DefaultSample is how long ByOps counts commands by default.
const DefaultSample = 5 * time.Second

// statsSlots is how many slots one CLUSTER SLOT-STATS covers. The server estimates the memory of larger requests.
const statsSlots = 64

// measureLoads returns each slot's memory in bytes or its commands during sample.
func measureLoads(ctx context.Context, c *cluster, by Measure, sample time.Duration) (*manage.SlotLoads, error) {
	if by == ByMemory {
		return slotStats(ctx, c, "memory-bytes", statsSlots)
	}
	before, err := slotStats(ctx, c, "commands", slot.Count, "BUDGET", "0")
	if err != nil {
		return nil, err
	}
	select {
	case <-ctx.Done():
	case <-time.After(sample):
	}
	loads, err := slotStats(ctx, c, "commands", slot.Count, "BUDGET", "0")
	if err != nil {
		return nil, err
	}
	if *loads == *before {
		return nil, Errorf("Repeat this under the usual load, or with a longer --sample.", "the primaries ran no commands on keys within %v", sample)
	}
	for s := range loads {
		loads[s] = max(loads[s]-before[s], 0)
	}
	return loads, nil
}

func slotStats(ctx context.Context, c *cluster, metric string, step int, options ...string) (*manage.SlotLoads, error) {
	loads := new(manage.SlotLoads)
	primaries, remotes := c.primaries()
	err := onAll(remotes, func(i int, r *remote) error {
		_, err := r.slotStats(ctx, &primaries[i].Slots, loads, metric, step, options...)
		return err
	})
	if err != nil {
		return nil, Errorf("All primaries must run Sextant later than 0.1.0, and --by ops needs cluster-slot-stats-enabled yes.", "CLUSTER SLOT-STATS: %v", err)
	}
	return loads, nil
}

// slotStats stores one metric for each of slots that the node owns, and returns their number. A request covers step slots.
func (r *remote) slotStats(ctx context.Context, slots *slot.Set, loads *manage.SlotLoads, metric string, step int, options ...string) (n int, _ error) {
	for first, more := slots.Next(0); more; first, more = slots.Next(int(first) + step) {
		last := min(int(first)+step, slot.Count) - 1
		argv := []string{"CLUSTER", "SLOT-STATS", "SLOTSRANGE", strconv.Itoa(int(first)), strconv.Itoa(last), "DETAILED"}
		reply, err := r.call(ctx, replyTimeout, append(argv, options...)...)
		if err != nil {
			return 0, err
		}
		for _, entry := range reply.Elems {
			if len(entry.Elems) != 2 || entry.Elems[0].Int < 0 || entry.Elems[0].Int >= slot.Count {
				return 0, errors.New("unexpected reply")
			}
			value, counted := entry.Elems[1].Get(metric)
			if !counted {
				return 0, fmt.Errorf("it does not count %s per slot", metric)
			}
			if s := slot.Slot(entry.Elems[0].Int); slots.Has(s) {
				loads[s], n = float64(value.Int), n+1
			}
		}
	}
	return n, nil
}
