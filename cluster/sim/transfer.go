package sim

import (
	"errors"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	slottable "github.com/sextantdb/sextant/cluster/shard/slots"
	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// This file drives the production slot table (cluster/shard/slots) as cluster/shard/slots/transfer does, starts migration
// jobs, and checks invariant 21. A key's transit state is stored as a second key, so that it is replicated, persisted and lost with
// the data.

// The bits of a transit state.
const (
	stable   uint64 = 0
	incoming uint64 = 1
	outgoing uint64 = 2
)

func (d *dataset) transit(key int) uint64 { return d.kv[d.p.w.p.Keys+key] }

func (d *dataset) setTransit(key int, state uint64) { d.write(d.p.w.p.Keys+key, state) }

// migrator runs the migrations of one process.
type migrator struct {
	*server
	table   slottable.Table
	transit topology.Transit // of the last input
	jobs    map[int]*job     // by key
	fencing progress         // the cleaner's request to the voters, or nil
	inDoubt slot.Set         // the slots that it settles
	log     exportLog
}

func newMigrator(s *server) *migrator {
	m := &migrator{server: s, jobs: map[int]*job{}}
	m.log.Off, m.log.ChangedAt = s.p.w.p.ablateMove, timeOf(s.p.w.now)
	m.table.SetLogged(s.p.files.exports)
	return m
}

func (m *migrator) changeTerm() {
	m.table.Reset()
	m.fencing = nil
}

// input gives the table the current view, and returns the rest of its input.
func (m *migrator) input() slottable.Input {
	w := m.p.w
	if m.table.Newest() != m.p.view {
		m.table.SetView(m.p.view)
	}
	m.transit = topology.Transit{MapVersion: m.d.transitMap}
	for key := range w.p.Keys {
		if m.d.transit(key)&incoming != 0 {
			m.transit.Incoming.Add(w.slotOf(key))
		}
		if m.d.transit(key)&outgoing != 0 {
			m.transit.Outgoing.Add(w.slotOf(key))
		}
	}
	return slottable.Input{View: m.p.view, Transit: &m.transit, Primary: m.state.Term != 0}
}

func (m *migrator) inTransit(key int) bool {
	all := m.table.InTransit(m.input().Transit)
	return all.Has(m.p.w.slotOf(key))
}

func (m *migrator) frozen(key int) bool {
	frozen, _ := m.table.Freeze(m.input())
	return frozen.Has(m.p.w.slotOf(key))
}

func (m *migrator) writable() bool { return m.state.Leading && m.p.admitsWrites() }

// ask sends a command to the cluster machine. After an error it may still take effect.
func (m *migrator) ask(a core.Admin) progress {
	w := m.p.w
	tok, deadline := m.p.admin(a), w.now+m.r.in(0, 2*w.p.T)
	return func() error {
		reply, answered := m.p.replies[tok]
		if reply.Err != "" || !answered && w.now > deadline {
			return errRefused
		}
		return pendingUnless(answered)
	}
}

// clean performs the slot table's plan.
func (m *migrator) clean() {
	if m.fencing != nil {
		err := m.fencing()
		if errors.Is(err, errPending) {
			return
		}
		m.fencing = nil
		if err == nil {
			m.p.w.counts.Inherited++
			m.table.Settle(&m.inDoubt)
		}
	}
	if !m.writable() {
		return
	}
	switch plan := m.table.Plan(m.input()); {
	case plan.Adopt:
		adopted := m.transit
		m.table.Adopt(&adopted)
		for s := range adopted.Outgoing.All {
			key := m.p.w.keyOf(s)
			m.d.setTransit(key, m.d.transit(key)|outgoing)
		}
		m.dropLogged()
	case !plan.Fence.Empty():
		m.inDoubt, m.fencing = plan.Fence, m.ask(core.Admin{Kind: core.AdminFenceSlots})
	case plan.Pending:
		for s := range plan.Trim.All {
			m.d.write(m.p.w.keyOf(s), 0)
			plan.Release.Add(s)
		}
		for s := range plan.Release.All {
			m.d.setTransit(m.p.w.keyOf(s), stable)
		}
	}
}

// start runs one end of a job. It returns nil if the node is not a primary, or has a job for the key.
func (m *migrator) start(machine func(protocol.Job) *protocol.Machine, key int, peer bus.NodeID) *job {
	w := m.p.w
	if !m.p.isPrimary() || !m.d.answers() || m.jobs[key] != nil || w.p.keyGroups && m.shared.groups.changing() {
		return nil
	}
	j := &job{migrator: m, key: key, term: m.state.Term, generation: m.d.generation, deadline: w.now + m.r.in(w.p.T/20, 3*w.p.T)}
	j.slots.Add(w.slotOf(key))
	j.machine = machine(protocol.Job{Slots: &j.slots, Peer: peer, Files: m, Off: w.p.ablateMove})
	j.audit, m.jobs[key] = handoff{from: m.p.view.Shard, began: w.now}, j
	j.next(nil)
	m.whenRunning(0, j.run)
	return j
}

// runMigrations starts jobs while faults strike, and runs every node's background work until the end.
func (w *World) runMigrations(r *rng, until core.Mono) {
	for _, p := range w.procs {
		if p.data.answers() && p.srv.loaded {
			p.srv.migrator.maintainLog()
			p.srv.migrator.clean()
		}
	}
	if w.p.snapshots {
		w.runSnapshots(r, until)
	}
	if w.now < until {
		w.migrate(r.n(w.p.Keys), w.procs[r.n(len(w.procs))])
	}
	w.at(r.in(w.p.T/50, w.p.T/8), func() { w.runMigrations(r, until) })
}

// migrate has the owner of key, as the target knows it, export the key's slot.
func (w *World) migrate(key int, to *proc) {
	if to.foreign() || !to.serves() {
		return
	}
	if owner, owned := to.view.OwnerOf(w.slotOf(key)); owned && owner != to.view.Me {
		if from := w.byID(to.view.Nodes[owner].ID); from != nil {
			from.srv.migrator.start(protocol.NewSource, key, to.id)
		}
	}
}

// handoff is the last one proposed for a key.
type handoff struct {
	from, to bus.ShardID
	version  uint64
	saved    uint64 // a write that all files of the source's shard held when the target had stored the copy
	rounds   int    // of storing the copy
	stored   bool   // they have ended
	began    core.Mono
}

// proposedHandoff ignores the proposal of an outdated source.
func (c *checker) proposedHandoff(key int, h handoff) {
	if h.version >= c.handoffs[key].version {
		c.handoffs[key] = h
	}
}

// guaranteed reports whether neither shard has been allowed to lose data since the job began.
func (c *checker) guaranteed(h handoff) bool {
	return h.version != 0 && !c.void(h.version) && c.lostAt[h.from] < h.began && c.lostAt[h.to] < h.began
}

// changeOwner follows the slot map from its previous version. What clients were told about a key stays true across a handoff.
func (c *checker) changeOwner(key int, to bus.ShardID, previous uint64) {
	if c.handoffs[key].version < previous { // that proposal was fenced, so an operator has reassigned the slot
		delete(c.handoffs, key)
	}
	if h := c.handoffs[key]; h.saved > c.w.snapshots.saved[key] && h.to == to {
		c.w.snapshots.saved[key] = h.saved
	}
	if h := c.handoffs[key]; h.from == c.owner[key] && h.to == to && c.guaranteed(h) {
		c.w.counts.Handoffs++
	} else {
		delete(c.handoffs, key)
		c.movedKey(key)
	}
	c.owner[key] = to
}

// notHandedOff checks invariant 21 for a command that p is about to execute.
func (c *checker) notHandedOff(p *proc, key int) {
	h := c.handoffs[key]
	if c.w.p.Strict && c.guaranteed(h) && c.owner[key] == h.to && p.view.Shard == h.from && p.view.SlotVer <= h.version {
		c.w.violated("served after the handoff", "%s serves key %d by version %d of the map", p, key, p.view.SlotVer)
	}
}

func (d *dataset) inTransit() bool {
	return slices.ContainsFunc(d.kv[d.p.w.p.Keys:], func(state uint64) bool { return state != stable })
}
