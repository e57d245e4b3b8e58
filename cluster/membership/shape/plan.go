package shape

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Kind is what the actor of a Step does.
type Kind uint8

// The kinds of steps. Those from Drain on change only the record.
const (
	Wait          Kind = iota // there is no actor
	Replicate                 // become a replica of Target
	Detach                    // become an empty primary
	Promote                   // take over from the primary
	Forget                    // remove Target from the cluster
	Move                      // migrate Slots to Target
	Drain                     // mark the actor's shard as draining
	Regroup                   // the same, if its slots fit into the other shards
	EndDrain                  // clear Record.Draining
	EndResharding             // clear Record.Resharding
	EndRequest                // clear Record.Requested
)

// Step is one change, or the reason why none is possible.
type Step struct {
	Kind          Kind
	Text          string
	Actor, Target *topology.Node
	Slots         []slot.Slot
	Rate          int64
	// Shed has those of Slots whose evictable keys the actor drops before the move; see FitCache.
	Shed slot.Set
	// Evicts lets Target evict from its cache databases during the move; see FitCache and FitProtected.
	Evicts bool
	// Jobs, if set, divides Slots into migrations that run in order; see FitProtected.
	Jobs []slot.Set
	// Destinations are set if the step depends on sizes. Its actor then calls Fit before it claims the step.
	Destinations []Destination
	// Copies is set if the actor joins or takes over the shard of this primary, which has slots. The actor then calls Admit.
	Copies *topology.Node

	goal    int  // the number of slots that the actor should keep
	empties bool // all slots of the actor must fit
	urgent  bool // it saves a shard whose copies are all stopping
	patient bool // its cause may pass by itself, as during a rolling update
	silent  bool // Target may still be running

	// What it was planned under.
	spec, declared Spec
	revision       uint64
	evictionFailed bool // Record.Evicting
}

// Command returns the command for the actor's cluster machine, if the step is one.
func (s *Step) Command() (c core.Admin, ok bool) {
	kinds := map[Kind]core.AdminKind{Replicate: core.AdminReplicate, Detach: core.AdminDetach, Promote: core.AdminFailover, Forget: core.AdminForget}
	c.Kind, ok = kinds[s.Kind]
	if s.Target != nil {
		c.Node = s.Target.ID.String()
	}
	return c, ok
}

// State is the value of cluster_shape_state.
type State string

// The states of a cluster.
const (
	Settled  State = "settled"
	Changing State = "changing"
	Waiting  State = "waiting" // for a node, for an operator, or to repeat a failed step
	Paused   State = "paused"
)

// Plan is the result of Next.
type Plan struct {
	Record Record
	Spec   Spec // the target; its Shards differ from the record's after a manual reshard
	State  State
	// Next describes the running or next step, or what the cluster waits for. It is "" if nothing remains to do.
	Next string
	// Problem is how the cluster falls short of the target, or "".
	Problem string
	// NoRoom is true if the next step has been refused because it would evict keys.
	NoRoom bool
	// Drained is true if the retiring nodes may be stopped.
	Drained bool
	// Stopping is true if this node has announced a stop, and Needed if it must keep running for now.
	Stopping, Needed bool
	// Successor is the replica to which it should hand its shard, or nil.
	Successor *topology.Node
	// Replaced has the IDs of the members that are down and retire first.
	Replaced []string
	// Retiring has the IDs of the nodes that retire under Spec.
	Retiring []string
	// Unfit is true if all copies of this node's shard are stopping, and its keys do not fit into the other shards. It stays
	// false while another shard is being evacuated, because that needs all slots to be served.
	Unfit bool
	// Uneven is true while the shards have unequal numbers of slots because a target was full.
	Uneven bool

	step  *Step // nil if nothing remains to do
	ready bool  // step may be claimed
}

// Settings are the directives of the node that plans.
type Settings struct {
	Replicas         int  // cluster-replicas, which applies until a shape is declared
	ReplicaMigration bool // cluster-allow-replica-migration; a change that an operator requests ignores it
}

