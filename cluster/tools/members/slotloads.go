package members

import (
	"context"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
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

// measureLoads returns each slot's memory in bytes or its commands during sample.
func measureLoads(ctx context.Context, c *session.Cluster, by Measure, sample time.Duration) (*manage.SlotLoads, error) {
	if by == ByMemory {
		return slotStats(ctx, c, "memory-bytes", session.StatsSlots)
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
		return nil, session.Errorf("Repeat this under the usual load, or with a longer --sample.", "the primaries ran no commands on keys within %v", sample)
	}
	for s := range loads {
		loads[s] = max(loads[s]-before[s], 0)
	}
	return loads, nil
}

func slotStats(ctx context.Context, c *session.Cluster, metric string, step int, options ...string) (*manage.SlotLoads, error) {
	loads := new(manage.SlotLoads)
	primaries, remotes := c.Primaries()
	err := session.OnAll(remotes, func(i int, r *session.Remote) error {
		_, err := r.SlotStats(ctx, &primaries[i].Slots, loads, metric, step, options...)
		return err
	})
	if err != nil {
		return nil, session.Errorf("All primaries must run Sextant, and --by ops needs cluster-slot-stats-enabled yes.", "CLUSTER SLOT-STATS: %v", err)
	}
	return loads, nil
}
