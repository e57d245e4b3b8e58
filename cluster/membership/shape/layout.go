package shape

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/placement"
	"github.com/sextantdb/sextant/cluster/topology"
)

type node = topology.Node

// group is a shard, with or without slots.
type group struct {
	primary *node
	live    []*node // its members that are up
	staying []*node // those of live that are neither retiring nor stopping
}

func (g *group) slots() int { return g.primary.SlotCount }

// synced reports whether all staying members have the shard's data.
func (g *group) synced() bool { return g.slots() == 0 || count(g.staying, inSync) == len(g.staying) }

// layout is a view arranged by shard. All nodes derive the same order from equal views.
type layout struct {
	view   *topology.View
	record Record
	spec   Spec // the target: the declaration if it applies, and otherwise what the cluster has
	// pinReplicas forbids repairs that move a replica to another shard.
	pinReplicas bool

	retirees       []string // names
	nodes, staying []*node
	serving        []*group // the groups with slots
	kept           []*group // those that are not draining, and the empty groups that will get slots
	draining       []*group
	unused         []*group // the other empty groups
}

func arrange(v *topology.View, r Record, defaultReplicas int) *layout {
	l := &layout{view: v, record: r, spec: r.Spec, nodes: dataNodes(v)}
	l.retirees = l.stillRetiring()
	var empty []*group
	for _, g := range l.groups() {
		switch {
		case g.slots() > 0 && slices.Contains(r.Draining, g.primary.Shard.String()):
			l.serving, l.draining = append(l.serving, g), append(l.draining, g)
		case g.slots() > 0:
			l.serving, l.kept = append(l.serving, g), append(l.kept, g)
		case r.Version > 0: // without a declaration, an empty primary is the operator's
			empty = append(empty, g)
		}
	}
	if shards := max(len(l.serving), 1); r.Version == 0 || !r.Resharding && shards != r.Shards {
		if r.Version > 0 {
			defaultReplicas = r.Replicas
		}
		members := count(l.nodes, func(n *node) bool { return n.SlotCount > 0 || n.Role == topology.RoleReplica })
		l.spec = Spec{Shards: shards, Replicas: max(min(defaultReplicas, members/shards-1), 0)}
		l.spec.Spares = max(len(l.nodes)-l.spec.Nodes(), 0)
	}
	slices.SortStableFunc(empty, func(a, b *group) int { return len(b.staying) - len(a.staying) })
	for _, g := range empty {
		if len(l.kept) < l.spec.Shards && len(l.draining) == 0 && slices.Contains(g.staying, g.primary) {
			l.kept = append(l.kept, g)
		} else {
			l.unused = append(l.unused, g)
		}
	}
	return l
}

// groups also sets l.staying.
func (l *layout) groups() (all []*group) {
	byShard := map[bus.ShardID]*group{}
	for _, n := range l.nodes {
		g := byShard[n.Shard]
		if g == nil {
			g = &group{}
			byShard[n.Shard], all = g, append(all, g)
		}
		// A failed primary without slots keeps its role in the view, even after a replica has taken over.
		vacant := g.primary == nil || g.slots() == 0 && !alive(g.primary)
		if n.SlotCount > 0 || vacant && n.Role == topology.RolePrimary {
			g.primary = n
		}
		if !alive(n) {
			continue
		}
		g.live = append(g.live, n)
		if !l.retiring(n) && !l.stopping(n) {
			g.staying, l.staying = append(g.staying, n), append(l.staying, n)
		}
	}
	return slices.DeleteFunc(all, func(g *group) bool { return g.primary == nil })
}

func (l *layout) copies() int { return 1 + l.spec.Replicas }

func (l *layout) retiring(n *node) bool { return slices.Contains(l.retirees, name(n)) }
func (l *layout) stopping(n *node) bool { return slices.Contains(l.record.Stopping, n.ID.String()) }

// endangered reports whether all copies of g are about to stop.
func (l *layout) endangered(g *group) bool { return count(g.live, l.stopping) == len(g.live) }

// drained reports whether the retiring nodes can stop without leaving a shard short of copies.
func (l *layout) drained() bool {
	if count(l.nodes, l.retiring) == 0 {
		return true
	}
	return len(l.serving) <= l.spec.Shards && !slices.ContainsFunc(l.serving, func(g *group) bool {
		return l.retiring(g.primary) || count(g.live, l.retiring) > 0 && count(g.staying, inSync) < l.copies()
	})
}

// dataNodes returns the members that may hold data, in the order of their host names.
func dataNodes(v *topology.View) (nodes []*node) {
	for i := range v.Nodes {
		if n := &v.Nodes[i]; !n.Handshake && !n.Witness {
			nodes = append(nodes, n)
		}
	}
	slices.SortStableFunc(nodes, func(a, b *node) int {
		return cmp.Or(placement.CompareNames(cmp.Or(a.Host, a.IP), cmp.Or(b.Host, b.IP)), cmp.Compare(a.ClientPort(false), b.ClientPort(false)))
	})
	return nodes
}

// name identifies a node even after it has lost its directory.
func name(n *node) string { return fmt.Sprintf("%s:%d", cmp.Or(n.Host, n.IP), n.ClientPort(false)) }

// domain is a node's failure domain.
func domain(n *node) string { return cmp.Or(n.Zone, n.IP) }

func alive(n *node) bool  { return n != nil && n.Health == topology.Online && n.Linked && !n.NoAddr }
func inSync(n *node) bool { return n.InSync }

// find returns nil for an unknown ID.
func find(v *topology.View, id string) *node {
	parsed, valid := bus.ParseNodeID(id)
	if i, known := v.Find(parsed); valid && known {
		return &v.Nodes[i]
	}
	return nil
}

func count(nodes []*node, holds func(*node) bool) (n int) {
	for _, x := range nodes {
		if holds(x) {
			n++
		}
	}
	return n
}

// first returns nil if no node matches.
func first(nodes []*node, holds func(*node) bool) *node {
	if i := slices.IndexFunc(nodes, holds); i >= 0 {
		return nodes[i]
	}
	return nil
}

func rank(preferred bool) int {
	if preferred {
		return 1
	}
	return 0
}
