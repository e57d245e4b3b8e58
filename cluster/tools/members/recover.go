package members

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/plural"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

// defaultNodeTimeout is assumed if a node does not reveal its cluster-node-timeout.
const defaultNodeTimeout = 15 * time.Second

// failoverTimeout is ample time for the cluster to detect a failure and elect a replica.
func failoverTimeout(ctx context.Context, c *session.Cluster) time.Duration {
	nodeTimeout := defaultNodeTimeout
	if millis, err := strconv.Atoi(c.Entry.Setting(ctx, "cluster-node-timeout")); err == nil {
		nodeTimeout = time.Duration(millis) * time.Millisecond
	}
	return 2*nodeTimeout + 3*time.Second
}

// awaitFailureDetection waits until the cluster has noticed the nodes that we cannot reach. Before
// that, it cannot tell whether it has lost its quorum.
func awaitFailureDetection(ctx context.Context, s *session.Session, c *session.Cluster) *session.Cluster {
	if c.Status().Protocol < 2 {
		return c
	}
	return s.RefreshUntil(ctx, c, failoverTimeout(ctx, c), func(c *session.Cluster) bool {
		decided := 0
		for i := range c.Seen {
			if id := c.Seen[i].Want; c.Reachable(id) || manage.Gone(c.Seen, id) {
				decided++
			}
		}
		if decided < len(c.Seen) {
			s.ReportProgress("waiting for failure detection", decided, len(c.Seen))
		}
		return decided == len(c.Seen)
	})
}

// restoreAdvice lists all of the lost slots, because the cluster keeps no record of them.
func restoreAdvice(lost *slot.Set) string {
	return "If the cluster has a standby, back that up first, because it will drop those keys too. To refill them from a backup, run: sextant cluster restore ENTRY BACKUP --lost-slots " + strings.ReplaceAll(lost.String(), " ", ",")
}

func planRecovery(s *session.Session, c *session.Cluster, r *manage.Recovery, o MoveOptions) *session.Plan[Fixed] {
	plan := &session.Plan[Fixed]{Session: s}
	if c.Status().Isolated {
		plan.Warnf("%s has not reached another member since it started, so they may be running at new addresses. "+
			"In that case stop here, and send it CLUSTER MEET NEW_IP NEW_PORT for each of them, which loses nothing.", c.Entry.Addr)
	}
	plan.Warnf("The cluster has lost its quorum. Continue only if the missing voters are gone for good: %s.", strings.Join(r.MissingVoters, ", "))
	plan.Warnf("If they are only cut off from this network, recovery creates two clusters that both accept writes. If they can be started, start them instead.")
	plan.Warnf("Writes that did not reach a surviving node are lost. Do not start the removed nodes again with their old nodes.conf.")
	if !r.LostSlots.Empty() {
		plan.Warnf("No running node has slots %s: THEY COME BACK EMPTY. If a disk of their shard survives, stop here and start its node. %s",
			r.LostSlots.Brief(), restoreAdvice(&r.LostSlots))
	}
	plan.Stepf("%s: form a new quorum from the %d of %d nodes that are reachable", c.Entry.Addr, len(c.Live()), len(c.Nodes))
	for _, n := range r.Failovers {
		plan.Stepf("promote a replica of %s for slots %s", n.Addr(), n.Slots.Brief())
	}
	for _, n := range r.Gone {
		plan.Stepf("remove %s (%s)", n.Addr(), n.ID)
	}
	if !r.LostSlots.Empty() {
		plan.Stepf("assign slots %s, empty, to the surviving primaries", r.LostSlots.Brief())
	}
	plan.Askf("Remove %s for good, and give up the data that only they have?", plural.Count(len(r.Gone), "node"))
	plan.Run = func(ctx context.Context) (Fixed, error) {
		start := time.Now()
		if err := recoverQuorum(ctx, s, c, r); err != nil {
			return Fixed{}, session.Errorf("sextant cluster check shows what is left to do.", "%v", err)
		}
		recovered, err := s.Refresh(ctx, c, session.BusyTimeout)
		if err != nil {
			return Fixed{}, err
		}
		repairs, err := planRepairs(ctx, s, recovered, o)
		if err != nil {
			return Fixed{}, err
		}
		result, err := repairs.Run(ctx)
		result.Steps, result.Seconds = slices.Concat(plan.Steps, result.Steps), time.Since(start).Seconds()
		return result, err
	}
	return plan
}

