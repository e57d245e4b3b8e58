package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/resp"
)

const (
	// SettleTimeout bounds the time for a change to reach all nodes.
	SettleTimeout = 30 * time.Second
	// checkGrace is how long Check waits for a handover or a replica's reconnection to end.
	checkGrace = 3 * time.Second
	// syncGrace replaces it while replicas are synchronizing. It exceeds the default repl-diskless-sync-delay.
	syncGrace = 8 * time.Second
	// checkInterval is the pause between its attempts.
	checkInterval = 250 * time.Millisecond
)

// Cluster is a snapshot of an existing cluster.
type Cluster struct {
	Entry   *Remote            // the node that the operator named
	Nodes   []nodelist.Node    // the members according to entry
	Seen    []manage.Seen      // the view of each member that has an address
	Remotes map[string]*Remote // by node id, for each of seen

	clocks []health.Clock // for each of Seen
}

// Inspect queries the node at addr and every node that it knows. It waits up to timeout for a
// node that is loading. It refuses a cluster that the tools must not change; see Cluster.RequireManaged.
func (s *Session) Inspect(ctx context.Context, addr string, timeout time.Duration) (*Cluster, error) {
	c, err := s.InspectAnyRelease(ctx, addr, timeout)
	if err != nil {
		return nil, err
	}
	if err := c.RequireManaged(); err != nil {
		return nil, err
	}
	return c, nil
}

// InspectAnyRelease is Inspect for the commands that an operator needs before upgrading an old cluster: check, backup and call.
func (s *Session) InspectAnyRelease(ctx context.Context, addr string, timeout time.Duration) (*Cluster, error) {
	entry, err := s.Resolve(ctx, addr)
	if err != nil {
		return nil, err
	}
	return s.Refresh(ctx, &Cluster{Entry: entry}, timeout)
}

// Refresh takes a new snapshot over the connections of an old one.
func (s *Session) Refresh(ctx context.Context, old *Cluster, timeout time.Duration) (c *Cluster, err error) {
	c = &Cluster{Entry: old.Entry, Remotes: map[string]*Remote{}}
	s.Each("querying nodes", []*Remote{c.Entry}, func(_ int, r *Remote) {
		err = r.RetryWhileBusy(ctx, timeout, func() (err error) {
			if c.Nodes, err = r.Nodes(ctx); errors.Is(err, resp.ErrClusterDisabled) {
				if err = r.LeaveEndpoint(ctx); err == nil {
					c.Nodes, err = r.Nodes(ctx)
				}
			}
			return r.detectDamage(ctx, err)
		})
	})
	if _, advised := errors.AsType[*Error](err); advised {
		return nil, err
	}
	if err != nil {
		return nil, Errorf(Advice(&s.Options, err), "%s: %s", c.Entry.Addr, Explain(err))
	}
	var rs []*Remote
	for i := range c.Nodes {
		n := &c.Nodes[i]
		r := old.Remotes[n.ID]
		switch {
		case n.Has("myself"):
			r = c.Entry
			n.Host = cmp.Or(n.Host, r.IP) // a lone node does not know its address
		case n.Has("noaddr") || n.Has("handshake"):
			continue
		case r == nil || r.IP != n.Host || r.Port != n.Port:
			r = s.NewRemote(n.Host, n.Port)
		}
		rs, c.Remotes[n.ID] = append(rs, r), r
		c.Seen = append(c.Seen, manage.Seen{Addr: r.Addr, Want: n.ID})
	}
	members := slices.Clone(c.Nodes)
	c.clocks = make([]health.Clock, len(rs))
	s.Each("querying nodes", rs, func(i int, r *Remote) {
		seen := &c.Seen[i]
		r.membership.Store(&membership{seen.Want, members})
		if manage.Find(members, seen.Want).Has("fail") {
			if err := r.probeHost(ctx); err != nil {
				seen.Err = Explain(err)
				return
			}
		}
		if err := r.RetryWhileBusy(ctx, timeout, func() error { return r.detectDamage(ctx, r.readView(ctx, seen)) }); err != nil {
			seen.Nodes, seen.Err = nil, Explain(err)
			seen.Status.Loading, seen.Status.Damaged = IsLoading(err), errors.Is(err, errDamaged)
		} else if info, clock, err := r.readServer(ctx, seen.Want); err == nil {
			c.clocks[i], seen.Release = clock, info.Release()
			n := manage.Find(c.Nodes, seen.Want)
			n.Zone, n.Witness = info["availability_zone"], seen.Status.Witness
		}
	})
	return c, nil
}

// errDamaged is the LOADING of a node that has failed to load its files. It may pass, because the node can copy its shard.
var errDamaged = fmt.Errorf("damaged data files: %w", resp.ErrLoading)

// detectDamage returns err, or errDamaged if that is its cause.
func (r *Remote) detectDamage(ctx context.Context, err error) error {
	if !IsLoading(err) {
		return err
	}
	info, _ := r.Info(ctx, "INFO", "health")
	if slices.ContainsFunc(health.ParseReport(info).Published, func(f health.Finding) bool { return f.Kind() == health.DataDamaged }) {
		return errDamaged
	}
	return err
}

