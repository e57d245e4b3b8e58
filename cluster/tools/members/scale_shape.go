package members

import (
	"context"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/shape"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
)

// applyAndDeclare scales a cluster that reconciles its shape. It holds the nodes' own steps back meanwhile, and declares the result
// only after it is reached, so a run that fails or is superseded has no later effect.
func (s *scaling) applyAndDeclare(ctx context.Context) (Scaled, error) {
	holder := s.cluster.Remotes[s.leaders[0]].Clone()
	defer holder.Disconnect()
	// A short hold proves that the user may declare the result, and that the plan is current.
	if err := shapeCommand(ctx, holder, "HOLD", 1, s.shape.Version); session.ErrorCode(err) == "NOPERM" && s.shape.Version == 0 {
		return s.apply(ctx)
	} else if err != nil {
		return Scaled{}, session.Errorf("Nothing was changed.", "%s: %s", holder.Addr, session.Explain(err))
	}
	staying := *s.cluster
	staying.Entry = holder
	release, err := staying.HoldShape(ctx)
	if err != nil {
		return Scaled{}, err
	}
	running, end := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for sleep.For(running, time.Second) {
			if info, _ := holder.Info(running, "CLUSTER", "INFO"); shapeOf(info).Version > s.shape.Version {
				end(resp.Errorf("SUPERSEDED %v", shape.ErrSuperseded))
			}
		}
	})
	result, err := s.apply(running)
	end(nil)
	watcher.Wait()
	if cause := context.Cause(running); session.ErrorCode(cause) != "" {
		err = cause
	}
	if err == nil {
		err = declare(ctx, holder, s.shape.Version, s.reached(len(result.Nodes)), s.Move.Rate, false)
	}
	release()
	if err != nil {
		return Scaled{}, err
	}
	s.awaitSteps(ctx, holder)
	if s.update(ctx) == nil {
		result.Nodes = s.members()
	}
	return result, nil
}

// reached returns the shape of the scaled cluster. Only the operator changes the number of replicas, because a node may still arrive.
func (s *scaling) reached(nodes int) Shape {
	result := Shape{Shards: s.Shards, Replicas: s.Replicas}
	if s.Replicas == AllNodes {
		result.Replicas = s.shape.Replicas
	}
	result.Spares = max(nodes-result.nodes(), 0)
	return result
}

// awaitSteps waits while the nodes improve the placement.
func (s *scaling) awaitSteps(ctx context.Context, r *session.Remote) {
	for {
		info, _ := r.Info(ctx, "CLUSTER", "INFO")
		st := shapeOf(session.Vitals(info))
		if st.State != "changing" || !sleep.For(ctx, shapePoll) {
			return
		}
		s.ReportProgress(st.NextStep, 0, 1)
	}
}
