package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/membership/health"
	"github.com/sextantdb/sextant/cluster/manage"
)

const (
	// settleTimeout bounds the time for a change to reach all nodes.
	settleTimeout = 30 * time.Second
	// checkGrace is how long Check waits for a handover or a replica's reconnection to end.
	checkGrace = 3 * time.Second
	// syncGrace replaces it while replicas are synchronizing. It exceeds the default repl-diskless-sync-delay.
	syncGrace = 8 * time.Second
	// checkInterval is the pause between its attempts.
	checkInterval = 250 * time.Millisecond
)

// cluster is a snapshot of an existing cluster.
type cluster struct {
	entry   *remote            // the node that the operator named
	nodes   []manage.Node      // the members according to entry
	seen    []manage.Seen      // the view of each member that has an address
	remotes map[string]*remote // by node id, for each of seen
}

// inspect queries the node at addr and every node that it knows. It waits up to patience for a
// node that is loading.
func (s *session) inspect(ctx context.Context, addr string, patience time.Duration) (*cluster, error) {
	entry, err := s.resolve(ctx, addr)
	if err != nil {
		return nil, err
	}
	return s.refresh(ctx, &cluster{entry: entry}, patience)
}

// refresh takes a new snapshot over the connections of an old one.
func (s *session) refresh(ctx context.Context, old *cluster, patience time.Duration) (c *cluster, err error) {
	c = &cluster{entry: old.entry, remotes: map[string]*remote{}}
	s.each("querying nodes", []*remote{c.entry}, func(_ int, r *remote) {
		err = r.retryWhileBusy(ctx, patience, func() (err error) {
			if c.nodes, err = r.nodes(ctx); err != nil && strings.Contains(err.Error(), "cluster support disabled") {
				if err = r.leaveEndpoint(ctx); err == nil {
					c.nodes, err = r.nodes(ctx)
				}
			}
			return err
		})
	})
	if _, advised := errors.AsType[*Error](err); advised {
		return nil, err
	}
	if err != nil {
		return nil, Errorf(s.advice(err), "%s: %s", c.entry.addr, explain(err))
	}
	var rs []*remote
	for i := range c.nodes {
		n := &c.nodes[i]
		r := old.remotes[n.ID]
		switch {
		case n.Has("myself"):
			r = c.entry
			n.Host = cmp.Or(n.Host, r.ip) // a lone node does not know its address
		case n.Has("noaddr") || n.Has("handshake"):
			continue
		case r == nil || r.ip != n.Host || r.port != n.Port:
			r = s.newRemote(n.Host, n.Port)
		}
		rs, c.remotes[n.ID] = append(rs, r), r
		c.seen = append(c.seen, manage.Seen{Addr: r.addr, Want: n.ID})
	}
	s.each("querying nodes", rs, func(i int, r *remote) {
		seen := &c.seen[i]
		if err := r.retryWhileBusy(ctx, patience, func() error { return r.readView(ctx, seen) }); err != nil {
			seen.Nodes, seen.Err = nil, explain(err)
		} else if info, err := r.info(ctx, "INFO", "server"); err == nil {
			n := manage.Find(c.nodes, seen.Want)
			n.Zone, n.Witness = info["availability_zone"], seen.Status.Witness
			if !n.Witness && !n.Replica() && n.Slots.Empty() { // release 0.2.0 does not report it in CLUSTER INFO
				n.Witness = r.setting(ctx, "cluster-witness") == "yes"
			}
		}
	})
	return c, nil
}

func (r *remote) readView(ctx context.Context, seen *manage.Seen) (err error) {
	if seen.Nodes, err = r.nodes(ctx); err != nil {
		return err
	}
	if seen.Status, err = r.status(ctx); err != nil && errorCode(err) != "NOPERM" {
		return err
	}
	// PING fails with MISCONF exactly when writes do.
	if _, err := r.call(ctx, queryTimeout, "PING"); errorCode(err) == "MISCONF" {
		seen.Status.PersistError = err.Error()
	}
	return nil
}

// reachable reports whether a member answered under its own id.
func (c *cluster) reachable(id string) bool { return manage.Reachable(c.seen, id) }

// live returns the reachable members, without the given ids.
func (c *cluster) live(except ...string) (rs []*remote) {
	for i := range c.seen {
		if id := c.seen[i].Want; c.reachable(id) && !slices.Contains(except, id) {
			rs = append(rs, c.remotes[id])
		}
	}
	return rs
}

// status returns the entry node's status.
func (c *cluster) status() manage.Status {
	for i := range c.seen {
		if c.remotes[c.seen[i].Want] == c.entry {
			return c.seen[i].Status
		}
	}
	return manage.Status{}
}

