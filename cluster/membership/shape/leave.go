package shape

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/cluster/topology"
)

// This file has the rules for nodes that retire or stop.

// evacuationAttempts allows for failures that pass, such as a handover in the target shard.
const evacuationAttempts = 3

// evacuate saves a shard whose copies are all stopping. It gives the shard a spare node, or else moves its slots. If they fit and the
// move keeps failing, another shard gives up its last replica, because the alternative is to lose data.
func (l *layout) evacuate() (s *Step) {
	stopping := slices.DeleteFunc(slices.Clone(l.serving), func(g *group) bool { return !l.endangered(g) })
	if len(stopping) == 0 {
		return nil
	}
	g := slices.MinFunc(stopping, func(a, b *group) int { return rank(l.unfit(a)) - rank(l.unfit(b)) })
	targets := slices.DeleteFunc(slices.Clone(l.kept), l.endangered)
	if len(targets) > 0 {
		s = empty(g, targets)
	}
	if t := l.fittingTransfer(g, min(l.copies(), 2)); t != nil && l.canSpare(t.from, t.node) && slices.Contains(l.kept, g) {
		s = replicate(t.node, g)
	} else if t := l.fittingTransfer(g, 1); t != nil && (s == nil || l.record.FailedEvacuations >= evacuationAttempts) {
		s = replicate(t.node, g)
	}
	if s == nil {
		return l.awaitNodes()
	}
	s.urgent = true
	return s
}

// unfit reports whether the evacuation of g has been refused, by the other shards or, if there are none, by all nodes.
func (l *layout) unfit(g *group) bool {
	if !l.endangered(g) {
		return false
	}
	if t := l.bestTransfer(g, 1); t != nil && !slices.ContainsFunc(l.kept, func(h *group) bool { return !l.endangered(h) }) {
		return l.undersized(t.node, g)
	}
	return slices.Contains(l.record.Unfit, g.primary.Shard.String())
}

func canLead(n *node) bool { return n.InSync && !n.NoFail && !n.DiskStalled }

func (l *layout) replaceRetiring() *Step {
	for _, g := range l.kept {
		if !l.retiring(g.primary) || len(g.staying) == 0 {
			continue
		}
		fitting := first(g.staying, func(n *node) bool { return canLead(n) && !l.undersized(n, g) })
		if successor := cmp.Or(fitting, first(g.staying, canLead)); successor != nil {
			return &Step{Kind: Promote, Actor: successor, Copies: g.primary, Text: "hand the shard of " + name(g.primary) + " to " + name(successor)}
		}
		if g.synced() {
			return wait("a replica of " + name(g.primary) + " that may fail over")
		}
		return awaitSync(g)
	}
	return nil
}

// forgetRetired removes a retiring node once it has stopped. Until then a later declaration can use it again.
func (l *layout) forgetRetired() *Step { return l.forget(true) }

// forgetSilent removes a retiring node that has not announced its stop. It may only be cut off, and would then need a restart to join
// again, so this step is the last and has a long delay.
func (l *layout) forgetSilent() *Step { return l.forget(false) }

func (l *layout) forget(announced bool) *Step {
	n := first(l.nodes, func(n *node) bool { return n.Health == topology.Failed && l.retiring(n) && l.stopping(n) == announced })
	if n == nil || !l.drained() {
		return nil
	}
	return &Step{Kind: Forget, Actor: l.serving[0].primary, Target: n, Text: "forget " + name(n), silent: !announced}
}

// needed reports whether a stopping node must keep running, and to which replica it should hand its shard. It is not needed if
// waiting cannot help, as when the whole cluster stops.
func (l *layout) needed(me *node) (needed bool, successor *node) {
	i := slices.IndexFunc(l.serving, func(g *group) bool { return g.primary.Shard == me.Shard })
	if i < 0 || !l.stopping(me) || len(l.staying) == 0 || !l.view.HasQuorum {
		return false, nil
	}
	g := l.serving[i]
	if me != g.primary {
		return me.InSync && l.endangered(g), nil
	}
	running := slices.DeleteFunc(slices.Clone(g.live), func(n *node) bool { return l.stopping(n) || n.NoFail })
	return len(running) > 0 || l.endangered(g), cmp.Or(first(g.staying, canLead), first(running, canLead))
}

// RestartsInPlace reports whether this node's shard is meant to be down while the node restarts, because it has no replicas by design.
func (p *Plan) RestartsInPlace(v *topology.View) bool {
	me := &v.Nodes[v.Me]
	return p.Spec.Replicas == 0 && me.SlotCount > 0 && len(v.Replicas(v.Me)) == 0 && !slices.Contains(p.Retiring, me.ID.String())
}
