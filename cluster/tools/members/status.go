package members

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/membership/tolerance"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

type (
	// Tolerance says which failures a cluster survives in its current state.
	Tolerance = tolerance.Report
	// Verdict is the prediction for one node, host or zone.
	Verdict = tolerance.Verdict
	// Finding is a problem or a warning with its code and severity.
	Finding = health.Finding
	// Guarantee says what the acknowledged writes of a shard survive.
	Guarantee = health.Guarantee
	// ArchiveStatus is the state of a continuous backup.
	ArchiveStatus = health.Archive
	// StandbyStatus is the state of a cluster whose role refuses writes.
	StandbyStatus = health.Standby
)

// ClusterStatus describes a cluster at one moment.
type ClusterStatus struct {
	Time       time.Time                 `json:"time"`
	State      string                    `json:"state"`      // "healthy", "degraded" (all slots are served) or "down" (some refuse reads or writes)
	Nodes      []NodeStatus              `json:"nodes"`      // by shard, each primary before its replicas
	Guarantees []Guarantee               `json:"guarantees"` // by shard
	Migrations []session.MigrationStatus `json:"migrations"`
	Problems   []string                  `json:"problems"`
	Warnings   []string                  `json:"warnings"`
	Advice     []string                  `json:"next_steps,omitempty"`
	Tolerance  Tolerance                 `json:"tolerance"`
	Findings   []Finding                 `json:"findings"` // Problems and Warnings, the most severe first
	Archive    *ArchiveStatus            `json:"archive,omitempty"`
	Standby    *StandbyStatus            `json:"standby,omitempty"`
}

// NodeStatus describes one member.
type NodeStatus struct {
	session.Node
	Shard     int    `json:"shard"`  // numbered from 1 by lowest slot; 0 if the shard has no slots
	Health    string `json:"health"` // "ok", "no-writes", "syncing", "link-down", "disk-stalled", "suspected", "unreachable" or "failed"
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
	session session.Session
	addr    string
	last    *session.Observation
}

// NewMonitor returns a Monitor for the cluster of the node at addr.
func NewMonitor(opts session.Options, addr string) *Monitor {
	return &Monitor{session: session.Session{Options: opts}, addr: addr}
}

// Status queries all members.
func (m *Monitor) Status(ctx context.Context) (_ *ClusterStatus, err error) {
	// Between calls, a node may restart or close an idle connection.
	defer m.session.Disconnect()
	var o *session.Observation
	if m.last == nil {
		o, err = m.session.ObserveAt(ctx, m.addr)
	} else {
		m.session.Remotes = slices.Collect(maps.Values(m.last.Remotes))
		o, err = m.session.Observe(ctx, m.last.Cluster)
	}
	if err != nil {
		return nil, err
	}
	m.last = o
	verdict, report := o.Assess()
	nodes := listNodes(o, verdict)
	return &ClusterStatus{
		Time: time.Now(), State: string(verdict.State), Nodes: nodes, Guarantees: verdict.Guarantees, Migrations: readMigrations(ctx, &m.session, o),
		Problems: report.Problems, Warnings: report.Warnings, Advice: append(report.Advice, groupAdvice(ctx, o, verdict.Findings)...),
		Tolerance: verdict.Tolerance, Findings: verdict.Findings,
		Archive: verdict.Archive, Standby: verdict.Standby,
	}, nil
}

// firstSlot returns the lowest slot of n's shard, or slot.Count if it has none.
func firstSlot(o *session.Observation, n *nodelist.Node) int {
	if primary := manage.Find(o.Nodes, cmp.Or(n.Primary, n.ID)); primary != nil {
		if first, ok := primary.Slots.Next(0); ok {
			return int(first)
		}
	}
	return slot.Count
}

// byShard returns the members in the order of ClusterStatus.Nodes.
func byShard(o *session.Observation) (nodes []*nodelist.Node) {
	for i := range o.Nodes {
		if !o.Nodes[i].Has("handshake") {
			nodes = append(nodes, &o.Nodes[i])
		}
	}
	slices.SortFunc(nodes, func(a, b *nodelist.Node) int {
		return cmp.Or(firstSlot(o, a)-firstSlot(o, b), cmp.Compare(cmp.Or(a.Primary, a.ID), cmp.Or(b.Primary, b.ID)),
			cmp.Compare(a.Primary, b.Primary), cmp.Compare(a.Host, b.Host), a.Port-b.Port)
	})
	return nodes
}

func listNodes(o *session.Observation, verdict health.Verdict) (out []NodeStatus) {
	votes := o.Votes()
	for _, n := range byShard(o) {
		m := verdict.Members[n.ID]
		out = append(out, NodeStatus{Node: session.Describe(o.Nodes, n), Shard: m.Shard, Health: string(m.Condition), SlotCount: n.Slots.Len(), Votes: votes[n.ID], Usage: usageOf(o, n)})
	}
	return out
}

func usageOf(o *session.Observation, n *nodelist.Node) *Usage {
	v := o.Vitals[n.ID]
	if v == nil {
		return nil
	}
	_, keys := session.Keyspace(v)
	u := &Usage{Version: v.Version(), Keys: keys, Memory: v.Number("used_memory"),
		MaxMemory: v.Number("maxmemory"), OpsPerSec: v.Number("instantaneous_ops_per_sec")}
	if primary := o.Vitals[n.Primary]; primary != nil && v.LinkUp() {
		u.LagBytes = new(max(primary.Number("master_repl_offset")-v.Number("slave_repl_offset"), 0))
	}
	return u
}
