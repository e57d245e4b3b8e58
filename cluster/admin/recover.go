package admin

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/manage"
)

// defaultNodeTimeout is assumed if a node does not reveal its cluster-node-timeout.
const defaultNodeTimeout = 15 * time.Second

// failoverTimeout is ample time for the cluster to detect a failure and elect a replica.
func (c *cluster) failoverTimeout(ctx context.Context) time.Duration {
	nodeTimeout := defaultNodeTimeout
	if millis, err := strconv.Atoi(c.entry.setting(ctx, "cluster-node-timeout")); err == nil {
		nodeTimeout = time.Duration(millis) * time.Millisecond
	}
	return 2*nodeTimeout + 3*time.Second
}

// awaitFailureDetection waits until the cluster has noticed the nodes that we cannot reach. Before
// that, it cannot tell whether it has lost its quorum.
func (s *session) awaitFailureDetection(ctx context.Context, c *cluster) *cluster {
	if c.status().Protocol < 2 {
		return c
	}
	return s.refreshUntil(ctx, c, c.failoverTimeout(ctx), func(c *cluster) bool {
		decided := 0
		for i := range c.seen {
			if id := c.seen[i].Want; c.reachable(id) || manage.Gone(c.seen, id) {
				decided++
			}
		}
		if decided < len(c.seen) {
			s.progress("waiting for failure detection", decided, len(c.seen))
		}
		return decided == len(c.seen)
	})
}

func (s *session) planRecovery(c *cluster, r *manage.Recovery, o MoveOptions) *Plan[Fixed] {
	plan := &Plan[Fixed]{session: s}
	if c.status().Isolated {
		plan.warnf("%s has not reached another member since it started, so they may be running at new addresses. "+
			"In that case stop here, and send it CLUSTER MEET NEW_IP NEW_PORT for each of them, which loses nothing.", c.entry.addr)
	}
	plan.warnf("The cluster has lost its quorum. Continue only if the missing voters are gone for good: %s.", strings.Join(r.MissingVoters, ", "))
	plan.warnf("If they are only cut off from this network, recovery creates two clusters that both accept writes. If they can be started, start them instead.")
	plan.warnf("Writes that did not reach a surviving node are lost. Do not start the removed nodes again with their old nodes.conf.")
	if !r.LostSlots.Empty() {
		plan.warnf("No copy of slots %s survives: ALL THEIR KEYS ARE LOST. To restore them from a backup instead, stop here, "+
			"send CLUSTER VOTERS RECOVER, and use sextant cluster del-node --drop-slots.", r.LostSlots.Brief())
	}
	plan.stepf("%s: form a new quorum from the %d of %d nodes that are reachable", c.entry.addr, len(c.live()), len(c.nodes))
	for _, n := range r.Failovers {
		plan.stepf("promote a replica of %s for slots %s", n.Addr(), n.Slots.Brief())
	}
	for _, n := range r.Gone {
		plan.stepf("remove %s (%s)", n.Addr(), n.ID)
	}
	if !r.LostSlots.Empty() {
		plan.stepf("assign slots %s, empty, to the surviving primaries", r.LostSlots.Brief())
	}
	plan.apply = func(ctx context.Context) (Fixed, error) {
		start := time.Now()
		if err := s.recoverQuorum(ctx, c, r); err != nil {
			return Fixed{}, Errorf("sextant cluster check shows what is left to do.", "%v", err)
		}
		recovered, err := s.refresh(ctx, c, busyTimeout)
		if err != nil {
			return Fixed{}, err
		}
		repairs, err := s.planRepairs(ctx, recovered, o)
		if err != nil {
			return Fixed{}, err
		}
		result, err := repairs.apply(ctx)
		result.Steps, result.Seconds = slices.Concat(plan.Steps, result.Steps), time.Since(start).Seconds()
		return result, err
	}
	return plan
}

// recoverQuorum leaves a cluster that consists of the survivors, with the lost slots unassigned.
func (s *session) recoverQuorum(ctx context.Context, c *cluster, r *manage.Recovery) (err error) {
	failover, survivors := c.failoverTimeout(ctx), c.live()
	if err := s.verifyStillGone(ctx, c, r.Gone...); err != nil {
		return err
	}
	// The node replies TRYAGAIN until the leases that the missing voters granted have expired.
	s.each("recovering the quorum", []*remote{c.entry}, func(_ int, entry *remote) {
		err = entry.retryWhileBusy(ctx, busyTimeout+3*failover, func() error { return entry.do(ctx, "CLUSTER", "VOTERS", "RECOVER") })
	})
	if err != nil {
		return errors.New("CLUSTER VOTERS RECOVER failed on " + c.entry.addr + ": " + explain(err))
	}
	if err := s.verifyStillGone(ctx, c, r.Gone...); err != nil {
		return err
	}
	for _, n := range r.Failovers {
		if err := s.replacePrimary(ctx, c, n); err != nil {
			return err
		}
	}
	var gone []string
	for _, n := range r.Gone {
		gone = append(gone, n.ID)
	}
	ctx, cancel := context.WithTimeout(ctx, settleTimeout+failover)
	defer cancel()
	return s.await(ctx, "removing lost nodes", survivors, forgot(gone...))
}

// verifyStillGone fails if a node whose data the plan gives up has returned since the plan was made.
func (s *session) verifyStillGone(ctx context.Context, c *cluster, gone ...*manage.Node) error {
	c, err := s.refresh(ctx, c, busyTimeout)
	if err != nil {
		return err
	}
	for _, n := range gone {
		if c.reachable(n.ID) || !manage.Gone(c.seen, n.ID) {
			return Errorf("Run sextant cluster check.", "%s is back, so the plan is out of date; no node was removed", n.Addr())
		}
	}
	return nil
}

// replacePrimary promotes a replica of a primary that is gone for good. A replica that has not
// synchronized since it started does not stand for election by itself. FORCE makes it stand, and
// TAKEOVER promotes it if the voters refuse.
func (s *session) replacePrimary(ctx context.Context, c *cluster, dead *manage.Node) (err error) {
	for _, mode := range []string{"FORCE", "TAKEOVER"} {
		if replica := c.successor(ctx, dead.ID); replica != nil {
			_ = s.run(ctx, replica, "CLUSTER", "FAILOVER", mode) // it may have been elected meanwhile; await decides
		}
		attempt, cancel := context.WithTimeout(ctx, c.failoverTimeout(ctx))
		err = s.await(attempt, "replacing "+dead.Addr(), c.live(), failedOver(dead.ID))
		cancel()
		if err == nil || expired(ctx) {
			break
		}
	}
	return err
}

// successor returns the most advanced replica of a primary, or nil if one has been promoted already.
func (c *cluster) successor(ctx context.Context, primary string) (best *remote) {
	var bestOffset int64
	for _, n := range manage.SurvivingReplicas(c.seen, c.nodes, primary) {
		info, err := c.remotes[n.ID].info(ctx, "INFO", "replication")
		if info["role"] == "master" {
			return nil
		}
		if offset, _ := strconv.ParseInt(info["slave_repl_offset"], 10, 64); err == nil && (best == nil || offset > bestOffset) {
			best, bestOffset = c.remotes[n.ID], offset
		}
	}
	return best
}
