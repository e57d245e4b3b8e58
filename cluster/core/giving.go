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
// Nobody serves by this what he would not serve anyway, so it needs no decision and no disk.
//
// A slot that was not marked is held before that too. It may be given away if it has no keys, and between
// the count of them and the decision of the voters a client could write one, which would go with the slot. So
// from the count on (cluster/agent sees to the time until the machine is told) its clients are told to try
// again. That ends with the decision. When the voters do not decide, a change that was given up may
// still be found by a later one; so the slot is held until some map is decided without it. That takes a
// majority, and who hears none of the voters does not serve for long anyway.

// giving are slots that one shard has got from mine.
type giving struct {
	to    bus.ShardID
	ver   uint64 // of the map that gave the last of them
	until Mono   // from then on MOVED is said in any case
	askAt Mono   // when the new primary is asked, in case the news was lost
	topology.Giving
}

// giveFor bounds how long a new owner is waited for. It hears of the map at the next ping at the latest,
// if it hears anything; in a partial mesh it may have nothing to say to this node.
func (m *Machine) giveFor() Mono { return 4 * m.pingEvery() }

// handOn follows from a map that was learned: what my shard has lost is being given, and whoever has
// lost something to my shard is told that it is known here. It reports whether my shard has lost any.
// REQUIRES: the marks of open slots are those of the old map.
func (m *Machine) handOn(old *slotMap) (lost bool) {
	mine := m.me.row.Shard
	var givers []bus.ShardID
	for _, sp := range m.slots.diff(old) {
		for i := 0; i+1 < len(sp.Slots); i += 2 {
			for n := int(sp.Slots[i]); n <= int(sp.Slots[i+1]); n++ {
				from, owned := old.at(slot.Slot(n))
				lost = lost || owned && from == mine
				switch {
				case !owned || sp.Shard.IsZero():
				case from == mine && !m.isReplica():
					m.give(slot.Slot(n), sp.Shard)
				case sp.Shard == mine && !slices.Contains(givers, from):
					givers = append(givers, from)
				}
			}
		}
	}
	m.tickGiving()
	if m.isReplica() {
		return lost
	}
	for _, s := range givers {
		if p := m.members.primaryOf(s); p != nil && p != m.me {
			m.send(p.row.ID, &bus.Ping{Reply: true, Stat: m.stat()})
		}
	}
	return lost
}

func (m *Machine) give(n slot.Slot, to bus.ShardID) {
	i := slices.IndexFunc(m.given, func(g giving) bool { return g.to == to })
	if i < 0 {
		i = len(m.given)
		m.given = append(m.given, giving{to: to})
	}
	g := &m.given[i]
	g.ver, g.until, g.askAt = m.slots.ver, m.now+m.giveFor(), m.now+m.retryEvery()
	if m.migrating(n, to) {
		g.Ask.Add(n)
	} else {
		g.Hold.Add(n)
	}
}

// migrating reports whether n is marked as migrating to a node of shard to.
func (m *Machine) migrating(n slot.Slot, to bus.ShardID) bool {
	i, marked := m.marks.find(n)
	if !marked || m.marks.open[i].Importing {
		return false
	}
	p := m.members.find(m.marks.open[i].Peer)
	return p != nil && p.row.Shard == to
}

// isGiven reports whether nothing is left to be said about g: its new primary knows, there is none,
// or the time is up.
func (m *Machine) isGiven(g *giving) bool {
	p := m.members.primaryOf(g.to)
	return p == nil || p == m.me || p.slotVer >= g.ver || g.until <= m.now
}

// tickGiving ends what has come to its end, and asks whoever has not been heard of.
func (m *Machine) tickGiving() {
	var kept []giving
	for i := range m.given {
		g := &m.given[i]
		if m.isGiven(g) {
			continue
		}
		for _, set := range []*slot.Set{&g.Ask, &g.Hold} {
			for n, ok := set.Next(0); ok; n, ok = set.Next(int(n) + 1) {
				if to, owned := m.slots.at(n); !owned || to != g.to { // it has moved on
					set.Remove(n)
				}
			}
		}
		if g.Ask.Empty() && g.Hold.Empty() {
			continue
		}
		if m.now >= g.askAt {
			g.askAt = m.now + m.retryEvery()
			m.ping(m.members.primaryOf(g.to)) // its header says that there is news, and so does the answer's
		}
		kept = append(kept, *g)
	}
	m.given = kept
}

// leavers yields the slots of each change by which slots without keys leave the shard of this node: those the voters are to
// decide, and those they still may.
func (m *Machine) leavers(yield func(*slot.Set) bool) {
	sp := &m.prop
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
func (m *Machine) leaving(hold *slot.Set) {
	for set := range m.leavers {
		for n, ok := set.Next(0); ok; n, ok = set.Next(int(n) + 1) {
			k, marked := m.marks.find(n)
			if to, _ := m.slots.at(n); to == m.me.row.Shard && !(marked && !m.marks.open[k].Importing) {
				hold.Add(n)
			}
		}
	}
}

// givesAway reports whether there are leavers. An heir would know nothing of their being held, and what he is told in them
// would go with them.
func (m *Machine) givesAway() bool {
	for range m.leavers {
		return true
	}
	return false
}

// handingOver is why a primary changes nothing about its slots for a moment.
const handingOver = "a planned failover is in progress"

const deposedErr = "TRYAGAIN This primary lost its lease before the slots were reassigned"

// deposed: another node may have become the primary, and have keys in slots that are empty here.
func (m *Machine) deposed() bool { return m.isReplica() || m.leader.leaseRefusal() != "" }

// mayGive says why this primary must not begin to give slots away: another node may be the primary, or soon be.
func (m *Machine) mayGive() string {
	why := m.leader.leaseRefusal()
	if m.leader.handingOver() {
		why = handingOver
	}
	if why != "" {
		why = "TRYAGAIN Slots cannot be reassigned now: " + why
	}
	return why
}

// showGiving has the View tell what is being given.
func (m *Machine) showGiving() {
	if sp := &m.prop; m.giving == nil && len(m.given)+len(sp.ops)+len(sp.queue)+len(sp.told) == 0 {
		return
	}
	shown := new(topology.Giving)
	for i := range m.given {
		shown.Ask.Union(&m.given[i].Ask)
		shown.Hold.Union(&m.given[i].Hold)
	}
	if !m.isReplica() {
		m.leaving(&shown.Hold)
	}
	if shown.Ask.Empty() && shown.Hold.Empty() {
		shown = nil
	}
	if (shown == nil) != (m.giving == nil) || shown != nil && *shown != *m.giving {
		m.giving, m.viewDirty = shown, true
	}
}
