package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// slotOwners caches which node serves each slot. It derives that from the slot map and the shard
// records or, before the cluster has voters, from the claims in the rows.
type slotOwners struct {
	members *membership  // read only
	chosen  *chosenState // read only

	stale      bool                // set by the code that changes an input
	generation uint64              // counts refreshes
	table      *topology.SlotTable // indexes into members.nodes; immutable, because views share it
	owned      []owned             // by index in members.nodes
}

// owned are the slots of one node.
type owned struct {
	ranges []slot.Range // nil for none
	count  int
}

// refresh recomputes the table if it is stale.
func (o *slotOwners) refresh() {
	if !o.stale {
		return
	}
	o.stale = false
	o.generation++
	var table topology.SlotTable
	for i := range table {
		table[i] = topology.NoOwner
	}
	if o.chosen.formed() {
		o.fillFromMap(&table)
	} else {
		o.fillFromClaims(&table)
	}
	if nodes := len(o.members.nodes); o.table == nil || table != *o.table || len(o.owned) != nodes {
		o.table, o.owned = &table, ownedBy(&table, nodes)
	}
}

func (o *slotOwners) fillFromMap(table *topology.SlotTable) {
	slots := &o.chosen.slots
	primaries := make([]uint16, len(slots.shards))
	for i, shard := range slots.shards {
		primaries[i] = topology.NoOwner
		if p := o.members.primaryOf(shard); p != nil {
			k, _ := o.members.index(p.row.ID)
			primaries[i] = uint16(k)
		}
	}
	for s, shard := range &slots.owner {
		if shard != topology.NoOwner {
			table[s] = primaries[shard]
		}
	}
}

func (o *slotOwners) fillFromClaims(table *topology.SlotTable) {
	for _, p := range o.claimants() {
		k, _ := o.members.index(p.row.ID)
		for i := 0; i+1 < len(p.row.Slots); i += 2 {
			for s := int(p.row.Slots[i]); s <= int(p.row.Slots[i+1]) && s < slot.Count; s++ {
				table[s] = uint16(k)
			}
		}
	}
}

// ownedBy turns a table of owners into the ranges of each of n nodes.
func ownedBy(table *topology.SlotTable, n int) []owned {
	out := make([]owned, n)
	for s := 0; s < slot.Count; s++ {
		owner, first := table[s], s
		for s+1 < slot.Count && table[s+1] == owner {
			s++
		}
		if int(owner) < n {
			p := &out[owner]
			p.ranges = append(p.ranges, slot.Range{First: slot.Slot(first), Last: slot.Slot(s)})
			p.count += s - first + 1
		}
	}
	return out
}

// of returns the node that serves s, or nil.
func (o *slotOwners) of(s slot.Slot) *peer {
	o.refresh()
	if k := o.table[s]; k != topology.NoOwner {
		return o.members.nodes[k]
	}
	return nil
}

// claimedMap returns the claims as a slot map. Its version is 0, because no quorum has chosen it.
func (o *slotOwners) claimedMap() slotMap {
	o.refresh()
	var spans []bus.SlotSpan
	for s := 0; s < slot.Count; {
		k, end := o.table[s], s
		for end+1 < slot.Count && o.table[end+1] == k {
			end++
		}
		if k != topology.NoOwner {
			spans = append(spans, bus.SlotSpan{Shard: o.members.nodes[k].row.Shard, Slots: []uint16{uint16(s), uint16(end)}})
		}
		s = end + 1
	}
	return mapOf(0, spans)
}

// claimants returns the primaries that claim slots, with the strongest claim last.
func (o *slotOwners) claimants() (out []*peer) {
	for _, p := range o.members.nodes {
		if len(p.row.Slots) > 0 && p.row.Primary.IsZero() {
			out = append(out, p)
		}
	}
	slices.SortStableFunc(out, func(a, b *peer) int { return cmp.Or(cmp.Compare(a.row.Epoch, b.row.Epoch), b.row.ID.Compare(a.row.ID)) })
	return out
}

// holdsClaim reports whether p claims a slot that no stronger claim has taken. The row of a dead node keeps the claims it has lost.
func (o *slotOwners) holdsClaim(p *peer) bool {
	if len(p.row.Slots) == 0 {
		return false
	}
	o.refresh()
	k, known := o.members.index(p.row.ID)
	return known && o.owned[k].count > 0
}

// electorate is the quorum system of failure detection: the voters or, until there are any, the primaries that own slots (S10).
func (o *slotOwners) electorate() voterConfig {
	if o.chosen.formed() {
		return o.chosen.voterConfig
	}
	var c voterConfig
	for _, p := range o.members.nodes {
		if o.holdsClaim(p) {
			c.voters = append(c.voters, p.row.ID)
		}
	}
	return c
}

// electors lists the members of the electorate.
func (o *slotOwners) electors() []bus.NodeID { return o.electorate().voters }

func (o *slotOwners) isElector(id bus.NodeID) bool {
	if o.chosen.formed() {
		return slices.Contains(o.chosen.voters, id)
	}
	p := o.members.find(id)
	return p != nil && o.holdsClaim(p)
}
