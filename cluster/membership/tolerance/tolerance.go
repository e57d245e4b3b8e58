// Package tolerance predicts which failures a cluster survives in its current state. It is pure: it
// must not know how the state was collected.
//
// A cluster survives a failure if it serves reads and writes for all slots again without an operator.
// That requires more than half of the total vote weight, and in every shard either the primary or a
// replica that can be promoted. See docs/internals/cluster-protocol.md.
package tolerance

import (
	"fmt"
	"maps"
	"slices"
)

// Cluster is the input of Assess.
type Cluster struct {
	Nodes      []Node // all members and voters, including those that are down
	Unassigned int    // slots without an owner
	// VoteHandover is true if a node gives up its vote during a clean shutdown (cluster protocol 2).
	VoteHandover bool
	// VotesChanging is true while the votes have yet to follow a change of the members or their roles.
	VotesChanging bool
}

// Node is the state of one member.
type Node struct {
	ID, Addr   string
	Host, Zone string // failure domains; "" if unknown
	Primary    string // the id of a replica's primary
	OwnsSlots  bool   // a primary with at least one slot
	Importing  bool   // the target of a key-by-key migration, which holds the keys that have moved
	Witness    bool
	Votes      int
	Up         bool // it runs and votes
	InSync     bool // a replica in its shard's in-sync set, or a primary whose data is current
	NoFailover bool // cluster-replica-no-failover
	MinCopies  int  // the copies, its own included, that it needs to accept writes as a primary
	// ReplicasBehind is true for a primary whose handover would time out. Its shard then waits for the writes that it has saved.
	ReplicasBehind bool
	// DiskStalled is true for a node that can neither vote in an election, win one nor hand over. It still grants and holds leases.
	DiskStalled bool
}

// Quorum is the vote count.
type Quorum struct {
	Total  int `json:"total"`
	Live   int `json:"live"`
	Needed int `json:"needed"`
	Margin int `json:"margin"` // Live - Needed; negative if the quorum is lost
}

// Verdict is the prediction for one node, host or zone.
type Verdict struct {
	Name   string   `json:"name"`  // the node address, host or zone
	Nodes  []string `json:"nodes"` // the ids of its running nodes
	OK     bool     `json:"ok"`
	Reason string   `json:"reason,omitempty"` // set unless OK
}

// Report is the result of Assess. The lists cover running nodes only and are sorted by name.
type Report struct {
	Quorum Quorum `json:"quorum"`
	// Outage says why some slots are unavailable now, or is "".
	Outage string `json:"outage,omitempty"`
	// Nodes, Hosts and Zones say whether the cluster survives the sudden loss of each.
	Nodes []Verdict `json:"nodes"`
	Hosts []Verdict `json:"hosts"`
	Zones []Verdict `json:"zones"`
	// Stop says whether each node can be shut down cleanly, one at a time.
	Stop []Verdict `json:"stop"`
}

// AllOK reports whether there are verdicts and all of them are positive.
func AllOK(verdicts []Verdict) bool {
	return len(verdicts) > 0 && !slices.ContainsFunc(verdicts, func(v Verdict) bool { return !v.OK })
}

// Assess predicts the effect of each single node, host and zone failure.
func Assess(c Cluster) Report {
	m := newModel(c)
	r := Report{Quorum: m.quorum(nil), Outage: m.outage()}
	addr := func(n *Node) string { return n.Addr }
	r.Nodes = m.verdicts(addr, m.afterCrash)
	r.Hosts = m.verdicts(func(n *Node) string { return n.Host }, m.afterCrash)
	r.Zones = m.verdicts(func(n *Node) string { return n.Zone }, m.afterCrash)
	r.Stop = m.verdicts(addr, func(ids []string) string {
		switch {
		case r.Outage != "":
			return r.Outage
		case slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.ReplicasBehind && slices.Contains(ids, n.ID) }):
			return "its replicas are too far behind for a handover"
		case slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.DiskStalled && n.OwnsSlots && slices.Contains(ids, n.ID) }):
			return "its disk is stalled, so it cannot hand over"
		case c.VoteHandover && m.quorum(nil) == m.leaseQuorum(): // the new weights leave a quorum, because every shard has a running primary
			return m.shardLoss(ids)
		}
		return m.afterCrash(ids)
	})
	return r
}

