package sim

import (
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/internal/membership/shared"
	"github.com/sextantdb/sextant/cluster/internal/shard/keygroup"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// This file runs the production machine of key groups on top of the shared state, if Params.keyGroups is set. Operators keep moving
// one prefix between groups, while clients create and delete a key with that prefix. The key stays in the slot where it was created.

const (
	groupsStranded = "key stranded by a change of groups"
	groupsStuck    = "key groups not converged"

	groupedKey = "job"
)

// groupsRule is a rule that a test can turn off.
type groupsRule uint8

const (
	ruleFenceKeys groupsRule = iota + 1
	ruleCountKeys
)

// groupsWorld is the data of all shards.
type groupsWorld struct {
	names    []string // of groups whose slots migrate
	exists   bool
	slot     slot.Slot
	journals map[bus.ShardID]keygroup.State // committed, so every later primary has it
}

// groupsNode drives the machine for one life of a process, as package keygroup/registry does.
type groupsNode struct {
	*sharedReplica
	machine   keygroup.Machine
	installed *slot.Groups
	accepted  shared.Ballot
	proposal  *shared.Proposal // in progress
}

func (n *groupsNode) submit(op keygroup.Op) {
	p := &shared.Proposal{Edit: keygroup.Edit(n.machine.Known(), op)}
	n.proposal = p
	n.step(func() { n.m.Propose(p) })
}

func (n *groupsNode) completed(o shared.Outcome) {
	if o.Proposal != n.proposal {
		return
	}
	var result keygroup.Result
	if n.proposal = nil; o.Err == nil && json.Unmarshal(o.Reply, &result) == nil {
		n.machine.Completed(result)
	}
}

func (n *groupsNode) learn() {
	p := n.p
	n.machine.SetCluster(p.view.Cluster)
	if saved := p.disk.shared; saved.Accepted != n.accepted {
		r, _ := keygroup.RegisterOf(saved.State)
		n.accepted = saved.Accepted
		n.machine.Accepted(r)
	}
	if p.isPrimary() {
		n.machine.Learn(p.w.groups.journals[p.view.Shard])
	}
}

func (n *groupsNode) changing() bool {
	n.learn()
	return n.machine.Changing(n.installed)
}

func (n *groupsNode) act() {
	p, w, g := n.p, n.p.w, &n.p.w.groups
	switch known := n.machine.Known(); n.machine.Next(time.Duration(p.local()), p.view, n.installed) {
	case keygroup.Wait:
	case keygroup.Idle:
		if name := pick(w.shared.r, g.names...); w.phase == faulty && w.shared.r.pct(3) && keygroup.MayPropose(p.view) == nil {
			n.submit(keygroup.Propose(p.view, func(*slot.Groups) (*slot.Groups, error) { return keygroup.Add(nil, []string{name, groupedKey}) }))
		}
	case keygroup.Install:
		n.installed = n.machine.Stored().Groups
		w.counts.regroupings++
	case keygroup.Publish:
		n.submit(nil)
	case keygroup.Inspect:
		if !p.serves() {
			return
		}
		g.journals[p.view.Shard] = known
		found := keygroup.Inspection{Migrating: w.p.Migrations && (len(n.srv.migrator.jobs) > 0 || p.data.inTransit())}
		if g.exists && p.view.MyShardOwns(g.slot) && w.p.ablateGroups != ruleCountKeys {
			found.Keys = 1
		}
		n.submit(keygroup.Vote(known.Seq, p.view.Shard.String(), known.Change.Judge(p.view, found)))
	case keygroup.Abort:
		n.submit(keygroup.Vote(known.Seq, "", keygroup.TimedOut()))
	}
}

// serve lets a client use the key, if the node would serve it.
func (n *groupsNode) serve() {
	p, w, g := n.p, n.p.w, &n.p.w.groups
	at := n.installed.OfString(groupedKey)
	fenced := slices.ContainsFunc(n.machine.Others(n.installed), func(other *slot.Groups) bool { return other.OfString(groupedKey) != at })
	if fenced && w.p.ablateGroups != ruleFenceKeys || n.m.CatchingUp() || !p.serves() ||
		n.srv.routingTable().Route(&command.RouteQuery{Slot: at, Write: true}, 1).Kind != command.Local {
		return
	}
	if g.exists && g.slot != at && w.check.era == 0 {
		w.violated(groupsStranded, "%s looks in slot %d at step %d, but the key is in slot %d", p, at, n.machine.Known().Seq, g.slot)
	}
	g.exists, g.slot = w.shared.r.pct(30), at
}

func (w *World) startKeyGroups() {
	w.groups.journals = map[bus.ShardID]keygroup.State{}
	for i := 0; len(w.groups.names) < w.p.Keys; i++ {
		if name := strconv.Itoa(i); slot.OfString(name) == w.slotOf(len(w.groups.names)) {
			w.groups.names = append(w.groups.names, name)
		}
	}
	w.runKeyGroups()
}

func (w *World) runKeyGroups() {
	for _, p := range w.procs {
		if p.data.answers() && p.view != nil && p.view.Cluster == w.home {
			n := &p.srv.shared.groups
			n.learn()
			if n.serve(); n.proposal == nil && w.shared.r.pct(70) {
				n.act()
			}
		}
	}
	w.at(w.p.T/20, w.runKeyGroups)
}

// checkKeyGroups requires that every change ends, and that all nodes then use the same groups.
func (w *World) checkKeyGroups() {
	if !w.until(2*core.Mono(keygroup.VoteTimeout), func() bool {
		return !slices.ContainsFunc(w.joined(), func(p *proc) bool {
			n := &p.srv.shared.groups
			return n.changing() || !n.installed.Equal(w.joined()[0].srv.shared.groups.installed)
		})
	}) {
		w.violated(groupsStuck, "%s", w.dump())
	}
}
