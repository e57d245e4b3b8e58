package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// A map that moves slots is decided at one instant and heard of at others. Where the shard that had
// them hears first, MOVED would lead to a node that answers MOVED back, and a client would go to and
// fro until the news arrives or its library gives up. So the primary that gave slots away says
// MOVED only when it knows that their new primary says so too: each message tells the version of the
// map that its sender has published. Until then clients are sent there by ASK, which that node
// serves while it imports the slot, and as its owner too. A slot that was not marked as
// migrating is not being imported either: for that its clients are told to try again.
//
// These replies change no ownership, so they need no quorum and are not saved.
//
// A slot that was not marked is held before that too. It may be given away if it has no keys, and between
// the count of them and the decision of the voters a client could write one, which would go with the slot. So
// from the count on (cluster/agent sees to the time until the machine is told) its clients are told to try
// again. That ends with the decision. When the voters do not decide, a change that was given up may
// still be found by a later one; so the slot is held until some map is decided without it. That takes a
// majority, and who hears none of the voters does not serve for long anyway.

// redirector decides which slots get ASK or TRYAGAIN while they leave this node's shard: from the request to reassign them
// until their new primary knows the map. Machine owns it, tells it of each new map, and sends the pings that it asks for.
//
// Its state is volatile. given has one entry per target shard, which expires giveFor after the last slot moved there.
type redirector struct {
	*env
	members *membership     // read only
	chosen  *chosenState    // read only
	marks   *migrationMarks // read only
	prop    *slotProposer   // read only
	out     *output

	given []movedSlots
	shown *topology.Giving // for the view; immutable, and nil if no slot is affected
}

func (r *redirector) clear() { r.given, r.shown = nil, nil }

// movedSlots are the slots that one shard has received from this node's shard.
type movedSlots struct {
	to    bus.ShardID
	ver   uint64 // of the map that gave the last of them
	until Mono   // from then on MOVED is said in any case
	askAt Mono   // when the new primary is asked, in case the news was lost
	topology.Giving
}

// giveFor bounds how long a new owner is waited for. It hears of the map at the next ping at the latest,
// if it hears anything; in a partial mesh it may have nothing to say to this node.
func (r *redirector) giveFor() Mono { return 4 * r.pingEvery() }

// handOn follows a new map. It records the slots that this node's shard has lost, and reports whether there are any. sources are
// the primaries that have lost slots to this one, and wait to hear that it knows the map.
// REQUIRES: the marks of open slots are those of the old map.
func (r *redirector) handOn(old *slotMap) (lost bool, sources []*peer) {
	mine := r.me.row.Shard
	var givers []bus.ShardID
	for _, sp := range r.chosen.slots.diff(old) {
		for i := 0; i+1 < len(sp.Slots); i += 2 {
			for n := int(sp.Slots[i]); n <= int(sp.Slots[i+1]); n++ {
				from, owned := old.at(slot.Slot(n))
				lost = lost || owned && from == mine
				switch {
				case !owned || sp.Shard.IsZero():
				case from == mine && !r.chosen.isReplica():
					r.give(slot.Slot(n), sp.Shard)
				case sp.Shard == mine && !slices.Contains(givers, from):
					givers = append(givers, from)
				}
			}
		}
	}
	if r.chosen.isReplica() {
		return lost, nil
	}
	for _, s := range givers {
		if p := r.members.primaryOf(s); p != nil && p != r.me {
			sources = append(sources, p)
		}
	}
	return lost, sources
}

func (r *redirector) give(n slot.Slot, to bus.ShardID) {
	i := slices.IndexFunc(r.given, func(g movedSlots) bool { return g.to == to })
	if i < 0 {
		i = len(r.given)
		r.given = append(r.given, movedSlots{to: to})
	}
	g := &r.given[i]
	g.ver, g.until, g.askAt = r.chosen.slots.ver, r.now+r.giveFor(), r.now+r.retryEvery()
	if r.migrating(n, to) {
		g.Ask.Add(n)
	} else {
		g.Hold.Add(n)
	}
}

