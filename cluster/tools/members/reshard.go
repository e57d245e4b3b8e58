package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/membership/slotplan"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/plural"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

// MoveOptions control how keys are moved.
type MoveOptions struct {
	Replace    bool          // overwrite keys that already exist on the target
	KeyTimeout time.Duration // the timeout of one MIGRATE; 0 means DefaultKeyTimeout
	Pipeline   int           // keys per MIGRATE; 0 means DefaultPipeline

	// KeyByKey moves with MIGRATE, to which the fields above apply, even if the cluster supports atomic migration.
	KeyByKey bool
	// Rate limits the copy of an atomic migration, in bytes per second; 0 is unlimited.
	Rate int64
	// By is what PlanRebalance evens out. Sample is how long ByOps counts; 0 means DefaultSample.
	By     Measure
	Sample time.Duration
	// IgnoreCapacity moves slots even if their keys appear not to fit under the target's maxmemory, and lets the target
	// evict during the copy of a slot that is too large for one job.
	IgnoreCapacity bool
}

// The defaults of MoveOptions.
const (
	DefaultKeyTimeout = time.Minute
	DefaultPipeline   = 100
)

// Moved is the result of a reshard or rebalance.
type Moved struct {
	Slots   int     `json:"slots"`
	Keys    int     `json:"keys"`
	Seconds float64 `json:"seconds"`
}

// PlanReshard plans to move count slots to the primary to. From lists the sources, or "all".
// Nodes are named by address or id prefix.
func PlanReshard(ctx context.Context, opts session.Options, addr string, from []string, to string, count int, o MoveOptions) (*session.Plan[Moved], error) {
	return planMoves(ctx, opts, addr, o, func(c *session.Cluster) ([]manage.Transfers, error) {
		nodes := c.Nodes
		target, err := session.FindPrimary(ctx, nodes, to)
		if err != nil {
			return nil, err
		}
		if target.Witness {
			return nil, fmt.Errorf("%s is a witness, which holds no data", target.Addr())
		}
		named := map[string]bool{}
		for _, name := range from {
			if name == "all" {
				continue
			}
			n, err := session.FindPrimary(ctx, nodes, name)
			if err != nil {
				return nil, err
			}
			if n == target || n.Slots.Empty() {
				return nil, fmt.Errorf("the source %s must be another primary with slots", n.Addr())
			}
			named[n.ID] = true
		}
		var sources []nodelist.Node
		for _, n := range nodes {
			if n.ID != target.ID && !n.Replica() && !n.Slots.Empty() && (slices.Contains(from, "all") || named[n.ID]) {
				sources = append(sources, n)
			}
		}
		moves, err := manage.Reshard(sources, target.ID, count)
		return manage.Group(moves, slot.Count), err
	})
}

// PlanRebalance plans to distribute the slots over the primaries by weight.
func PlanRebalance(ctx context.Context, opts session.Options, addr string, goal manage.RebalanceOptions, o MoveOptions) (*session.Plan[Moved], error) {
	by := cmp.Or(o.By, BySlots)
	if by != BySlots && by != ByMemory && by != ByOps {
		return nil, session.Errorf("Use slots, memory or ops.", "cannot rebalance by %q", by)
	}
	return planMoves(ctx, opts, addr, o, func(c *session.Cluster) ([]manage.Transfers, error) {
		nodes := c.Nodes
		byID := map[string]float32{}
		for name, weight := range goal.Weights {
			n, err := session.FindPrimary(ctx, nodes, name)
			if err != nil {
				return nil, err
			}
			if _, twice := byID[n.ID]; twice {
				return nil, fmt.Errorf("%s is given two weights", n.Addr())
			}
			byID[n.ID] = weight
		}
		goal.Weights = byID
		shards, err := slotplan.ByWeight(nodes, slotplan.Weighting(goal))
		if err != nil {
			return nil, err
		} else if by == BySlots {
			return planSlots(ctx, c, shards), nil
		}
		loads, err := measureLoads(ctx, c, by, cmp.Or(o.Sample, DefaultSample))
		if err != nil {
			return nil, err
		}
		moves, err := manage.RebalanceLoad(nodes, goal, loads)
		return manage.Group(moves, slot.Count), err
	})
}

func planMoves(ctx context.Context, opts session.Options, addr string, o MoveOptions, choose func(*session.Cluster) ([]manage.Transfers, error)) (*session.Plan[Moved], error) {
	s := &session.Session{Options: opts}
	defer s.Disconnect()
	c, err := s.Inspect(ctx, addr, session.BusyTimeout)
	if err != nil {
		return nil, err
	}
	if report := manage.Check(c.Seen); !report.OK() {
		return nil, session.Errorf("Repair it first: sextant cluster check lists the problems.", "the cluster is not healthy: %s", report.Problems[0])
	}
	batches, err := choose(c)
	if advised, ok := errors.AsType[*session.Error](err); ok && advised.Advice != "" {
		return nil, err
	}
	if err != nil {
		return nil, session.Errorf(session.ListAdvice, "%v", err)
	}
	plan, slots := &session.Plan[Moved]{Session: s, Warnings: c.ClockWarnings()}, 0
	for i := range batches {
		slots += batches[i].Slots.Len()
	}
	if !o.KeyByKey && slots > 0 && c.Status().Protocol < 2 {
		o.KeyByKey = true
		plan.Warnf("slots move key by key, because not all nodes support Sextant's atomic slot migration")
	}
	if o.KeyByKey && o.Rate > 0 {
		return nil, session.Errorf("Leave out --rate.", "a key-by-key move has no rate limit")
	}
	if err := o.checkMoveCommands(ctx, c, batches); err != nil {
		return nil, err
	}
	check, err := o.checkMoves(ctx, c, batches)
	if err != nil {
		return nil, err
	}
	plan.Warnings = append(plan.Warnings, check.warnings...)
	if slots > 0 {
		warnOfMultiSlotUnits(ctx, plan, c)
	}
	plan.WarnOfZoneRisk(ctx, c, afterMoves(c, batches))
	for i, b := range batches {
		if i == 0 || b.From != batches[i-1].From || b.To != batches[i-1].To {
			plan.WarnOfLibraries(ctx, c.Remotes[b.From], c.Remotes[b.To])
		}
		plan.Stepf("%s -> %s: slots %s", c.Remotes[b.From].Addr, c.Remotes[b.To].Addr, b.Slots.Brief())
	}
	plan.Askf("Move %s and their keys?", plural.Count(slots, "slot"))
	plan.Run = func(ctx context.Context) (Moved, error) {
		if slots == 0 {
			return Moved{}, nil
		}
		m, start := newMover(s, c, o, slots), time.Now()
		check, err := o.checkMoves(ctx, c, batches) // the confirmation may have taken long
		if err != nil {
			return Moved{}, err
		}
		jobs, steps := check.split(batches, plan.Steps)
		if err := m.moveAll(ctx, jobs, steps); err != nil {
			return Moved{}, err
		}
		result := Moved{m.slots, m.keys, time.Since(start).Seconds()}
		return result, s.Settle(ctx, c, manage.Check)
	}
	if slots > 0 {
		plan.HoldShape(ctx, c)
	}
	return plan, nil
}
