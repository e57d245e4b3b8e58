package sim

import (
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// This file runs the production machine of key groups on top of the shared state, if Params.keyGroups is set. Operators keep moving
// one prefix between groups, while clients create and delete a key with that prefix. The key stays in the slot where it was created,
// unless a change moves it. Its copy takes two steps, as a large value does.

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
	ruleFinishCopy
	ruleSweepCopies
)

// groupsWorld is the data of all shards.
type groupsWorld struct {
	names  []string // of groups whose slots migrate
	value  int      // of the key, or 0 if it does not exist
	writes int
	// lasting makes clients keep the key, and check it after a quorum recovery too. REQUIRES: the nodes of an earlier era are down.
	lasting bool

	// These are committed, so every later primary has them.
	copies   map[slot.Slot]int // in the shard that owns the slot
	journals map[bus.ShardID]keygroup.State
	moves    map[bus.ShardID]keygroup.Move
}

// partialCopy is the value of a key whose copy has only begun.
const partialCopy = -1

// groupsNode drives the machine for one process, as package keygroup/registry does.
type groupsNode struct {
	*sharedReplica
	machine   keygroup.Machine
	installed *slot.Groups
	reported  *slot.Groups // installed at the last call of moving
	accepted  shared.Ballot
	proposal  *shared.Proposal // in progress
	beginning uint64           // the step of which that proposal is the BeginCopy, or 0
	copying   uint64           // the step whose keys this process may copy, or 0
	skipped   time.Duration    // added to the clock, so that a test need not simulate a timeout
}

func (n *groupsNode) submit(op keygroup.Op) { n.propose(op, 0) }

func (n *groupsNode) propose(op keygroup.Op, beginning uint64) {
	p := &shared.Proposal{Edit: n.machine.Edit(n.p.view, op)}
	n.proposal, n.beginning = p, beginning
	n.step(func() { n.m.Propose(p) })
}

func (n *groupsNode) completed(o shared.Outcome) {
	if o.Proposal != n.proposal {
		return
	}
	var result keygroup.Result
	n.proposal = nil
	if o.Err == nil && json.Unmarshal(o.Reply, &result) == nil {
		n.machine.Completed(result)
		if result.Refusal == nil && result.Head.Seq == n.beginning {
			n.copying = n.beginning
		}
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
		if p.serves() {
			p.w.groups.journals[p.view.Shard] = n.machine.Known()
		}
	} else {
		n.copying = 0
	}
	n.machine.Recorded(p.w.groups.moves[p.view.Shard])
}

func (n *groupsNode) changing() bool {
	n.learn()
	return n.machine.Changing(n.installed)
}

// moving returns the part of core.Local.Moving that concerns key groups.
func (n *groupsNode) moving() bool {
	changed := n.installed != n.reported
	n.reported = n.installed
	_, moves := n.machine.Move()
	return changed || moves || len(n.machine.Others(n.installed)) > 0
}