// migrating reports whether n is marked as migrating to a node of shard to.
func (r *redirector) migrating(n slot.Slot, to bus.ShardID) bool {
	i, marked := r.marks.find(n)
	if !marked || r.marks.open[i].Importing {
		return false
	}
	p := r.members.find(r.marks.open[i].Peer)
	return p != nil && p.row.Shard == to
}

// isGiven reports whether nothing is left to be said about g: its new primary knows, there is none,
// or the time is up.
func (r *redirector) isGiven(g *movedSlots) bool {
	p := r.members.primaryOf(g.to)
	return p == nil || p == r.me || p.slotVer >= g.ver || g.until <= r.now
}

// tick drops the finished entries, and returns the new primaries that are due for a ping.
func (r *redirector) tick() (ping []*peer) {
	var kept []movedSlots
	for i := range r.given {
		g := &r.given[i]
		if r.isGiven(g) {
			continue
		}
		for _, set := range []*slot.Set{&g.Ask, &g.Hold} {
			for n, ok := set.Next(0); ok; n, ok = set.Next(int(n) + 1) {
				if to, owned := r.chosen.slots.at(n); !owned || to != g.to { // it has moved on
					set.Remove(n)
				}
			}
		}
		if g.Ask.Empty() && g.Hold.Empty() {
			continue
		}
		if r.now >= g.askAt {
			g.askAt = r.now + r.retryEvery()
			ping = append(ping, r.members.primaryOf(g.to)) // its header says that there is news, and so does the answer's
		}
		kept = append(kept, *g)
	}
	r.given = kept
	return ping
}

// leavers yields the slots of each change by which slots without keys leave the shard of this node: those the voters are to
// decide, and those they still may.
func (sp *slotProposer) leavers(yield func(*slot.Set) bool) {
	for _, ops := range [][]slotOp{sp.ops, sp.queue, sp.told} {
		for i := range ops {
			if set := &ops[i].counted; !set.Empty() && !yield(set) {
				return
			}
		}
	}
}

// leaving adds the slots that this node has asked to be given away, and that are not marked as migrating:
// whoever asks for an absent key of those is sent on already.
func (r *redirector) leaving(hold *slot.Set) {
	for set := range r.prop.leavers {
		for n, ok := set.Next(0); ok; n, ok = set.Next(int(n) + 1) {
			k, marked := r.marks.find(n)
			if to, _ := r.chosen.slots.at(n); to == r.me.row.Shard && !(marked && !r.marks.open[k].Importing) {
				hold.Add(n)
			}
		}
	}
}

// givesAway reports whether there are leavers. An heir would know nothing of their being held, and what he is told in them
// would go with them.
func (sp *slotProposer) givesAway() bool {
	for range sp.leavers {
		return true
	}
	return false
}

// handingOver is why a primary changes nothing about its slots for a moment.
const handingOver = "a planned failover is in progress"

const deposedErr = "TRYAGAIN This primary lost its lease before the slots were reassigned"

// deposed: another node may have become the primary, and have keys in slots that are empty here.
func (sp *slotProposer) deposed() bool {
	return sp.chosen.isReplica() || sp.lease.leaseRefusal() != ""
}

// mayGive says why this primary must not begin to give slots away: another node may be the primary, or soon be.
func (sp *slotProposer) mayGive() string {
	why := sp.lease.leaseRefusal()
	if sp.departure.handingOver() {
		why = handingOver
	}
	if why != "" {
		why = "TRYAGAIN Slots cannot be reassigned now: " + why
	}
	return why
}

// showGiving has the View tell what is being given.
func (r *redirector) showGiving() {
	if sp := r.prop; r.shown == nil && len(r.given)+len(sp.ops)+len(sp.queue)+len(sp.told) == 0 {
		return
	}
	shown := new(topology.Giving)
	for i := range r.given {
		shown.Ask.Union(&r.given[i].Ask)
		shown.Hold.Union(&r.given[i].Hold)
	}
	if !r.chosen.isReplica() {
		r.leaving(&shown.Hold)
	}
	if shown.Ask.Empty() && shown.Hold.Empty() {
		shown = nil
	}
	if (shown == nil) != (r.shown == nil) || shown != nil && *shown != *r.shown {
		r.shown, r.out.viewDirty = shown, true
	}
}
