package core

import "github.com/sextantdb/sextant/bus"

// Atomic slot migration needs two operations on the slot map; docs/internals/cluster-protocol.md has the whole protocol.
//
// A handoff is a compare-and-set: it applies only to the map version at which both shards agreed that the copy is complete. A fence
// raises the version and changes nothing else. Once a later version is decided, the handoff is either part of it or can never apply.

const errHandoffLost = "TRYAGAIN The slot map changed before the handoff"

func (m *Machine) handOff(a *Admin) {
	why := m.mayGive()
	if !m.formed() || a.MapVersion == 0 {
		why = formingErr
	}
	if why != "" {
		m.reply(a.Tok, why)
		return
	}
	m.wantSlots(slotOp{tok: a.Tok, set: setOfSlots(a.Slots), from: m.me.row.Shard, to: a.Shard, ifVersion: a.MapVersion})
}

func (m *Machine) fenceSlots(a *Admin) {
	if !m.formed() || !m.rules.fencesSlots() { // without voters there has been no handoff
		m.reply(a.Tok, "")
		return
	}
	m.wantSlots(slotOp{tok: a.Tok, to: m.me.row.Shard, fence: true})
}

// prepareImport gives a shard without slots its first record, so that it has an in-sync set and a lease before the handoff.
func (m *Machine) prepareImport(a *Admin) {
	m.leader.needFirstRecord()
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
func (m *Machine) requireMap(msg *bus.Msg) {
	ver := msg.SlotVer
	if ack, ok := msg.Body.(*bus.LeaseAck); ok {
		ver = max(ver, ack.SlotVer)
	}
	if !m.leader.lease.held && m.slots.ver > 0 && ver > max(m.slots.ver, m.prop.required) {
		m.prop.required, m.viewDirty = ver, true
	}
}
