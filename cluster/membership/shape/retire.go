package shape

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/topology"
)

// This file chooses the nodes that retire.

// names returns each name once, because an empty node has the name of the member whose directory it has lost.
func names(nodes []*node) (all []string) {
	for _, n := range nodes {
		if !slices.Contains(all, name(n)) {
			all = append(all, name(n))
		}
	}
	return all
}

// stillRetiring returns Record.Retiring without the nodes that take the place of members that were removed after the declaration.
func (l *layout) stillRetiring() []string {
	if len(l.record.Retiring) == 0 {
		return nil
	}
	staying := slices.DeleteFunc(names(l.nodes), func(s string) bool { return slices.Contains(l.record.Retiring, s) })
	missing, retiring := l.record.Nodes()-len(staying), slices.Clone(l.record.Retiring)
	for _, n := range l.nodes {
		if i := slices.Index(retiring, name(n)); missing > 0 && i >= 0 && alive(n) && !l.stopping(n) {
			missing, retiring = missing-1, slices.Delete(retiring, i, i+1)
		}
	}
	return retiring
}

// replaced returns the members that are down and that the cluster does not need back. Any other failed member may only be restarting.
func (l *layout) replaced() []*node {
	return slices.DeleteFunc(slices.Clone(l.nodes), func(n *node) bool {
		if alive(n) || n.SlotCount > 0 {
			return true
		}
		return !l.retiring(n) && (n.Health != topology.Failed || !l.completeWithout(n))
	})
}

// completeWithout reports whether other nodes take the place of a failed member. A declaration fixes the number of nodes, so a further
// node is a replacement even before it joins the member's shard. Without a declaration, it may be a spare.
func (l *layout) completeWithout(n *node) bool {
	if len(l.staying) < l.record.Nodes() {
		return false
	}
	return l.record.Version > 0 && len(l.staying) >= l.spec.Shards*l.copies() ||
		!slices.ContainsFunc(l.serving, func(g *group) bool { return g.primary.Shard == n.Shard && len(g.staying) < l.copies() })
}

// Surplus returns the names of the nodes that retire under a new declaration. They are the nodes with the chosen IDs, then the
// replaced members, then those that already retire under the same shape, and then the last in the order of host names.
func (p *Plan) Surplus(v *topology.View, spec Spec, chosen ...string) ([]string, error) {
	nodes := dataNodes(v)
	var named []string
	for _, id := range chosen {
		n := find(v, id)
		if !slices.Contains(nodes, n) {
			return nil, fmt.Errorf("%.40q is not the ID of a data node", id)
		}
		named = append(named, name(n))
	}
	order := func(n *node) int {
		id := n.ID.String()
		return 4*rank(slices.Contains(named, name(n))) + 2*rank(slices.Contains(p.Replaced, id)) + rank(spec == p.Spec && slices.Contains(p.Retiring, id))
	}
	slices.SortStableFunc(nodes, func(a, b *node) int { return order(a) - order(b) })
	all := names(nodes)
	surplus := all[min(spec.Nodes(), len(all)):]
	if slices.ContainsFunc(named, func(s string) bool { return !slices.Contains(surplus, s) }) {
		return nil, fmt.Errorf("the shape needs %d of the %d nodes, so only %d can retire", spec.Nodes(), len(all), len(surplus))
	}
	return surplus, nil
}

// SaferSurplus returns other nodes to retire, if the given ones leave a zone with half of the members and the others do not. Such a
// zone can take the quorum with it.
func (p *Plan) SaferSurplus(v *topology.View, spec Spec, retiring []string) (safer []string) {
	crowdedZone := func(gone []string) (last *node, decisive bool) {
		members, sizes := 0, map[string]int{}
		for i := range v.Nodes {
			if n := &v.Nodes[i]; !n.Handshake && !slices.Contains(gone, name(n)) {
				members++
				sizes[domain(n)]++
			}
		}
		for _, n := range dataNodes(v) {
			if !slices.Contains(gone, name(n)) && (last == nil || sizes[domain(n)] >= sizes[domain(last)]) {
				last = n
			}
		}
		return last, 2*sizes[domain(last)] >= members
	}
	if _, decisive := crowdedZone(retiring); !decisive || spec.Replicas == 0 {
		return nil
	}
	safer = names(slices.DeleteFunc(dataNodes(v), func(n *node) bool {
		return !slices.Contains(p.Replaced, n.ID.String()) || !slices.Contains(retiring, name(n))
	}))
	for len(safer) < len(retiring) {
		n, _ := crowdedZone(safer)
		safer = append(safer, name(n))
	}
	if _, decisive := crowdedZone(safer); decisive {
		return nil
	}
	return safer
}
