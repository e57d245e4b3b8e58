package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// migrationMarks holds the MIGRATING and IMPORTING marks of key-by-key slot migration.
//
// A primary's successor needs its marks. Without a MIGRATING mark it would report moved keys as absent and accept writes
// to them, so a key would have acknowledged writes on both sides. Without an IMPORTING mark it would redirect clients in a loop.
//
// A primary therefore writes its marks into the replication stream, ahead of every write that depends on them, and
// replicas keep them as their own. It also sends them over the bus: when they change, with each ping and with the barrier of a
// handover. That copy is not ordered with the data, so a replica uses it only until the stream has brought marks from the same
// primary.
type migrationMarks struct {
	*env
	members *membership  // read only
	chosen  *chosenState // read only
	owners  *slotOwners
	out     *output

	open      []topology.Open // sorted by slot; durable
	left      slot.Set        // slots that changed owner while they were marked as migrating; see Machine.stray
	ofShard   bus.ShardID     // the shard that the marks belong to
	ofPrimary bus.NodeID      // its primary
	unsent    bool            // the replicas have not been told of the last change
	inherited inherited
}

// inherited describes the last marks that arrived in the replication stream.
type inherited struct {
	from bus.NodeID
	// mapVersion is the primary's slot map version for as long as this node's map is older, and zero otherwise.
	mapVersion uint64
	// closed are slots that the primary no longer marks, possibly because they have changed owner. Under the older map they must
	// stay open, or this node would serve a slot whose keys have left, or refuse one whose keys have arrived.
	closed slot.Set
}

// find returns the position of a slot's mark in open, or where it would be inserted.
func (k *migrationMarks) find(n slot.Slot) (i int, marked bool) {
	return slices.BinarySearchFunc(k.open, n, func(o topology.Open, n slot.Slot) int { return int(o.Slot) - int(n) })
}

// importing reports whether any slot is marked as importing.
func (k *migrationMarks) importing() bool {
	return slices.ContainsFunc(k.open, func(o topology.Open) bool { return o.Importing })
}

// set adds or replaces a mark.
func (k *migrationMarks) set(o topology.Open) {
	i, marked := k.find(o.Slot)
	if !marked {
		k.open = slices.Insert(k.open, i, o)
	}
	k.open[i] = o
	k.changed()
}

// drop removes the marks of slots.
func (k *migrationMarks) drop(set *slot.Set) {
	k.open = slices.DeleteFunc(k.open, func(o topology.Open) bool { return set.Has(o.Slot) })
	k.left.Subtract(set)
	k.changed()
}

func (k *migrationMarks) changed() {
	k.out.saveSoon("self")
	if k.cfg.Strict && slices.ContainsFunc(k.open, func(o topology.Open) bool { return !o.Importing }) {
		k.out.save("self") // after a power failure the keys reveal a lost IMPORTING mark, but nothing reveals a lost MIGRATING mark
	}
	k.out.viewDirty, k.unsent = true, true
}

// closeFinished removes the marks of slots that have reached their new owner.
func (k *migrationMarks) closeFinished() {
	if k.aheadOfMap() {
		return
	}
	owned := func(n slot.Slot) bool {
		owner := k.owners.of(n)
		return owner != nil && owner.row.Shard == k.shard()
	}
	before := len(k.open)
	k.open = slices.DeleteFunc(k.open, func(o topology.Open) bool {
		finished := o.Importing == owned(o.Slot)
		if finished && !o.Importing {
			k.left.Add(o.Slot)
		}
		return finished
	})
	for n, ok := k.left.Next(0); ok; n, ok = k.left.Next(int(n) + 1) {
		if owned(n) {
			k.left.Remove(n)
		}
	}
	if len(k.open) != before {
		k.changed()
	}
}

// inherit takes marks from the replication stream; nil means that a full sync brought none. It also applies just after an
// election, while the data side is still applying the old primary's stream.
func (k *migrationMarks) inherit(marks *topology.Marks) {
	if marks == nil || marks.Shard != k.shard() {
		k.inherited.from = bus.NodeID{}
		return
	}
	old := k.open
	k.open, k.inherited = slices.Clone(marks.Open), inherited{from: marks.Primary}
	if marks.MapVersion > k.chosen.slots.ver {
		k.inherited.mapVersion = marks.MapVersion
		for _, o := range old {
			if _, marked := k.find(o.Slot); !marked {
				k.inherited.closed.Add(o.Slot)
				k.set(o)
			}
		}
	}
	k.closeFinished()
	k.changed()
}

// aheadOfMap reports whether the marks belong to a newer slot map than this node has, so that its map cannot close them.
func (k *migrationMarks) aheadOfMap() bool { return k.inherited.mapVersion != 0 }

