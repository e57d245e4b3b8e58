package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Whoever succeeds the primary of a shard must know which of its slots are open. Without the mark of a slot that is
// migrating he would serve keys as absent that have gone to the other side already, and take writes for them: the key would
// stand at both ends, each with writes that were acknowledged. Without the mark of one that is imported he would send
// clients back to where they were sent from.
//
// A primary therefore writes its marks into the replication stream, ahead of every write that depends on them (inheritMarks).
// Replicas keep them as their own. It also sends them over the bus: when they change, with each ping and with the barrier of a
// handover. That copy is not ordered with the data, so a replica uses it only until the stream has brought marks from the same
// primary. Release 0.1.0 has only the bus copy.

// inherited describes the last marks that arrived in the replication stream.
type inherited struct {
	from bus.NodeID
	// mapVersion is the primary's slot map version for as long as this node's map is older, and zero otherwise.
	mapVersion uint64
	// closed are slots that the primary no longer marks, possibly because they have changed owner. Under the older map they must
	// stay open, or this node would serve a slot whose keys have left, or refuse one whose keys have arrived.
	closed slot.Set
}

// inheritMarks takes marks from the replication stream; nil means that a full sync brought none. It also applies just after an
// election, while the data side is still applying the old primary's stream.
func (m *Machine) inheritMarks(marks *topology.Marks) {
	if marks == nil || marks.Shard != m.me.row.Shard {
		m.inherited.from = bus.NodeID{}
		return
	}
	old := m.open
	m.open, m.inherited = slices.Clone(marks.Open), inherited{from: marks.Primary}
	if marks.MapVersion > m.slots.ver {
		m.inherited.mapVersion = marks.MapVersion
		for _, o := range old {
			if _, marked := m.findOpen(o.Slot); !marked {
				m.inherited.closed.Add(o.Slot)
				m.mark(o)
			}
		}
	}
	m.closeOpen()
	m.openChanged()
}

// marksAhead reports whether the marks belong to a newer slot map than this node has, so that its map cannot close them.
func (m *Machine) marksAhead() bool { return m.inherited.mapVersion != 0 }

// catchUpMarks follows a new slot map. A primary stops waiting at any new map: it may have inherited the version from a voter set
// that no longer exists.
func (m *Machine) catchUpMarks() {
	in := &m.inherited
	if !m.marksAhead() || m.slots.ver < in.mapVersion && m.isReplica() {
		return
	}
	if m.isReplica() { // a primary may have moved keys under these marks since
		m.dropOpen(&in.closed)
	}
	*in = inherited{from: in.from}
}

// openSlots is what the primary tells p, nil when p is of no interest.
func (m *Machine) openSlots(p *peer) *bus.OpenSlots {
	if p == nil || p == m.me || p.row.Shard != m.me.row.Shard || m.isReplica() {
		return nil
	}
	// A restarted primary marks the foreign slots in its data files. Those marks concern the shard only if it is elected again.
	if rec := m.rec(m.me.row.Shard); m.formed() && !rec.IsZero() && rec.Primary.Inc != m.inc {
		return nil
	}
	told := new(bus.OpenSlots)
	for _, o := range m.open {
		i := slices.IndexFunc(told.Spans, func(s bus.OpenSpan) bool { return s.Importing == o.Importing && s.Peer == o.Peer })
		if i < 0 {
			i = len(told.Spans)
			told.Spans = append(told.Spans, bus.OpenSpan{Importing: o.Importing, Peer: o.Peer})
		}
		pairs := &told.Spans[i].Slots
		if n := len(*pairs); n > 0 && (*pairs)[n-1]+1 == o.Slot {
			(*pairs)[n-1] = o.Slot
		} else {
			*pairs = append(*pairs, o.Slot, o.Slot)
		}
	}
	return told
}

// learnOpen takes the marks of my primary.
func (m *Machine) learnOpen(p *peer, b *bus.OpenSlots) {
	if b == nil || !m.isReplica() || m.myPrimary() != p.row.ID || m.inherited.from == p.row.ID {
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
	if m.openOf = p.row.ID; !slices.Equal(open, m.open) {
		m.open, m.inherited, m.viewDirty = open, inherited{}, true
		m.saveSoon("self")
	}
}

// openChanged: the marks of this node are others than before.
func (m *Machine) openChanged() {
	m.saveSoon("self")
	if m.cfg.Strict && slices.ContainsFunc(m.open, func(o topology.Open) bool { return !o.Importing }) {
		m.save("self") // after a power failure the keys reveal a lost IMPORTING mark, but nothing reveals a lost MIGRATING mark
	}
	m.viewDirty, m.openDirt = true, true
}

// tellOpen has the nodes of my shard know at once what has changed.
func (m *Machine) tellOpen() {
	if !m.openDirt {
		return
	}
	m.openDirt = false
	for _, p := range m.members.nodes {
		if open := m.openSlots(p); open != nil {
			m.send(p.row.ID, &bus.Ping{Reply: true, Stat: m.stat(), Open: open})
		}
	}
}

// openBy is whose marks are of use to me: my own, or my primary's.
func (m *Machine) openBy() bus.NodeID {
	if m.isReplica() {
		return m.myPrimary()
	}
	return m.self
}

// keepOpen follows from a change of my role. A new primary of my shard has the marks of the last one, and tells me its own soon:
// until then I know no better, and it may die.
func (m *Machine) keepOpen() {
	if m.openIn != m.me.row.Shard {
		m.openIn, m.viewDirty = m.me.row.Shard, true
		m.left, m.inherited = slot.Set{}, inherited{}
		if len(m.open) > 0 {
			m.open = nil
			m.save("self")
		}
	}
	of := m.openBy()
	if m.openOf == of {
		return
	}
	m.openOf, m.viewDirty, m.inherited.from = of, true, bus.NodeID{}
	if of == m.self { // what my predecessor had open
		m.closeOpen()
		m.openDirt = true
	}
}

// renameOpen has a mark that names a node name its successor: the node may return, and go to another shard.
func (m *Machine) renameOpen() {
	if !m.viewDirty || m.isReplica() {
		return
	}
	for i := range m.open {
		p := m.members.find(m.open[i].Peer)
		if p == nil || !m.replicaNode(p) {
			continue
		}
		if q := m.members.primaryOf(p.row.Shard); q != nil && q != m.me {
			m.open[i].Peer = q.row.ID
			m.openChanged()
		}
	}
}

// shownOpen returns the marks as a primary's own or as those of a replica's primary.
func (m *Machine) shownOpen() (own, primary []topology.Open) {
	if m.isReplica() {
		return nil, slices.Clone(m.open)
	}
	return slices.Clone(m.open), nil
}

// imports reports whether any slot is marked as importing.
func (m *Machine) imports() bool {
	return slices.ContainsFunc(m.open, func(o topology.Open) bool { return o.Importing })
}
