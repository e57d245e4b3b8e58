package slots

import (
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Claim gives slots to a job. Call it in the same step that puts them in transit.
func (t *Table) Claim(slots *slot.Set) {
	t.claimed.Union(slots)
	t.settled.Subtract(slots)
	t.sweep.orphaned.Subtract(slots)
}

// Unclaim ends a job's claim. The slots are in doubt unless Settle is called too.
func (t *Table) Unclaim(slots *slot.Set) { t.claimed.Subtract(slots) }

// Settle records that no handoff of slots can be chosen any more. REQUIRES: the job or the fence that showed this began in the
// current term, and the published view has the outcome.
func (t *Table) Settle(slots *slot.Set) { t.settled.Union(slots) }

// SetLogged records the slots that the export log named at startup.
func (t *Table) SetLogged(slots slot.Set) { t.logged = slots }

// Adopt makes the logged slots outgoing, as they would be if the data files were complete. They are then in doubt.
func (t *Table) Adopt(transit *topology.Transit) {
	logged := t.loggedSlots()
	transit.Outgoing.Union(&logged)
}

// DropLogged forgets the logged slots: they were adopted, or this replica has caught up with a primary that decides about their keys.
func (t *Table) DropLogged() { t.logged = slot.Set{} }

// Logged returns the slots of SetLogged until DropLogged, including the open ones.
func (t *Table) Logged() slot.Set { return t.logged }

func (t *Table) loggedSlots() slot.Set {
	slots := t.logged
	slots.Subtract(&t.marked)
	return slots
}

// InTransit returns the slots that are in a state of atomic migration.
func (t *Table) InTransit(transit *topology.Transit) slot.Set {
	slots, logged := transit.Slots(), t.loggedSlots()
	slots.Union(&logged)
	return slots
}

// CountInTransit returns the size of InTransit, and is cheap when that is empty.
func (t *Table) CountInTransit(transit *topology.Transit) int {
	if transit.Incoming.Empty() && transit.Outgoing.Empty() && t.logged.Empty() {
		return 0
	}
	slots := t.InTransit(transit)
	return slots.Len()
}

// Hidden returns the slots whose keys clients must not see, by the newest view.
func (t *Table) Hidden(transit *topology.Transit) slot.Set {
	all := topology.Transit{Incoming: transit.Incoming, Outgoing: t.loggedSlots()}
	all.Outgoing.Union(&transit.Outgoing)
	return all.Foreign(t.newest)
}

// Freeze returns the slots on which no command may run, and whether that differs from its last result.
//
// The replication stream can be ahead of the bus, so a replica keeps released slots frozen until it routes by its primary's map.
// It would otherwise serve them without keys.
func (t *Table) Freeze(in Input) (frozen slot.Set, changed bool) {
	frozen = in.Transit.Outgoing
	if in.Primary {
		logged := t.loggedSlots()
		frozen.Union(&logged)
	} else if in.View.SlotVer < in.Transit.MapVersion {
		frozen.Union(&t.frozen)
	}
	changed, t.frozen = frozen != t.frozen, frozen
	return frozen, changed
}