// slotMapChanged follows a new slot map. A primary stops waiting for the inherited version at any new map,
// because that version may come from a voter configuration that no longer exists.
func (k *migrationMarks) slotMapChanged() {
	if in, replica := &k.inherited, k.chosen.isReplica(); k.aheadOfMap() && (!replica || k.chosen.slots.ver >= in.mapVersion) {
		if replica { // a primary may have moved keys under these marks since
			k.drop(&in.closed)
		}
		*in = inherited{from: in.from}
	}
	k.closeFinished()
}

// forReplica returns the marks to send to p, or nil unless p is a replica of this node.
func (k *migrationMarks) forReplica(p *peer) *bus.OpenSlots {
	if p == nil || p == k.me || p.row.Shard != k.shard() || k.chosen.isReplica() {
		return nil
	}
	// A restarted primary marks the foreign slots in its data files. Those marks concern the shard only if it is elected again.
	if rec := k.chosen.myRec(); k.chosen.formed() && !rec.IsZero() && rec.Primary.Inc != k.inc {
		return nil
	}
	b := new(bus.OpenSlots)
	for _, o := range k.open {
		i := slices.IndexFunc(b.Spans, func(s bus.OpenSpan) bool { return s.Importing == o.Importing && s.Peer == o.Peer })
		if i < 0 {
			i = len(b.Spans)
			b.Spans = append(b.Spans, bus.OpenSpan{Importing: o.Importing, Peer: o.Peer})
		}
		pairs := &b.Spans[i].Slots
		if n := len(*pairs); n > 0 && (*pairs)[n-1]+1 == o.Slot {
			(*pairs)[n-1] = o.Slot
		} else {
			*pairs = append(*pairs, o.Slot, o.Slot)
		}
	}
	return b
}

// learn takes the marks that p has sent over the bus, if p is this node's primary.
func (k *migrationMarks) learn(p *peer, b *bus.OpenSlots) {
	if b == nil || !k.chosen.isReplica() || k.chosen.myPrimary() != p.row.ID || k.inherited.from == p.row.ID {
		return
	}
	var open []topology.Open
	for _, span := range b.Spans {
		set, _ := bus.SetOf(span.Slots)
		for n, ok := set.Next(0); ok; n, ok = set.Next(int(n) + 1) {
			open = append(open, topology.Open{Slot: n, Importing: span.Importing, Peer: span.Peer})
		}
	}
	slices.SortFunc(open, func(a, b topology.Open) int { return int(a.Slot) - int(b.Slot) })
	open = slices.CompactFunc(open, func(a, b topology.Open) bool { return a.Slot == b.Slot })
	if k.ofPrimary = p.row.ID; !slices.Equal(open, k.open) {
		k.open, k.inherited, k.out.viewDirty = open, inherited{}, true
		k.out.saveSoon("self")
	}
}

// takeUnsent reports whether the marks have changed since the last call.
func (k *migrationMarks) takeUnsent() bool {
	unsent := k.unsent
	k.unsent = false
	return unsent
}

func (k *migrationMarks) primary() bus.NodeID {
	if k.chosen.isReplica() {
		return k.chosen.myPrimary()
	}
	return k.self
}

// restart follows the load of the state file.
func (k *migrationMarks) restart() { k.ofShard, k.ofPrimary = k.shard(), k.primary() }

// roleChanged drops the marks if this node has changed shards. After a failover a replica keeps them until
// the new primary sends its own, because that primary may fail first.
func (k *migrationMarks) roleChanged() {
	if k.ofShard != k.shard() {
		k.ofShard, k.out.viewDirty = k.shard(), true
		k.left, k.inherited = slot.Set{}, inherited{}
		if len(k.open) > 0 {
			k.open = nil
			k.out.save("self")
		}
	}
	primary := k.primary()
	if k.ofPrimary == primary {
		return
	}
	k.ofPrimary, k.out.viewDirty, k.inherited.from = primary, true, bus.NodeID{}
	if primary == k.self {
		k.closeFinished()
		k.unsent = true
	}
}

// followFailovers points a mark that names a former primary at its successor. The former primary may move to another shard.
func (k *migrationMarks) followFailovers() {
	if !k.out.viewDirty || k.chosen.isReplica() {
		return
	}
	for i := range k.open {
		p := k.members.find(k.open[i].Peer)
		if p == nil || !k.chosen.replicaNode(p) {
			continue
		}
		if q := k.members.primaryOf(p.row.Shard); q != nil && q != k.me {
			k.open[i].Peer = q.row.ID
			k.changed()
		}
	}
}

// forView returns the marks as a primary's own or as those of a replica's primary.
func (k *migrationMarks) forView() (own, primary []topology.Open) {
	if k.chosen.isReplica() {
		return nil, slices.Clone(k.open)
	}
	return slices.Clone(k.open), nil
}