func (n *groupsNode) act() {
	p, w, g := n.p, n.p.w, &n.p.w.groups
	switch known := n.machine.Known(); n.machine.Next(time.Duration(p.local())+n.skipped, p.view, n.installed) {
	case keygroup.Wait:
	case keygroup.Idle:
		if name := pick(w.shared.r, g.names...); w.phase == faulty && w.shared.r.pct(3) && keygroup.MayPropose(p.view) == nil {
			edit := func(*slot.Groups) (*slot.Groups, error) { return keygroup.Add(nil, []string{name, groupedKey}) }
			n.submit(keygroup.Propose(p.view, edit, pick(w.shared.r, "", name)))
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
		found := keygroup.Inspection{Migrating: w.p.Migrations && (len(n.srv.migrator.jobs) > 0 || p.data.inTransit())}
		at := n.installed.OfString(groupedKey)
		if g.copies[at] != 0 && p.view.MyShardOwns(at) && known.Change.Groups.OfString(groupedKey) != at && w.p.ablateGroups != ruleCountKeys {
			found.Keys = 1
		}
		if refusal := known.Change.Judge(p.view, found); refusal != nil || known.Change.MoveTo == "" {
			n.submit(keygroup.Vote(known.Seq, p.view.Shard.String(), refusal))
		} else {
			g.moves[p.view.Shard] = known.Move()
			n.submit(keygroup.Offered(known.Seq, keygroup.Offer{Shard: p.view.Shard.String(), Keys: found.Keys}))
		}
	case keygroup.Copy:
		n.copyKey(known)
	case keygroup.Sweep:
		n.sweep()
	case keygroup.Abort:
		n.submit(keygroup.Vote(known.Seq, "", keygroup.TimedOut()))
	}
}

// copyKey takes one step of the target's copy.
func (n *groupsNode) copyKey(known keygroup.State) {
	p, w, g, move := n.p, n.p.w, &n.p.w.groups, known.Move()
	from := move.From.OfString(groupedKey)
	switch {
	case n.copying != known.Seq:
		n.propose(keygroup.BeginCopy(known.Seq), known.Seq)
	case !p.serves():
	case g.copies[from] != 0 && g.copies[move.Slot] == 0:
		g.copies[move.Slot] = partialCopy
	case w.shared.r.pct(10):
		n.copying = 0
		n.submit(keygroup.Vote(known.Seq, "", &keygroup.Refusal{Reason: "the source has failed"}))
	case w.shared.r.pct(30):
		if g.copies[from] != 0 && w.p.ablateGroups != ruleFinishCopy {
			g.copies[move.Slot] = g.copies[from]
			w.check.regrouped[p.view.Shard] = w.now
			w.counts.movedKeys++
		}
		n.copying = 0
		n.submit(keygroup.Copied(known.Seq))
	}
}

// sweep deletes the shard's copy if the installed groups put the key in another slot.
func (n *groupsNode) sweep() {
	p, g := n.p, &n.p.w.groups
	if !p.serves() {
		return
	}
	move, _ := n.machine.Move()
	for _, at := range []slot.Slot{move.From.OfString(groupedKey), move.Slot} {
		if p.view.MyShardOwns(at) && at != n.installed.OfString(groupedKey) && p.w.p.ablateGroups != ruleSweepCopies {
			if g.copies[at] != 0 {
				p.w.check.regrouped[p.view.Shard] = p.w.now
			}
			delete(g.copies, at)
		}
	}
	delete(g.moves, p.view.Shard)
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
	if g.copies[at] != g.value && (w.check.era == 0 || g.lasting) {
		w.violated(groupsStranded, "%s looks in slot %d at step %d for the value %d, but the copies are %v", p, at, n.machine.Known().Seq, g.value, g.copies)
	}
	g.writes, g.value = g.writes+1, 0
	if w.shared.r.pct(50) || g.lasting {
		g.value = g.writes
	}
	g.copies[at] = g.value
}

func newGroupsWorld() groupsWorld {
	return groupsWorld{copies: map[slot.Slot]int{}, journals: map[bus.ShardID]keygroup.State{}, moves: map[bus.ShardID]keygroup.Move{}}
}

func (w *World) startKeyGroups() {
	w.groups = newGroupsWorld()
	for i := 0; len(w.groups.names) < w.p.Keys; i++ {
		if name := strconv.Itoa(i); slot.OfString(name) == w.slotOf(len(w.groups.names)) {
			w.groups.names = append(w.groups.names, name)
		}
	}
	first := &w.procs[0].srv.shared.groups
	first.submit(nil)
	w.runKeyGroups()
	w.until(20*w.p.T, func() bool { return first.machine.Known().Seq > 0 }) // the shards confirm the new register before the first fault
}

func (w *World) runKeyGroups() {
	for _, p := range w.procs {
		if p.data.answers() && p.view != nil && p.view.Cluster == w.home {
			n := &p.srv.shared.groups
			n.learn()
			n.serve()
			if n.proposal == nil && w.shared.r.pct(70) {
				n.act()
			}
		}
	}
	w.at(w.p.T/20, w.runKeyGroups)
}

// checkKeyGroups requires that every change ends, and that all nodes then use the same groups.
func (w *World) checkKeyGroups() {
	timeout := keygroup.VoteTimeout
	for _, p := range w.joined() {
		if change := p.srv.shared.groups.machine.Known().Change; change != nil {
			timeout = max(timeout, change.Timeout())
		}
	}
	if !w.until(core.Mono(timeout+keygroup.VoteTimeout), func() bool {
		return !slices.ContainsFunc(w.joined(), func(p *proc) bool {
			n := &p.srv.shared.groups
			return n.changing() || !n.installed.Equal(w.joined()[0].srv.shared.groups.installed)
		})
	}) {
		w.violated(groupsStuck, "%s", w.dump())
	}
}
