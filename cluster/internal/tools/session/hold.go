package session

import (
	"context"
	"strconv"
	"sync"
	"time"
)

const (
	// holdLease is how long a hold outlasts a tool that was killed.
	holdLease   = 30 * time.Second
	holdRenewal = time.Second
	// holdHandover is how long it outlasts a tool that has finished. The cluster has one hold, which another tool may still renew.
	holdHandover = 3 * holdRenewal
)

// HoldShape keeps a self-forming cluster from moving slots or replicas until the caller releases it. It does nothing on other
// clusters, or if the user may not run CLUSTER SHAPE.
func (c *Cluster) HoldShape(ctx context.Context) (release func()) {
	h := &shapeHold{nodes: []*Remote{c.Entry.Clone()}}
	for _, r := range c.Live() {
		h.nodes = append(h.nodes, r.Clone())
	}
	if !h.renew(ctx, holdLease) {
		h.nodes[0].Disconnect()
		return func() {}
	}
	ctx = context.WithoutCancel(ctx) // the rollback of an interrupted tool also depends on the slot map
	running, stop := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		for Sleep(running, holdRenewal) {
			h.renew(ctx, holdLease)
		}
	})
	return func() {
		stop()
		renewer.Wait()
		h.renew(ctx, holdHandover)
		h.nodes[0].Disconnect()
	}
}

// shapeHold keeps a hold on the first of its nodes. A hold is void while its node is down, so an error moves it to the next node.
// One goroutine uses it at a time.
type shapeHold struct{ nodes []*Remote }

// renew returns false if the cluster cannot be held. It names the current version, so the hold outlasts a new declaration.
func (h *shapeHold) renew(ctx context.Context, lease time.Duration) bool {
	r := h.nodes[0]
	info, err := r.Info(ctx, "CLUSTER", "INFO")
	if err == nil && info["cluster_formation_state"] == "" {
		return false
	}
	if err == nil {
		_, err = r.Call(ctx, QueryTimeout, "CLUSTER", "SHAPE", "HOLD", strconv.Itoa(int(lease.Seconds())), info["cluster_shape_version"])
	}
	if err != nil {
		r.Disconnect()
		h.nodes = append(h.nodes[1:], r)
	}
	return ErrorCode(err) != "NOPERM"
}