// Next plans one step.
func Next(v *topology.View, r Record, settings Settings) Plan {
	l := arrange(v, r, settings.Replicas)
	l.pinReplicas = !settings.ReplicaMigration && !r.Requested && !r.Resharding && l.drained()
	s := l.next()
	p := Plan{Record: r, Spec: l.spec, State: Settled, Problem: l.problem(), Drained: l.drained(), step: s}
	for _, n := range l.replaced() {
		p.Replaced = append(p.Replaced, n.ID.String())
	}
	for _, n := range l.nodes {
		if l.retiring(n) {
			p.Retiring = append(p.Retiring, n.ID.String())
		}
	}
	p.Unfit = slices.ContainsFunc(l.serving, func(g *group) bool { return g.primary.Shard == v.Nodes[v.Me].Shard && l.unfit(g) }) &&
		!slices.ContainsFunc(l.serving, func(g *group) bool { return l.endangered(g) && !l.unfit(g) })
	p.Uneven = r.Uneven && !r.Resharding && slices.ContainsFunc(l.serving, func(g *group) bool { return g.slots() > share(l.serving)+slotTolerance })
	p.Stopping = l.stopping(&v.Nodes[v.Me])
	p.Needed, p.Successor = l.needed(&v.Nodes[v.Me])
	if s != nil {
		s.spec, s.declared, s.revision, s.patient = l.spec, r.Spec, r.revision, s.patient || !s.urgent && l.outdated()
		s.evictionFailed = r.Evicting
		if !s.urgent {
			s.Rate = r.Rate
		}
		p.State, p.Next, p.ready = Changing, s.Text, s.Kind != Wait
	}
	switch locked, urgent := alive(find(v, r.Holder)), s != nil && s.urgent; {
	case r.Paused && !urgent:
		p.State, p.ready = Paused, false
	case locked && r.Manual && s != nil && !urgent:
		p.State, p.Next, p.ready = Changing, "wait for a running sextant cluster command", false
	case locked && !r.Manual:
		p.State, p.Next, p.ready = Changing, r.Last.Text, false
	case s != nil && s.Kind == Wait && !s.patient:
		p.State = Waiting
	}
	if r.Last.Error != "" && r.Last.Text == p.Next {
		p.NoRoom = r.Last.NoRoom
		if p.Problem != "" {
			p.Problem += ", and "
		}
		p.Problem += "the next step has failed: " + r.Last.Error
		if p.ready {
			p.State = Waiting
		}
	}
	return p
}

// next applies the rules in order of priority. Replica rules precede slot moves, so a new shard is complete before it gets data.
func (l *layout) next() *Step {
	for _, rule := range []func() *Step{
		l.awaitCluster, l.evacuate, l.chooseDraining, l.fill, l.drain, l.replaceRetiring, l.forgetRetired, l.addShard, l.awaitCopies,
		l.separate, l.balance, l.regroup, l.forgetSilent,
	} {
		if s := rule(); s != nil {
			return s
		}
	}
	return nil
}

func wait(what string) *Step { return &Step{Text: "wait for " + what} }

// awaitSync is a wait that needs no operator.
func awaitSync(g *group) *Step {
	return &Step{Text: "wait for the replicas of " + name(g.primary) + " to synchronize", patient: true}
}

func (l *layout) awaitCluster() *Step {
	switch v := l.view; {
	case !v.Complete || !v.HasQuorum:
		return wait("a quorum")
	case v.Assigned < slot.Count || slices.ContainsFunc(l.serving, func(g *group) bool { return !alive(g.primary) }):
		return wait("all slots to be served")
	case len(l.staying) == 0 || len(l.serving) == 0:
		return wait("a node that stays")
	}
	return nil
}

// awaitCopies lets the later rules assume that every kept shard is complete.
func (l *layout) awaitCopies() *Step {
	for _, g := range l.kept {
		if len(g.staying) < l.copies() {
			return l.awaitNodes()
		}
	}
	for _, g := range l.kept {
		if !g.synced() {
			return awaitSync(g)
		}
	}
	return nil
}

func (l *layout) awaitNodes() *Step {
	return wait(fmt.Sprintf("more nodes: %d are available, and the shape needs %d", len(l.staying), l.spec.Shards*l.copies()))
}

// outdated reports whether the view may not show the last step yet.
func (l *layout) outdated() bool {
	last := l.record.Last
	n := find(l.view, last.Node)
	return l.view.SlotVer < last.MapVersion || alive(n) && n.Shard.String() == last.Left
}

func (l *layout) problem() string {
	for _, g := range l.serving {
		if alive(g.primary) && len(g.live) < l.copies() {
			return fmt.Sprintf("%s has %d of %d replicas", name(g.primary), len(g.live)-1, l.spec.Replicas)
		}
	}
	if g := l.crowded(); g != nil {
		return "copies of the shard of " + name(g.primary) + " share a zone or host"
	}
	if len(l.serving) < l.spec.Shards && len(l.staying) < l.spec.Shards*l.copies() {
		return fmt.Sprintf("the cluster has %d of %d shards", len(l.serving), l.spec.Shards)
	}
	return ""
}
