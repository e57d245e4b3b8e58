package reconcile

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/membership/shape"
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
		if err := r.shed(ctx, s); err != nil {
			return err
		}
		return r.export(ctx, s, s.Migrations())
	}
	return nil
}

// export runs the jobs of s. Clients can fill a target's cache databases after fit has measured it, so export halves a job for which
// such a target would have to evict.
func (r *Reconciler) export(ctx context.Context, s *shape.Step, jobs []slot.Set) error {
	mayHalve := r.deps.Local().Caches != "" && !s.Evacuates()
	for i := range jobs {
		err := r.exportJob(ctx, s, &jobs[i])
		wouldEvict := err != nil && strings.Contains(err.Error(), capacity.WouldEvict)
		if wouldEvict && mayHalve && jobs[i].Len() > 1 {
			err = r.export(ctx, s, capacity.Halves(&jobs[i]))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// exportJob marks a job that may evict before it starts, so that it is not repeated even if this node crashes.
func (r *Reconciler) exportJob(ctx context.Context, s *shape.Step, slots *slot.Set) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	marks := s.Evicts && !s.Evacuates()
	if marks {
		if err := r.change(ctx, shape.MarkEvicting(true)); err != nil {
			return err
		}
	}
	copied, err := r.deps.Export(ctx, s.Target.ID, *slots, s.Rate, s.Evicts)
	if marks && (err == nil || !copied) {
		_ = r.change(context.Background(), shape.MarkEvicting(false)) // otherwise the next such job waits for the operator
	}
	return err
}

// shed drops the keys that s leaves behind. It records their number before the move, whose end releases prepare-stop.
func (r *Reconciler) shed(ctx context.Context, s *shape.Step) error {
	if s.Shed.Empty() {
		return nil
	}
	dropped, err := r.deps.Shed(ctx, &s.Shed)
	if dropped > 0 {
		r.deps.Listen(Event{Step: fmt.Sprintf("drop %d keys that do not fit into the other shards", dropped)})
		_ = r.change(context.Background(), s.CountDropped(r.deps.View(), dropped)) // the log has the number too
	}
	return err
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
