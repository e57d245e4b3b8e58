package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/tolerance"
	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/store/slot"
)

type (
	// Tolerance says which failures a cluster survives in its current state.
	Tolerance = tolerance.Report
	// Verdict is the prediction for one node, host or zone.
	Verdict = tolerance.Verdict
)

// ClusterStatus describes a cluster at one moment.
type ClusterStatus struct {
	Time       time.Time         `json:"time"`
	State      string            `json:"state"` // "healthy", "degraded" (all slots are served) or "down"
	Nodes      []NodeStatus      `json:"nodes"` // by shard, each primary before its replicas
	Migrations []MigrationStatus `json:"migrations"`
	Problems   []string          `json:"problems"`
	Warnings   []string          `json:"warnings"`
	Advice     []string          `json:"next_steps,omitempty"`
	Tolerance  Tolerance         `json:"tolerance"`
}

// NodeStatus describes one member.
type NodeStatus struct {
	Node
	Shard     int    `json:"shard"`  // numbered from 1 by lowest slot; 0 if the shard has no slots
	Health    string `json:"health"` // "ok", "syncing", "link-down", "suspected", "unreachable" or "failed"
	SlotCount int    `json:"slot_count"`
	Votes     int    `json:"votes"`
	*Usage           // nil if the node did not answer
}

// Usage holds the figures that a node reports about itself.
type Usage struct {
	Version   string `json:"version"`
	Keys      int64  `json:"keys"`
	Memory    int64  `json:"used_memory"`
	MaxMemory int64  `json:"maxmemory"`
	OpsPerSec int64  `json:"ops_per_sec"`
	LagBytes  *int64 `json:"lag_bytes,omitempty"` // set for a replica that is connected to its primary
}

// Monitor reads the status of a cluster repeatedly. After the first success it no longer depends
// on the entry node. It is not safe for concurrent use.
type Monitor struct {
	session session
	addr    string
	last    *observation
}

// NewMonitor returns a Monitor for the cluster of the node at addr.
func NewMonitor(opts Options, addr string) *Monitor {
	return &Monitor{session: session{Options: opts}, addr: addr}
}

// Status queries all members.
func (m *Monitor) Status(ctx context.Context) (_ *ClusterStatus, err error) {
	// Between calls, a node may restart or close an idle connection.
	defer m.session.disconnect()
	var o *observation
	if m.last == nil {
		o, err = m.session.observeAt(ctx, m.addr)
	} else {
		m.session.remotes = slices.Collect(maps.Values(m.last.remotes))
		o, err = m.session.observe(ctx, m.last.cluster)
	}
	if err != nil {
		return nil, err
	}
	m.last = o
	report := o.diagnose()
	status := &ClusterStatus{Time: time.Now(), State: "healthy", Nodes: o.members(), Migrations: m.session.migrations(ctx, o),
		Problems: report.Problems, Warnings: append(report.Warnings, o.reachabilityWarnings()...), Advice: report.Advice, Tolerance: tolerance.Assess(o.model())}
	switch {
	case status.Tolerance.Outage != "" || slices.ContainsFunc(o.seen, o.refusesRequests):
		status.State = "down"
	case !report.OK():
		status.State = "degraded"
	}
	return status, nil
}

// reachabilityWarnings names the members that the entry node reaches but the caller does not. The
// cause may be the caller's network, in which case the cluster is healthier than its status.
func (o *observation) reachabilityWarnings() (warnings []string) {
	for _, n := range o.byShard() {
		if o.health(n) == "unreachable" && n.Linked && !n.Has("fail?") {
			warnings = append(warnings, n.Addr()+" counts as down, but is still connected to the cluster bus; if this persists, check access to its client port from this machine")
		}
	}
	return warnings
}

func (o *observation) refusesRequests(s manage.Seen) bool {
	return !manage.Find(o.nodes, s.Want).Slots.Empty() && cmp.Or(s.Status.Down, s.Status.NotServing, s.Status.PersistError) != ""
}

// diagnose extends manage.Diagnose by the state of replication.
func (o *observation) diagnose() *manage.Report {
	report := manage.Diagnose(o.seen)
	for i := range o.nodes {
		switch n := &o.nodes[i]; o.health(n) {
		case "link-down":
			report.Problems = append(report.Problems, n.Addr()+" is not connected to its primary")
		case "syncing":
			report.Problems = append(report.Problems, n.Addr()+" is not in sync with its primary")
		}
	}
	return report
}

func (o *observation) health(n *manage.Node) string {
	switch {
	case n.Has("fail"):
		return "failed"
	case o.vitals[n.ID] == nil:
		return "unreachable"
	case n.Has("fail?"):
		return "suspected"
	case n.Replica() && !o.vitals[n.ID].linkUp() && o.vitals[n.ID]["master_sync_in_progress"] != "1":
		return "link-down"
	case n.Replica() && (!o.vitals[n.ID].linkUp() || o.firstSlot(n) < slot.Count && !o.inSync(n)):
		return "syncing"
	}
	return "ok"
}

// firstSlot returns the lowest slot of n's shard, or slot.Count if it has none.
func (o *observation) firstSlot(n *manage.Node) int {
	if primary := manage.Find(o.nodes, cmp.Or(n.Primary, n.ID)); primary != nil {
		if first, ok := primary.Slots.Next(0); ok {
			return int(first)
		}
	}
	return slot.Count
}

// byShard returns the members in the order of ClusterStatus.Nodes.
func (o *observation) byShard() (nodes []*manage.Node) {
	for i := range o.nodes {
		if !o.nodes[i].Has("handshake") {
			nodes = append(nodes, &o.nodes[i])
		}
	}
	slices.SortFunc(nodes, func(a, b *manage.Node) int {
		return cmp.Or(o.firstSlot(a)-o.firstSlot(b), cmp.Compare(cmp.Or(a.Primary, a.ID), cmp.Or(b.Primary, b.ID)),
			cmp.Compare(a.Primary, b.Primary), cmp.Compare(a.Host, b.Host), a.Port-b.Port)
	})
	return nodes
}

func (o *observation) members() (out []NodeStatus) {
	votes, shard := o.votes(), 0
	for _, n := range o.byShard() {
		if !n.Slots.Empty() {
			shard++
		} else if o.firstSlot(n) == slot.Count {
			shard = 0
		}
		out = append(out, NodeStatus{Node: describe(o.nodes, n), Shard: shard, Health: o.health(n), SlotCount: n.Slots.Len(), Votes: votes[n.ID], Usage: o.usage(n)})
	}
	return out
}

func (o *observation) usage(n *manage.Node) *Usage {
	v := o.vitals[n.ID]
	if v == nil {
		return nil
	}
	_, keys := keyspace(v)
	u := &Usage{Version: v.version(), Keys: keys, Memory: v.number("used_memory"),
		MaxMemory: v.number("maxmemory"), OpsPerSec: v.number("instantaneous_ops_per_sec")}
	if primary := o.vitals[n.Primary]; primary != nil && v.linkUp() {
		u.LagBytes = new(max(primary.number("master_repl_offset")-v.number("slave_repl_offset"), 0))
	}
	return u
}

func (v vitals) version() string { return cmp.Or(v[v["server_name"]+"_version"], v["redis_version"]) }
