package core

import (
	"fmt"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/store/slot"
)

// ADDSLOTS and DELSLOTS. In Redis they change what one node believes, and its neighbours correct it within a second
// unless it has meanwhile claimed the slot with a greater epoch. That is how redis-cli --cluster fix has a node take a slot
// from whoever has it: DELSLOTS, ADDSLOTS, BUMPEPOCH in one transaction; the others that have keys of it
// get a DELSLOTS as well, so that they no longer take themselves for the owner.
//
// Here all nodes share one map, so a literal DELSLOTS would leave the slot without an owner, and the cluster down for a moment.
// DELSLOTS of another shard's slot therefore keeps the owner, and only puts the slot aside on this node: for one second, ADDSLOTS may
// take it in one change of the map. A transaction puts the node's own slots aside too, and gives them up unless it adds them again.

// asideFor is how long a slot stays aside: what a neighbour's next ping takes in Redis.
const asideFor = Second

// slotAssigner validates ADDSLOTS and DELSLOTS, and turns DELSLOTS into changes for the proposer. Machine owns it, and handles
// the cases that change this node's claims or begin an era.
//
// A slot that is aside keeps its owner. It only lets ADDSLOTS on this node take the slot until asideEnd.
type slotAssigner struct {
	*env
	owners *slotOwners
	prop   *slotProposer
	out    *output

	aside    slot.Set // slots that DELSLOTS has named
	asideEnd Mono
}

func (m *Machine) adminSlots(a *Admin) {
	if a.Kind == AdminFlushSlots {
		if a.Keys > 0 {
			m.reply(a.Tok, "ERR DB must be empty to perform CLUSTER FLUSHSLOTS.")
			return
		}
		if m.isReplica() { // the slots belong to the primary, which may have keys
			m.reply(a.Tok, "")
			return
		}
		if shard := m.me.row.Shard; m.formed() {
			mine := m.slots.of(shard)
			if why := m.prop.mayGive(); why != "" && !mine.Empty() {
				m.reply(a.Tok, why)
				return
			}
			m.prop.wantSlots(slotOp{tok: a.Tok, set: mine, from: shard, counted: mine, giver: shard})
			return
		}
	}
	if m.claimsFrozen() {
		if a.Kind == AdminFlushSlots { // whoever has keys by then must not flush
			m.reply(a.Tok, formingErr)
		} else {
			m.whenFormed(a)
		}
		return
	}
	del := a.Kind != AdminAddSlots
	var abandoned []bus.ShardID
	if !del {
		abandoned = m.abandonedShards()
	}
	set, owned, ok := m.assigner.admit(a, abandoned)
	if !ok {
		return
	}
	if !del && m.needsConsent(a, &owned, m.me.row.Shard) {
		m.assigner.putAside(&owned) // for the second attempt
		return
	}
	switch {
	case !m.formed():
		m.claimSlots(a, del, &set, !owned.Empty())
	case del:
		m.assigner.unassign(a, set)
	default:
		if !owned.Empty() && m.quorumLost() { // redis-cli --cluster fix takes the slots of unreachable primaries
			m.recovery.begin("CLUSTER ADDSLOTS", 0)
		}
		m.prop.keep(&set)
		m.prop.wantSlots(slotOp{tok: a.Tok, set: set, to: m.me.row.Shard, free: true, taken: owned, abandoned: abandoned})
	}
}

// admit validates the slots of a command, and replies if it refuses them. owned are the slots of set that have an owner
// other than the abandoned shards. The slots that ADDSLOTS takes are no longer aside.
func (as *slotAssigner) admit(a *Admin, abandoned []bus.ShardID) (set, owned slot.Set, ok bool) {
	if as.now >= as.asideEnd {
		as.aside = slot.Set{}
	}
	del := a.Kind != AdminAddSlots
	for _, s := range a.Slots {
		if s >= slot.Count {
			as.out.reply(a.Tok, "ERR Invalid or out of range slot")
			return set, owned, false
		}
		has := as.owners.assigned(s, abandoned)
		switch {
		case del && !has:
			as.out.reply(a.Tok, fmt.Sprintf("ERR Slot %d is already unassigned", s))
			return set, owned, false
		case !del && has && !as.aside.Has(s):
			as.out.reply(a.Tok, fmt.Sprintf("ERR Slot %d is already busy", s))
			return set, owned, false
		case set.Has(s):
			as.out.reply(a.Tok, fmt.Sprintf("ERR Slot %d specified multiple times", s))
			return set, owned, false
		}
		set.Add(s)
		if has {
			owned.Add(s)
		}
	}
	if !del {
		as.aside.Subtract(&set)
	}
	return set, owned, true
}

// claimSlots is adminSlots before there are voters: this node's row says what it claims. fromOthers: some of set has an owner.
func (m *Machine) claimSlots(a *Admin, del bool, set *slot.Set, fromOthers bool) {
	if del {
		m.assigner.putAside(set) // others may claim it, and their rows are theirs
	}
	mine, _ := bus.SetOf(m.me.row.Slots)
	switch {
	case a.Kind == AdminFlushSlots:
		mine = slot.Set{}
	case del:
		mine.Subtract(set)
	default:
		mine.Union(set)
	}
	m.claim(&mine)
	if !del && fromOthers {
		m.bump() // now, or the greater claim of who has them would undo mine before BUMPEPOCH comes
	}
	m.marks.drop(set)
	m.reply(a.Tok, "")
}

func (as *slotAssigner) putAside(set *slot.Set) {
	as.aside.Union(set)
	as.asideEnd = as.now + asideFor
}

// unassign is DELSLOTS once there are voters.
// REQUIRES: all slots of set are assigned.
func (as *slotAssigner) unassign(a *Admin, set slot.Set) {
	as.owners.refresh()
	var mine, lost slot.Set // lost have an owner that does not serve them
	for n, ok := set.Next(0); ok; n, ok = set.Next(int(n) + 1) {
		switch p := as.owners.of(n); {
		case p == nil || p.failed():
			lost.Add(n)
		case p.row.Shard == as.me.row.Shard:
			mine.Add(n)
		}
	}
	others := set
	others.Subtract(&mine)
	others.Subtract(&lost)
	as.putAside(&others)
	var ops []slotOp
	if !lost.Empty() {
		ops = append(ops, slotOp{set: lost})
	}
	if !mine.Empty() { // if they still are: another node may have taken them without its being known here
		ops = append(ops, slotOp{set: mine, from: as.me.row.Shard})
	}
	switch {
	case len(ops) == 0:
		as.out.reply(a.Tok, "")
	case a.Grouped:
		as.putAside(&set)
		for _, op := range ops {
			as.prop.expectSlots(op)
		}
		as.out.reply(a.Tok, "")
	default:
		ops[len(ops)-1].tok = a.Tok
		for _, op := range ops {
			as.prop.wantSlots(op)
		}
	}
}

// keep has the slots of set not be unassigned that a transaction has put aside.
func (sp *slotProposer) keep(set *slot.Set) {
	for i := range sp.told {
		if op := &sp.told[i]; op.to.IsZero() {
			op.set.Subtract(set)
		}
	}
}
