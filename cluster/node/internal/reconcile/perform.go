package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/membership/capacity"
	"github.com/sextantdb/sextant/cluster/internal/membership/health"
	"github.com/sextantdb/sextant/cluster/internal/membership/peers"
	"github.com/sextantdb/sextant/cluster/internal/membership/shape"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// handoverTimeout exceeds the five seconds after which the nodes abandon a handover.
const handoverTimeout = 7 * time.Second

func (r *Reconciler) perform(ctx context.Context, s *shape.Step) error {
	if c, ok := s.Command(); ok {
		if refusal := r.deps.Submit(c).Err; refusal != "" {
			return errors.New(refusal)
		}
	}
	switch s.Kind {
	case shape.Promote:
		return r.awaitPromotion(ctx)
	case shape.Move:
		return r.move(ctx, s)
	case shape.Regroup:
		return r.checkRoom(ctx)
	}
	return nil
}

// awaitPromotion polls, because the cluster machine does not report the end of a handover.
func (r *Reconciler) awaitPromotion(ctx context.Context) error {
	for end := time.Now().Add(handoverTimeout); r.deps.View().Role != topology.RolePrimary; time.Sleep(planEvery) {
		if ctx.Err() != nil || time.Now().After(end) {
			return errors.New("the handover has timed out")
		}
	}
	return nil
}

// move halves its jobs while the target would have to evict before a handoff.
func (r *Reconciler) move(ctx context.Context, s *shape.Step) error {
	for rest, size := s.Slots, len(s.Slots); len(rest) > 0 && ctx.Err() == nil; {
		var job slot.Set
		size = min(size, len(rest))
		for _, x := range rest[:size] {
			job.Add(x)
		}
		switch err := r.deps.Export(ctx, s.Target.ID, job, s.Rate); {
		case err == nil:
			rest = rest[size:]
		case size > 1 && strings.Contains(err.Error(), capacity.WouldEvict):
			size /= 2
		default:
			return err
		}
	}
	return ctx.Err()
}

// checkRoom fails unless every node of the other shards can hold its part of this node's data.
func (r *Reconciler) checkRoom(ctx context.Context) error {
	v := r.deps.View()
	need := r.deps.DataBytes() / int64(max(v.Size-1, 1))
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if n.Shard == v.Shard || n.Witness || n.Handshake || n.Health != topology.Online {
			continue
		}
		switch room, err := r.roomOf(ctx, n); {
		case err != nil:
			return fmt.Errorf("reading the memory of node %s: %w", n.ID.Short(), err)
		case need > room:
			return fmt.Errorf("node %s lacks the memory for its part of the shard; add a spare node", n.ID.Short())
		}
	}
	return nil
}

// roomOf leaves a tenth of maxmemory for writes. Without maxmemory, it counts half of the node's memory.
func (r *Reconciler) roomOf(ctx context.Context, n *topology.Node) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, peers.DefaultTimeout)
	defer cancel()
	c, err := r.deps.Dial(ctx, n)
	if err != nil {
		return 0, err
	}
	defer func() { _ = c.Close() }()
	reply, err := c.DoContext(ctx, "INFO", "memory", "health")
	if err != nil {
		return 0, err
	}
	fields := health.ParseFields(reply.Text())
	report := health.ParseReport(fields)
	system, _ := strconv.ParseInt(fields["total_system_memory"], 10, 64)
	return cmp.Or(report.MaxMemory/10*9, report.MemoryLimit/2, system/2) - report.UsedMemory, reply.Err()
}