// placement returns the members with the unreachable ones marked as failed, so that a plan does
// not rely on a node whose failure the cluster has yet to detect.
func (c *cluster) placement() []manage.Node {
	nodes := slices.Clone(c.nodes)
	for i := range nodes {
		if n := &nodes[i]; !c.reachable(n.ID) {
			n.Flags = append(slices.Clip(n.Flags), "fail")
		}
	}
	return nodes
}

// myself returns the line of the node that produced a CLUSTER NODES reply.
func myself(nodes []manage.Node) *manage.Node {
	for i := range nodes {
		if nodes[i].Has("myself") {
			return &nodes[i]
		}
	}
	return &manage.Node{}
}

// describe converts n, one of nodes, to a result.
func describe(nodes []manage.Node, n *manage.Node) Node {
	out := Node{Addr: n.Addr(), ID: n.ID, Role: "primary", Slots: n.Slots.String(), SlotSummary: n.Slots.Brief(), Zone: n.Zone, Witness: n.Witness, Hostname: n.Name}
	if n.Replica() {
		out.Role = "replica"
		if primary := manage.Find(nodes, n.Primary); primary != nil {
			out.Primary = primary.Addr()
		}
	}
	return out
}

// refreshUntil takes snapshots for up to limit until done accepts one, and returns the last
// complete snapshot. It begins with c itself.
func (s *session) refreshUntil(ctx context.Context, c *cluster, limit time.Duration, done func(*cluster) bool) *cluster {
	for end := time.Now().Add(limit); !done(c) && time.Now().Before(end) && pause(ctx); {
		if next, err := s.refresh(ctx, c, limit); err == nil && !expired(ctx) {
			c = next
		}
	}
	return c
}

// settle waits until judge finds no problem, so that the next command may use any node.
func (s *session) settle(ctx context.Context, c *cluster, judge func([]manage.Seen) *manage.Report) error {
	c, err := s.refresh(ctx, c, busyTimeout)
	if err != nil {
		return Errorf("Run sextant cluster check on another node.", "the change was made, but cannot be verified: %v", err)
	}
	c = s.refreshUntil(ctx, c, settleTimeout, func(c *cluster) bool { return judge(c.seen).OK() })
	if report := judge(c.seen); !report.OK() {
		return Errorf("Run sextant cluster check for details.", "the change was made, but the cluster is not healthy: %s", report.Problems[0])
	}
	return nil
}

// Check reports the health and the members of the cluster that the node at addr belongs to.
func Check(ctx context.Context, opts Options, addr string) (*manage.Report, []Node, error) {
	s := &session{Options: opts}
	defer s.disconnect()
	c, err := s.inspect(ctx, addr, queryTimeout)
	if err != nil {
		return nil, nil, err
	}
	report := s.judge(ctx, c)
	for start := time.Now(); time.Since(start) < grace(report) && manage.Check(c.seen).OK(); {
		select {
		case <-time.After(checkInterval):
		case <-ctx.Done():
		}
		next, err := s.refresh(ctx, c, queryTimeout)
		if err != nil {
			break
		}
		later := s.judge(ctx, next)
		if expired(ctx) {
			break
		}
		c, report = next, later
	}
	var members []Node
	for i := range c.nodes {
		if n := &c.nodes[i]; c.remotes[n.ID] != nil {
			members = append(members, describe(c.nodes, n))
		}
	}
	return report, members, nil
}

// judge returns the health of a snapshot. If the user may not run INFO, it judges the members' views only.
func (s *session) judge(ctx context.Context, c *cluster) *manage.Report {
	o, err := s.observeSnapshot(ctx, c)
	if err != nil {
		report := manage.Diagnose(c.seen)
		report.Add(health.ObserverLimited.Findingf("", "memory, replication, settings and certificates were not checked: %v", err))
		return report
	}
	_, report := o.assess()
	return report
}

// grace returns how long to wait for the problems of a report, which a healthy cluster may show for a moment after a change.
func grace(report *manage.Report) time.Duration {
	var limit time.Duration
	for _, f := range report.Findings {
		switch f.Kind() {
		case health.ReplicaSyncing:
			limit = syncGrace
		case health.SlotsUnavailable, health.ClusterDown, health.NotServing, health.NodeCutOff, health.QuorumLost, health.RefusesNoReplicas,
			health.ReplicaLinkDown, health.ReplicaNeverSynced, health.NodeLoading, health.ShapeDegraded:
			limit = max(limit, checkGrace)
		}
	}
	return limit
}
