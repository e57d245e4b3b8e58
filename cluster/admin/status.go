package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/membership/health"
	"github.com/sextantdb/sextant/cluster/internal/membership/tolerance"
	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/store/slot"
)

type (
	// Tolerance says which failures a cluster survives in its current state.
	Tolerance = tolerance.Report
	// Verdict is the prediction for one node, host or zone.
	Verdict = tolerance.Verdict
	// Finding is a problem or a warning with its code and severity.
	Finding = health.Finding
	// ArchiveStatus is the state of a continuous backup.
	ArchiveStatus = health.Archive
	// StandbyStatus is the state of a cluster whose role refuses writes.
	StandbyStatus = health.Standby
)

// ClusterStatus describes a cluster at one moment.
type ClusterStatus struct {
	Time       time.Time         `json:"time"`
	State      string            `json:"state"` // "healthy", "degraded" (all slots are served) or "down" (some refuse reads or writes)
	Nodes      []NodeStatus      `json:"nodes"` // by shard, each primary before its replicas
	Migrations []MigrationStatus `json:"migrations"`
	Problems   []string          `json:"problems"`
	Warnings   []string          `json:"warnings"`
	Advice     []string          `json:"next_steps,omitempty"`
	Tolerance  Tolerance         `json:"tolerance"`
	Findings   []Finding         `json:"findings"` // Problems and Warnings, the most severe first
	Archive    *ArchiveStatus    `json:"archive,omitempty"`
	Standby    *StandbyStatus    `json:"standby,omitempty"`
}

// NodeStatus describes one member.
type NodeStatus struct {
	Node
	Shard     int    `json:"shard"`  // numbered from 1 by lowest slot; 0 if the shard has no slots
	Health    string `json:"health"` // "ok", "no-writes", "syncing", "link-down", "suspected", "unreachable" or "failed"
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
	verdict, report := o.assess()
	return &ClusterStatus{
		Time: time.Now(), State: string(verdict.State), Nodes: o.members(verdict), Migrations: m.session.migrations(ctx, o),
		Problems: report.Problems, Warnings: report.Warnings, Advice: report.Advice, Tolerance: verdict.Tolerance, Findings: verdict.Findings,
		Archive: verdict.Archive, Standby: verdict.Standby,
	}, nil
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

func (o *observation) members(verdict health.Verdict) (out []NodeStatus) {
	votes := o.votes()
	for _, n := range o.byShard() {
		m := verdict.Members[n.ID]
		out = append(out, NodeStatus{Node: describe(o.nodes, n), Shard: m.Shard, Health: string(m.Condition), SlotCount: n.Slots.Len(), Votes: votes[n.ID], Usage: o.usage(n)})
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
