package slots

import (
	"maps"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// maxFormerOwners is the length of the slots' history at which a job drops the shards that have left the cluster.
const maxFormerOwners = 64

// Arrivals decides the receipts of a primary during one term; see topology.Receipts. It is not safe for concurrent use.
type Arrivals struct {
	last *topology.View
	// inherited slots were open when the term began. The data may lack keys that had arrived by then.
	inherited slot.Set
	// unsteady slots have been open or elsewhere since the last Commit, so another shard may have newer keys.
	unsteady slot.Set
	// pending are the slots that have arrived from each shard, and have been steady since.
	pending map[bus.ShardID]slot.Set
	// imported is like pending for atomic jobs, which need no confirmation.
	imported map[bus.ShardID]slot.Set
}

// NewArrivals begins a term at the view v.
func NewArrivals(v *topology.View) *Arrivals {
	a := &Arrivals{last: v, inherited: v.Opened, pending: map[bus.ShardID]slot.Set{}, imported: map[bus.ShardID]slot.Set{}}
	for _, o := range v.PrimaryOpen {
		a.inherited.Add(o.Slot)
	}
	a.SetView(v)
	return a
}

// SetView must receive every view that changes a route.
func (a *Arrivals) SetView(v *topology.View) {
	old := a.last
	a.last = v
	if !v.Leading {
		return
	}
	for _, o := range old.OpenSlots {
		from, owned := old.OwnerOf(o.Slot)
		if arrived := o.Importing && owned && from != old.Primary && v.MyShardOwns(o.Slot); !arrived {
			continue
		}
		if a.inherited.Has(o.Slot) {
			a.inherited.Remove(o.Slot)
			continue
		}
		shard := old.Nodes[from].Shard
		slots := a.pending[shard]
		slots.Add(o.Slot)
		a.pending[shard] = slots
	}
	unsteady := unsteadyIn(v)
	a.unsteady.Union(&unsteady)
	a.pending, a.imported = without(a.pending, &unsteady), without(a.imported, &unsteady)
}

// Import records that an atomic job has brought slots from the shard source. earlier are that shard's own receipts, which pass on
// with the keys.
func (a *Arrivals) Import(slots *slot.Set, source bus.ShardID, earlier map[bus.ShardID]slot.Set) {
	excluded := slot.SetOf(slot.Range{Last: slot.Count - 1})
	excluded.Subtract(slots)
	excluded.Union(new(unsteadyIn(a.last)))
	from := without(earlier, &excluded)
	delete(from, a.last.Shard)
	if len(from) >= maxFormerOwners {
		maps.DeleteFunc(from, func(shard bus.ShardID, _ slot.Set) bool {
			return !slices.ContainsFunc(a.last.Nodes, func(n topology.Node) bool { return n.Shard == shard })
		})
	}
	from[source] = *slots
	merge(a.imported, without(from, &excluded))
}

// Sources returns the former owners of the slots that have arrived since the last Commit.
func (a *Arrivals) Sources() []bus.ShardID {
	arrived := a.Pending()
	merge(arrived, a.imported)
	return slices.Collect(maps.Keys(arrived))
}

func unsteadyIn(v *topology.View) slot.Set {
	unsteady := slot.SetOf(slot.Range{Last: slot.Count - 1})
	unsteady.Subtract(new(slot.SetOf(v.Nodes[v.Me].Ranges...)))
	unsteady.Union(&v.Opened)
	return unsteady
}

// Pending returns the slots about which each former owner must be asked. The result is a copy.
func (a *Arrivals) Pending() map[bus.ShardID]slot.Set { return without(a.pending, new(slot.Set)) }

// Valid returns the part of the stored receipts that still holds under the key groups with this digest.
func (a *Arrivals) Valid(stored topology.Receipts, groups uint64) topology.Receipts {
	if stored.Groups != groups { // a key may have changed its slot
		stored.From = nil
	}
	valid := topology.Receipts{Groups: groups, From: without(stored.From, &a.unsteady), Histories: map[bus.ShardID]topology.History{}}
	for shard := range valid.From {
		if history, known := stored.Histories[shard]; known {
			valid.Histories[shard] = history
		}
	}
	return valid
}

// Answers are what the former owners have said about the slots that have arrived.
type Answers struct {
	// Asked is a result of Pending, and Drained are those of its slots in which the former owner had no key left.
	Asked   map[bus.ShardID]slot.Set
	Drained slot.Set
	// Lineages are those of the primaries of Sources, read after Drained.
	Lineages map[bus.ShardID]topology.Lineage
}

// Commit returns the receipts to store.
func (a *Arrivals) Commit(stored topology.Receipts, groups uint64, answers *Answers) topology.Receipts {
	next := a.Valid(stored, groups)
	before := maps.Clone(next.From)
	for shard, slots := range answers.Asked {
		pending, received := a.pending[shard], next.From[shard]
		for s := range slots.All {
			if pending.Has(s) && answers.Drained.Has(s) {
				received.Add(s)
			}
		}
		pending.Subtract(&slots)
		a.pending[shard] = pending
		if !received.Empty() {
			next.From[shard] = received
		}
	}
	merge(next.From, a.imported)
	clear(a.imported)
	for shard, slots := range next.From {
		if slots == before[shard] {
			continue
		}
		delete(next.Histories, shard) // it says nothing about the new slots
		if l := answers.Lineages[shard]; l.History.End.ID != "" && !l.Foreign.Intersects(&slots) {
			next.Histories[shard] = l.History
		}
	}
	a.unsteady = unsteadyIn(a.last)
	return next
}

func merge(into, sets map[bus.ShardID]slot.Set) {
	for shard, slots := range sets {
		slots.Union(new(into[shard]))
		into[shard] = slots
	}
}

// without returns a copy of sets that lacks the slots in drop, and has no empty set.
func without(sets map[bus.ShardID]slot.Set, drop *slot.Set) map[bus.ShardID]slot.Set {
	rest := map[bus.ShardID]slot.Set{}
	for shard, slots := range sets {
		slots.Subtract(drop)
		if !slots.Empty() {
			rest[shard] = slots
		}
	}
	return rest
}
