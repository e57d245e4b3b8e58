package session

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/sleep"
)

const (
	// holdLease is how long a hold outlasts a tool that was killed.
	holdLease   = 30 * time.Second
	holdRenewal = time.Second
	// holdHandover is how long it outlasts a tool that has finished. The cluster has one hold, which another tool may still renew.
	holdHandover = 3 * holdRenewal
)

// HoldShape makes p.Run hold the shape of c. It warns if the user may not do that.
func (p *Plan[R]) HoldShape(ctx context.Context, c *Cluster) {
	if info, _ := c.Entry.Info(ctx, "CLUSTER", "INFO"); info["cluster_shape_state"] != "" {
		// Without its arguments, the action has no effect.
		if _, err := c.Entry.Call(ctx, QueryTimeout, "CLUSTER", "SHAPE", "HOLD"); ErrorCode(err) == "NOPERM" {
			p.Warnf("the nodes may move slots while this command runs, because its user may not run CLUSTER SHAPE")
		}
	}
	run := p.Run
	p.Run = func(ctx context.Context) (none R, _ error) {
		release, err := c.HoldShape(ctx)
		if err != nil {
			return none, err
		}
		defer release()
		return run(ctx)
	}
}

// HoldShape keeps a self-forming cluster from moving slots or replicas until the caller releases it. It does nothing on other
// clusters, or if the user may not run CLUSTER SHAPE.
func (c *Cluster) HoldShape(ctx context.Context) (release func(), _ error) {
	h := &shapeHold{nodes: []*Remote{c.Entry.Clone()}}
	for _, r := range c.Live() {
		h.nodes = append(h.nodes, r.Clone())
	}
	if err := h.acquire(ctx); errors.Is(err, errNoShape) || ErrorCode(err) == "NOPERM" {
		return func() {}, nil
	} else if err != nil {
		return nil, Errorf("Nothing was changed. See sextant cluster status, and run the command again.", "no node grants a hold on the shape: %s", Explain(err))
	}
	ctx = context.WithoutCancel(ctx) // the rollback of an interrupted tool also depends on the slot map
	running, stop := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		for sleep.For(running, holdRenewal) {
			_ = h.renew(ctx, holdLease) // the next node is asked within the lease
		}
	})
	return func() {
		stop()
		renewer.Wait()
		_ = h.renew(ctx, holdHandover) // the lease expires in any case
		h.nodes[0].Disconnect()
	}, nil
}

// shapeHold keeps a hold on the first of its nodes. A hold is void while its node is down, so an error moves it to the next node.
// One goroutine uses it at a time.
type shapeHold struct{ nodes []*Remote }

var errNoShape = errors.New("the cluster is not self-forming")

// acquire asks each node in turn. It also succeeds if the nodes take no steps for now, because they lack a quorum. A renewal
// takes the hold when that changes.
func (h *shapeHold) acquire(ctx context.Context) (err error) {
	idle := false
	for range h.nodes {
		if err = h.renew(ctx, holdLease); err == nil || errors.Is(err, errNoShape) || ErrorCode(err) == "NOPERM" {
			return err
		}
		idle = idle || ErrorCode(err) == "CLUSTERDOWN" || ErrorCode(err) == "ERR"
	}
	if idle {
		return nil
	}
	return err
}

// renew names the current version, so the hold outlasts a new declaration.
func (h *shapeHold) renew(ctx context.Context, lease time.Duration) error {
	r := h.nodes[0]
	info, err := r.Info(ctx, "CLUSTER", "INFO")
	if err == nil && info["cluster_formation_state"] == "" {
		err = errNoShape
	} else if err == nil {
		version := cmp.Or(info["cluster_shape_version"], "0")
		_, err = r.Call(ctx, QueryTimeout, "CLUSTER", "SHAPE", "HOLD", strconv.Itoa(int(lease.Seconds())), version)
	}
	if err != nil {
		r.Disconnect()
		h.nodes = append(h.nodes[1:], r)
	}
	return err
}
