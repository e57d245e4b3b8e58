package reconcile

import (
	"context"
	"errors"
	"fmt"
	"time"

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
		if err := r.shed(ctx, s); err != nil {
			return err
		}
		var job slot.Set
		for _, x := range s.Slots {
			job.Add(x)
		}
		return r.deps.Export(ctx, s.Target.ID, job, s.Rate, s.Evicts)
	}
	return nil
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
