package core

import "github.com/sextantdb/sextant/bus"

// Atomic slot migration needs two operations on the slot map; docs/internals/cluster-protocol.md has the whole protocol.
//
// A handoff is a compare-and-set: it applies only to the map version at which both shards agreed that the copy is complete. A fence
// raises the version and changes nothing else. Once a later version is decided, the handoff is either part of it or can never apply.

const errHandoffLost = "TRYAGAIN The slot map changed before the handoff"

func (sp *slotProposer) handOff(a *Admin) {
	why := sp.mayGive()
	if !sp.chosen.formed() || a.MapVersion == 0 {
		why = formingErr
	}
	if why != "" {
		sp.out.reply(a.Tok, why)
		return
	}
	sp.wantSlots(slotOp{tok: a.Tok, set: setOfSlots(a.Slots), from: sp.me.row.Shard, to: a.Shard, ifVersion: a.MapVersion})
}

func (sp *slotProposer) fenceSlots(a *Admin) {
	if !sp.chosen.formed() || !sp.rules.fencesSlots() { // without voters there has been no handoff
		sp.out.reply(a.Tok, "")
		return
	}
	sp.wantSlots(slotOp{tok: a.Tok, to: sp.me.row.Shard, fence: true})
}

// prepareImport gives a shard without slots its first record, so that it has an in-sync set and a lease before the handoff.
func (m *Machine) prepareImport(a *Admin) {
	m.candidate.needFirstRecord()
	m.opened(a)
}

// mayHandOff reports whether a handoff applies to s. Another operation of the same proposal may have taken some of its slots.
func (op *slotOp) mayHandOff(s *slotMap) bool {
	missing, owned := op.set, s.of(op.from)
	missing.Subtract(&owned)
	return s.ver == op.ifVersion && missing.Empty()
}

// requireMap keeps a new primary from serving by an older slot map than its voters know. Its predecessor may have handed slots off
// and deleted their keys, and the replication stream can be ahead of the bus.
func (sp *slotProposer) requireMap(msg *bus.Msg) {
	ver := msg.SlotVer
	if ack, ok := msg.Body.(*bus.LeaseAck); ok {
		ver = max(ver, ack.SlotVer)
	}
	if !sp.lease.held && sp.chosen.slots.ver > 0 && ver > max(sp.chosen.slots.ver, sp.required) {
		sp.required, sp.out.viewDirty = ver, true
	}
}
