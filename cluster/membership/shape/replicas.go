package shape

import (
	"fmt"
	"slices"
)

// This file has the rules that move replicas. They cannot oscillate: fill evens out the sizes of the shards, and separate, together
// with the fill that follows it, raises the sum of their spreads. Both are bounded.

// spread counts the failure domains of g without out and with in, up to the declared copies. Either node may be nil.
func (l *layout) spread(g *group, out, in *node) int {
	domains := make([]string, 0, 8)
	if in != nil {
		domains = append(domains, domain(in))
	}
	for _, n := range g.staying {
		if n != out && !slices.Contains(domains, domain(n)) {
			domains = append(domains, domain(n))
		}
	}
	return min(len(domains), l.copies())
}

// gain is the change of g's spread.
func (l *layout) gain(g *group, out, in *node) int {
	if g == nil || slices.Contains(l.unused, g) {
		return 0
	}
	return l.spread(g, out, in) - l.spread(g, nil, nil)
}

// canSpare reports whether g keeps an in-sync replica without n, if the shape has replicas.
func (l *layout) canSpare(g *group, n *node) bool {
	others := count(g.staying, func(x *node) bool { return x != n && x.InSync })
	return g.slots() == 0 || !n.InSync || others >= min(l.copies(), 2)
}

// transfer is a node that could leave its group.
type transfer struct {
	node     *node
	from, to *group // to is nil for a new shard
	gain     int    // in both groups
}

// undersized reports whether n is known to lack the memory for g, which may be nil.
func (l *layout) undersized(n *node, g *group) bool {
	return g != nil && len(l.record.Undersized) > 0 && slices.Contains(l.record.Undersized, pairOf(n, g.primary))
}

// fittingTransfer is bestTransfer without the undersized nodes.
func (l *layout) fittingTransfer(to *group, floor int) *transfer {
	if t := l.bestTransfer(to, floor); t != nil && !l.undersized(t.node, to) {
		return t
	}
	return nil
}

// bestTransfer chooses a node for a group, from the unused groups and the kept ones with more than floor nodes. It may return nil.
// An undersized node comes last, and is tried again because its maxmemory may have been raised.
func (l *layout) bestTransfer(to *group, floor int) (best *transfer) {
	var bestScore []int
	for _, g := range slices.Concat(l.kept, l.unused) {
		unused := slices.Contains(l.unused, g)
		if g == to || !unused && len(g.staying) <= floor {
			continue
		}
		for _, n := range g.staying {
			if n == g.primary && (!unused || len(g.staying) > 1) {
				continue
			}
			loss := -l.gain(g, n, nil)
			t := &transfer{n, g, to, l.gain(to, nil, n) - loss}
			score := []int{
				rank(!l.undersized(n, to)),
				rank(unused || len(g.staying) > l.copies()), t.gain, -loss, rank(l.canSpare(g, n)), rank(to != nil || !n.NoFail),
				-rank(to == nil) * l.primariesBeside(n),
				rank(unused || !n.InSync), slices.Index(l.nodes, n), // the last nodes leave first, so they should share a shard
			}
			if slices.Compare(score, bestScore) > 0 {
				best, bestScore = t, score
			}
		}
	}
	return best
}

// primariesBeside counts the kept primaries in n's failure domain. Primaries have most of the votes, so a domain with too many of
// them takes the quorum with it.
func (l *layout) primariesBeside(n *node) (primaries int) {
	for _, g := range l.kept {
		primaries += rank(domain(g.primary) == domain(n))
	}
	return primaries
}

func replicate(n *node, to *group) *Step {
	s := &Step{Kind: Replicate, Actor: n, Target: to.primary, Text: fmt.Sprintf("make %s a replica of %s", name(n), name(to.primary))}
	if to.slots() > 0 {
		s.Copies = to.primary
	}
	return s
}

// perform waits until the transfer is safe. A worse one would have to be undone.
func (l *layout) perform(t *transfer, patient bool) *Step {
	switch {
	case l.pinReplicas && t.from.slots() > 0:
		return wait("an operator to move " + name(t.node) + ", because cluster-allow-replica-migration is no")
	case !l.canSpare(t.from, t.node):
		return awaitSync(t.from)
	case t.to == nil:
		return &Step{Kind: Detach, Actor: t.node, Text: "start a new shard on " + name(t.node)}
	}
	s := replicate(t.node, t.to)
	s.patient = patient
	return s
}

