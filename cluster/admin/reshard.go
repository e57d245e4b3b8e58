package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/manage"
)

// MoveOptions control how keys are moved.
type MoveOptions struct {
	Replace    bool          // overwrite keys that already exist on the target
	KeyTimeout time.Duration // the timeout of one MIGRATE; 0 means DefaultKeyTimeout
	Pipeline   int           // keys per MIGRATE; 0 means DefaultPipeline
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
func PlanReshard(ctx context.Context, opts Options, addr string, from []string, to string, count int, o MoveOptions) (*Plan[Moved], error) {
	return planMoves(ctx, opts, addr, o, func(nodes []manage.Node) ([]manage.Move, error) {
		target, err := findPrimary(ctx, nodes, to)
		if err != nil {
			return nil, err
		}
		named := map[string]bool{}
		for _, name := range from {
			if name == "all" {
				continue
			}
			n, err := findPrimary(ctx, nodes, name)
			if err != nil {
				return nil, err
			}
			if n == target || n.Slots.Empty() {
				return nil, fmt.Errorf("the source %s must be another primary with slots", n.Addr())
			}
			named[n.ID] = true
		}
		var sources []manage.Node
		for _, n := range nodes {
			if n.ID != target.ID && !n.Replica() && !n.Slots.Empty() && (slices.Contains(from, "all") || named[n.ID]) {
				sources = append(sources, n)
			}
		}
		return manage.Reshard(sources, target.ID, count)
	})
}

// PlanRebalance plans to distribute the slots over the primaries by weight.
func PlanRebalance(ctx context.Context, opts Options, addr string, goal manage.RebalanceOptions, o MoveOptions) (*Plan[Moved], error) {
	return planMoves(ctx, opts, addr, o, func(nodes []manage.Node) ([]manage.Move, error) {
		byID := map[string]float32{}
		for name, weight := range goal.Weights {
			n, err := findPrimary(ctx, nodes, name)
			if err != nil {
				return nil, err
			}
			if _, twice := byID[n.ID]; twice {
				return nil, fmt.Errorf("%s is given two weights", n.Addr())
			}
			byID[n.ID] = weight
		}
		goal.Weights = byID
		_, moves, err := manage.Rebalance(nodes, goal)
		return moves, err
	})
}

func planMoves(ctx context.Context, opts Options, addr string, o MoveOptions, choose func([]manage.Node) ([]manage.Move, error)) (*Plan[Moved], error) {
	s := &session{Options: opts}
	defer s.disconnect()
	c, err := s.inspect(ctx, addr, busyTimeout)
	if err != nil {
		return nil, err
	}
	if report := manage.Check(c.seen); !report.OK() {
		return nil, Errorf("Repair it first: sextant cluster check lists the problems.", "the cluster is not healthy: %s", report.Problems[0])
	}
	moves, err := choose(c.nodes)
	if err != nil {
		return nil, Errorf(listAdvice, "%v", err)
	}
	plan, batches := &Plan[Moved]{session: s}, manage.Group(moves, batchSlots)
	for i, b := range batches {
		if i == 0 || b.From != batches[i-1].From || b.To != batches[i-1].To {
			plan.warnOfLibraries(ctx, c.remotes[b.From], c.remotes[b.To])
		}
		plan.stepf("%s -> %s: slots %s", c.remotes[b.From].addr, c.remotes[b.To].addr, b.Slots.Brief())
	}
	plan.apply = func(ctx context.Context) (Moved, error) {
		if len(moves) == 0 {
			return Moved{}, nil
		}
		m, start := newMover(s, c, o, len(moves)), time.Now()
		for i, b := range batches {
			if err := m.moveWithRetry(ctx, b); err != nil {
				return Moved{}, Errorf("Slots may be left open. Run sextant cluster fix, then repeat this command.", "%s: %s", plan.Steps[i], explain(err))
			}
		}
		result := Moved{m.slots, m.keys, time.Since(start).Seconds()}
		return result, s.settle(ctx, c, manage.Check)
	}
	return plan, nil
}