// model is a Cluster indexed by shard. Its predictions are reasons for an outage; "" means none.
type model struct {
	Cluster
	shards [][]*Node // the shards with slots, each with its primary first
	// importers have no slots yet, so a failover cannot be counted on.
	importers []*Node
}

func newModel(c Cluster) *model {
	m, index := &model{Cluster: c}, map[string]int{}
	for i := range c.Nodes {
		if n := &c.Nodes[i]; n.OwnsSlots {
			index[n.ID] = len(m.shards)
			m.shards = append(m.shards, []*Node{n})
		} else if n.Importing {
			m.importers = append(m.importers, n)
		}
	}
	for i := range c.Nodes {
		if at, ok := index[c.Nodes[i].Primary]; ok {
			m.shards[at] = append(m.shards[at], &c.Nodes[i])
		}
	}
	return m
}

func (n *Node) runsWithout(lost []string) bool { return n.Up && !slices.Contains(lost, n.ID) }

// quorum counts the votes that can elect a primary.
func (m *model) quorum(lost []string) Quorum {
	return m.count(func(n *Node) bool { return n.runsWithout(lost) && !n.DiskStalled })
}

// leaseQuorum counts the votes that keep the current primaries serving.
func (m *model) leaseQuorum() Quorum { return m.count(func(n *Node) bool { return n.Up }) }

func (m *model) count(counts func(*Node) bool) (q Quorum) {
	for i := range m.Nodes {
		n := &m.Nodes[i]
		q.Total += n.Votes
		if counts(n) {
			q.Live += n.Votes
		}
	}
	q.Needed = q.Total/2 + 1
	q.Margin = q.Live - q.Needed
	return q
}

func (m *model) outage() string {
	if reason := m.obstacle(m.leaseQuorum(), nil); reason != "" {
		return reason
	}
	for _, shard := range m.shards {
		if primary := shard[0]; !primary.Up || !primary.InSync {
			return "the shard of " + primary.Addr + " is waiting for a failover"
		}
	}
	return ""
}

func (m *model) afterCrash(lost []string) string { return m.obstacle(m.quorum(lost), lost) }

func (m *model) obstacle(q Quorum, lost []string) string {
	if m.Unassigned > 0 {
		return fmt.Sprintf("%d slots are unassigned", m.Unassigned)
	}
	if q.Margin < 0 {
		return fmt.Sprintf("no quorum: %d of %d votes left, %d needed", q.Live, q.Total, q.Needed)
	}
	return m.shardLoss(lost)
}

func (m *model) shardLoss(lost []string) string {
	for _, n := range m.importers {
		if !n.runsWithout(lost) {
			return n.Addr + " holds keys of a slot that it is importing"
		}
	}
	for _, shard := range m.shards {
		var leader *Node
		copies := 0
		for _, n := range shard {
			if n.InSync && n.runsWithout(lost) {
				copies++
				if leader == nil && (n.OwnsSlots || !n.NoFailover && !n.DiskStalled) {
					leader = n
				}
			}
		}
		switch {
		case leader == nil:
			return "no replica can replace " + shard[0].Addr
		case copies < leader.MinCopies:
			return fmt.Sprintf("%s needs %d in-sync copies to accept writes, %d left", leader.Addr, leader.MinCopies, copies)
		}
	}
	return ""
}

// verdicts groups the running nodes by domain and predicts the loss of each group.
func (m *model) verdicts(domain func(*Node) string, predict func(ids []string) string) []Verdict {
	groups := map[string][]string{}
	for i := range m.Nodes {
		if n := &m.Nodes[i]; n.Up && domain(n) != "" {
			groups[domain(n)] = append(groups[domain(n)], n.ID)
		}
	}
	out := make([]Verdict, 0, len(groups))
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		reason := predict(groups[name])
		out = append(out, Verdict{Name: name, Nodes: groups[name], OK: reason == "", Reason: reason})
	}
	return out
}