// fill gives a replica to a shard that lacks one.
func (l *layout) fill() (blocked *Step) {
	short := slices.DeleteFunc(slices.Clone(l.kept), func(g *group) bool { return len(g.staying) >= l.copies() })
	slices.SortStableFunc(short, func(a, b *group) int {
		return slices.Compare([]int{rank(a.slots() == 0), len(a.staying)}, []int{rank(b.slots() == 0), len(b.staying)})
	})
	for _, g := range short {
		floor := max(len(g.staying)+1, min(l.copies(), 2))
		if g.slots() == 0 {
			floor = l.copies()
		}
		if t := l.bestTransfer(g, floor); t != nil {
			members := count(l.nodes, func(n *node) bool { return n.Shard == g.primary.Shard && !l.retiring(n) })
			blocked = l.perform(t, members >= l.copies())
			if blocked.Kind != Wait && !l.undersized(t.node, g) {
				break
			}
		}
	}
	return blocked
}

// addShard starts a missing shard once all nodes are present, so that slots move only once.
func (l *layout) addShard() *Step {
	if len(l.kept) >= l.spec.Shards {
		return nil
	}
	if t := l.bestTransfer(nil, l.copies()); t != nil && len(l.staying) >= l.spec.Shards*l.copies() {
		return l.perform(t, false)
	}
	return l.awaitNodes()
}

// narrow returns the complete shards that have two copies in one failure domain.
func (l *layout) narrow() []*group {
	return slices.DeleteFunc(slices.Clone(l.kept), func(g *group) bool {
		return len(g.staying) < l.copies() || l.spread(g, nil, nil) == l.copies()
	})
}

// exchanges returns both halves of each exchange of two replicas that widens g at no cost to the other shard.
func (l *layout) exchanges(g *group) (halves []*transfer) {
	for _, h := range l.kept {
		for _, x := range g.staying {
			for _, y := range h.staying {
				if h != g && x != g.primary && y != h.primary && l.gain(g, x, y) > 0 && l.gain(h, y, x) >= 0 &&
					!l.undersized(x, h) && !l.undersized(y, g) {
					halves = append(halves, &transfer{node: x, from: g, to: h}, &transfer{node: y, from: h, to: g})
				}
			}
		}
	}
	return halves
}

// crowded returns a shard with slots whose placement can be improved, or nil.
func (l *layout) crowded() *group {
	for _, g := range l.narrow() {
		if t := l.fittingTransfer(g, l.copies()); g.slots() > 0 && (t != nil && t.gain > 0 || len(l.exchanges(g)) > 0) {
			return g
		}
	}
	return nil
}

// separate improves the placement by moving replicas. In order of preference, it moves a spare node that widens a shard, begins an
// exchange, or lends a spare node to a shard so that an exchange can begin.
func (l *layout) separate() *Step {
	var begin, lend *transfer
	patient := !l.record.Resharding
	for _, g := range l.narrow() {
		spare := l.fittingTransfer(g, l.copies())
		if spare != nil && spare.gain > 0 {
			return l.perform(spare, patient)
		}
		for _, half := range l.exchanges(g) {
			keepsZoneTolerance := half.from.slots() == 0 || l.spread(half.from, half.node, nil) >= min(l.spread(half.from, nil, nil), 2)
			if begin == nil && keepsZoneTolerance && l.canSpare(half.from, half.node) {
				begin = half
			}
			lend = spare
		}
	}
	for _, t := range []*transfer{begin, lend} {
		if t != nil {
			return l.perform(t, patient)
		}
	}
	return nil
}

// regroup improves a placement for which separate would have to take a shard's only replica. It drains that shard instead. The
// other rules then build it again, and may exchange its nodes while it has no data. Only an operator starts this.
func (l *layout) regroup() *Step {
	g := l.crowded()
	switch {
	case g == nil && l.record.Requested: // any node may take this step
		return &Step{Kind: EndRequest, Actor: &l.view.Nodes[l.view.Me], Text: "finish the requested change"}
	case g == nil:
		return nil
	case !l.record.Requested && l.record.Last.Error != "" && l.record.Last.NoRoom:
		return wait("a spare node, because the other shards have no room for a repair that moves slots")
	case l.record.Spec != l.spec || !l.record.Requested || len(l.kept) < 2:
		return wait("a spare node, or for sextant cluster scale, which moves slots to separate the copies")
	}
	s := empty(g, slices.DeleteFunc(slices.Clone(l.kept), func(h *group) bool { return h == g }))
	s.Kind, s.patient, s.Text = Regroup, true, "drain the shard of "+name(g.primary)+", and build it again in separate zones"
	return s
}
