package members

import (
	"context"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/tools/session"
)

// holdSeconds is how long the nodes take no steps of their own after a run of PlanScale has ended without notice.
const holdSeconds = 30

// applyAndDeclare scales a cluster that reconciles its shape. It holds the nodes' own steps back meanwhile, and declares the result
// only after it is reached, so a run that fails or is superseded has no later effect.
func (s *scaling) applyAndDeclare(ctx context.Context) (Scaled, error) {
	leader := s.cluster.Remotes[s.leaders[0]]
	holder := &session.Remote{Addr: leader.Addr, IP: leader.IP, Port: leader.Port, Opts: leader.Opts}
	defer holder.Disconnect()
	hold := func(ctx context.Context, seconds int64) error {
		return shapeCommand(ctx, holder, "HOLD", seconds, s.shape.Version)
	}
	if err := hold(ctx, holdSeconds); session.ErrorCode(err) == "NOPERM" && s.shape.Version == 0 {
		return s.apply(ctx)
	} else if err != nil {
		return Scaled{}, session.Errorf("Nothing was changed.", "%s: %s", holder.Addr, session.Explain(err))
	}
	running, end := context.WithCancelCause(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		for sleepFor(running, 2*time.Second) {
			if err := hold(running, holdSeconds); session.ErrorCode(err) == "SUPERSEDED" {
				end(err)
			}
		}
	})
	result, err := s.apply(running)
	end(nil)
	renewer.Wait()
	if cause := context.Cause(running); session.ErrorCode(cause) != "" {
		err = cause
	}
	if err == nil {
		err = declare(ctx, holder, s.shape.Version, s.reached(len(result.Nodes)), s.Move.Rate, false)
	}
	_ = hold(context.WithoutCancel(ctx), 0) // otherwise it expires
	if err != nil {
		return Scaled{}, err
	}
	s.awaitSteps(ctx, holder)
	if s.update(ctx) == nil {
		result.Nodes = s.members()
	}
	return result, nil
}

// reached returns the shape of the scaled cluster.
func (s *scaling) reached(nodes int) Shape {
	return Shape{Shards: s.Shards, Replicas: nodes/s.Shards - 1, Spares: nodes % s.Shards}
}

// awaitSteps waits while the nodes improve the placement.
func (s *scaling) awaitSteps(ctx context.Context, r *session.Remote) {
	for {
		info, _ := r.Info(ctx, "CLUSTER", "INFO")
		st := shapeOf(session.Vitals(info))
		if st.State != "changing" || !sleepFor(ctx, shapePoll) {
			return
		}
		s.ReportProgress(st.NextStep, 0, 1)
	}
}