// recoverQuorum leaves a cluster that consists of the survivors, with the lost slots unassigned.
func recoverQuorum(ctx context.Context, s *session.Session, c *session.Cluster, r *manage.Recovery) (err error) {
	failover, survivors := failoverTimeout(ctx, c), c.Live()
	if err := verifyStillGone(ctx, s, c, r.Gone...); err != nil {
		return err
	}
	// The node replies TRYAGAIN until the leases that the missing voters granted have expired.
	s.Each("recovering the quorum", []*session.Remote{c.Entry}, func(_ int, entry *session.Remote) {
		err = entry.RetryWhileBusy(ctx, session.BusyTimeout+3*failover, func() error { return entry.Do(ctx, "CLUSTER", "VOTERS", "RECOVER") })
	})
	if err != nil {
		return errors.New("CLUSTER VOTERS RECOVER failed on " + c.Entry.Addr + ": " + session.Explain(err))
	}
	if err := verifyStillGone(ctx, s, c, r.Gone...); err != nil {
		return err
	}
	for _, n := range r.Failovers {
		if err := replacePrimary(ctx, s, c, n); err != nil {
			return err
		}
	}
	var gone []string
	for _, n := range r.Gone {
		gone = append(gone, n.ID)
	}
	ctx, cancel := context.WithTimeout(ctx, session.SettleTimeout+failover)
	defer cancel()
	return s.Await(ctx, "removing lost nodes", survivors, forgot(gone...))
}

// verifyStillGone fails if a node whose data the plan gives up has returned since the plan was made.
func verifyStillGone(ctx context.Context, s *session.Session, c *session.Cluster, gone ...*nodelist.Node) error {
	c, err := s.Refresh(ctx, c, session.BusyTimeout)
	if err != nil {
		return err
	}
	for _, n := range gone {
		if c.Reachable(n.ID) || !manage.Gone(c.Seen, n.ID) {
			return session.Errorf("Run sextant cluster check.", "%s is back, so the plan is out of date; no node was removed", n.Addr())
		}
	}
	return nil
}

// replacePrimary promotes a replica of a primary that is gone for good. A replica that has not
// synchronized since it started does not stand for election by itself. FORCE makes it stand, and
// TAKEOVER promotes it if the voters refuse.
func replacePrimary(ctx context.Context, s *session.Session, c *session.Cluster, dead *nodelist.Node) (err error) {
	for _, mode := range []string{"FORCE", "TAKEOVER"} {
		if replica := successorOf(ctx, c, dead.ID); replica != nil {
			_ = s.Run(ctx, replica, "CLUSTER", "FAILOVER", mode) // it may have been elected meanwhile; await decides
		}
		attempt, cancel := context.WithTimeout(ctx, failoverTimeout(ctx, c))
		err = s.Await(attempt, "replacing "+dead.Addr(), c.Live(), failedOver(dead.ID))
		cancel()
		if err == nil || session.Expired(ctx) {
			break
		}
	}
	return err
}

// successorOf returns the most advanced replica of a primary, or nil if one has been promoted already. Unlike bestReplica, it includes
// replicas that must not fail over by themselves, because the primary is gone for good and they may hold the only copy.
func successorOf(ctx context.Context, c *session.Cluster, primary string) (best *session.Remote) {
	var bestOffset int64
	for _, n := range manage.SurvivingReplicas(c.Seen, c.Nodes, primary) {
		info, err := c.Remotes[n.ID].Info(ctx, "INFO", "replication")
		if info["role"] == "master" {
			return nil
		}
		if offset, _ := strconv.ParseInt(info["slave_repl_offset"], 10, 64); err == nil && (best == nil || offset > bestOffset) {
			best, bestOffset = c.Remotes[n.ID], offset
		}
	}
	return best
}