func (r *Remote) readView(ctx context.Context, seen *manage.Seen) (err error) {
	if seen.Nodes, err = r.Nodes(ctx); err != nil {
		return err
	}
	if seen.Status, err = r.Status(ctx); err != nil && ErrorCode(err) != "NOPERM" {
		return err
	}
	// PING fails with MISCONF exactly when writes do.
	if _, err := r.Call(ctx, QueryTimeout, "PING"); ErrorCode(err) == "MISCONF" {
		seen.Status.PersistError = err.Error()
	}
	return nil
}

// Reachable reports whether a member answered under its own id.
func (c *Cluster) Reachable(id string) bool { return manage.Reachable(c.Seen, id) }

// Live returns the reachable members, without the given ids.
func (c *Cluster) Live(except ...string) (rs []*Remote) {
	for i := range c.Seen {
		if id := c.Seen[i].Want; c.Reachable(id) && !slices.Contains(except, id) {
			rs = append(rs, c.Remotes[id])
		}
	}
	return rs
}

// Status returns the entry node's status.
func (c *Cluster) Status() manage.Status {
	for i := range c.Seen {
		if c.Remotes[c.Seen[i].Want] == c.Entry {
			return c.Seen[i].Status
		}
	}
	return manage.Status{}
}

// Placement returns the members with the unreachable ones marked as failed, so that a plan does
// not rely on a node whose failure the cluster has yet to detect.
func (c *Cluster) Placement() []nodelist.Node {
	nodes := slices.Clone(c.Nodes)
	for i := range nodes {
		if n := &nodes[i]; !c.Reachable(n.ID) {
			n.Flags = append(slices.Clip(n.Flags), "fail")
		}
	}
	return nodes
}

// Myself returns the line of the node that produced a CLUSTER NODES reply.
func Myself(nodes []nodelist.Node) *nodelist.Node {
	for i := range nodes {
		if nodes[i].Has("myself") {
			return &nodes[i]
		}
	}
	return &nodelist.Node{}
}

// Describe converts n, one of nodes, to a result.
func Describe(nodes []nodelist.Node, n *nodelist.Node) Node {
	out := Node{Addr: n.Addr(), ID: n.ID, Role: "primary", Slots: n.Slots.String(), SlotSummary: n.Slots.Brief(), Zone: n.Zone, Witness: n.Witness, Hostname: n.Name}
	if n.Replica() {
		out.Role = "replica"
		if primary := manage.Find(nodes, n.Primary); primary != nil {
			out.Primary = primary.Addr()
		}
	}
	return out
}

// RefreshUntil takes snapshots for up to limit until done accepts one, and returns the last
// complete snapshot. It begins with c itself.
func (s *Session) RefreshUntil(ctx context.Context, c *Cluster, limit time.Duration, done func(*Cluster) bool) *Cluster {
	for end := time.Now().Add(limit); !done(c) && time.Now().Before(end) && Pause(ctx); {
		if next, err := s.Refresh(ctx, c, limit); err == nil && !Expired(ctx) {
			c = next
		}
	}
	return c
}

// Settle waits until judge finds no problem, so that the next command may use any node.
func (s *Session) Settle(ctx context.Context, c *Cluster, judge func([]manage.Seen) *manage.Report) error {
	c, err := s.Refresh(ctx, c, BusyTimeout)
	if err != nil {
		return Errorf("Run sextant cluster check on another node.", "the change was made, but cannot be verified: %v", err)
	}
	c = s.RefreshUntil(ctx, c, SettleTimeout, func(c *Cluster) bool { return judge(c.Seen).OK() })
	if report := judge(c.Seen); !report.OK() {
		return Errorf("Run sextant cluster check for details.", "the change was made, but the cluster is not healthy: %s", report.Problems[0])
	}
	return nil
}

// Check reports the health and the members of the cluster that the node at addr belongs to.
func Check(ctx context.Context, opts Options, addr string) (*manage.Report, []Node, error) {
	s := &Session{Options: opts}
	defer s.Disconnect()
	c, err := s.InspectAnyRelease(ctx, addr, QueryTimeout)
	if err != nil {
		return nil, nil, err
	}
	report := s.judge(ctx, c)
	for start := time.Now(); time.Since(start) < grace(report) && manage.Check(c.Seen).OK(); {
		select {
		case <-time.After(checkInterval):
		case <-ctx.Done():
		}
		next, err := s.Refresh(ctx, c, QueryTimeout)
		if err != nil {
			break
		}
		later := s.judge(ctx, next)
		if Expired(ctx) {
			break
		}
		c, report = next, later
	}
	var members []Node
	for i := range c.Nodes {
		if n := &c.Nodes[i]; c.Remotes[n.ID] != nil {
			members = append(members, Describe(c.Nodes, n))
		}
	}
	return report, members, nil
}

// judge returns the health of a snapshot. If the user may not run INFO, it judges the members' views only.
func (s *Session) judge(ctx context.Context, c *Cluster) *manage.Report {
	o, err := s.observeSnapshot(ctx, c)
	if err != nil {
		report := manage.Diagnose(c.Seen)
		report.Add(health.ObserverLimited.Findingf("", "memory, replication, settings and certificates were not checked: %v", err))
		return report
	}
	_, report := o.Assess()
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
			health.ReplicaLinkDown, health.ReplicaNeverSynced, health.NodeLoading, health.ShapeDegraded, health.EndpointCutOff:
			limit = max(limit, checkGrace)
		}
	}
	return limit
}
