package sim

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/endpoint/replicas"
	"github.com/sextantdb/sextant/cluster/topology"
)

// This file runs the production replicas.Proof on each replica, if Params.readers is set, and checks invariant 34. It gives the proof
// the same inputs as the endpoint's monitor does. A reader may ask at any time, so each change of a replica is followed by a read of
// all keys.

const readerMissedKey = "reader missed a key"

// startReaders creates all keys. Clients never delete one.
func (w *World) startReaders() {
	w.lasting = make([]bool, w.p.Keys)
	for key := range w.lasting {
		for _, p := range w.members() {
			if p.serves() && p.admitsWrites() && p.srv.route(request{key: key, write: true}).v == vDone {
				w.lastVal++
				p.data.write(key, w.lastVal)
			}
		}
	}
	w.run(2 * w.p.T)
	for key := range w.lasting {
		w.lasting[key] = true
		for _, p := range w.members() {
			if p.ownsSlotOf(key) && p.data.kv[key] == 0 {
				w.lasting[key] = false
			}
		}
	}
}

// ownsSlotOf reports whether p's view gives the slot of key to p's shard.
func (p *proc) ownsSlotOf(key int) bool {
	owner, owned := p.view.OwnerOf(p.w.slotOf(key))
	return owned && p.view.Nodes[owner].Shard == p.view.Shard
}

// copyMonitor holds the proof for one process. Its hooks accept a nil receiver.
type copyMonitor struct {
	*server
	r       *rng
	proof   replicas.Proof
	ready   bool // at the last tick
	probing bool
}

func newCopyMonitor(s *server) *copyMonitor {
	m := &copyMonitor{server: s, r: stream(s.p.w.plan.Seed, forReaders+uint64(s.p.i)<<16+uint64(s.run))}
	m.whenRunning(0, m.tick)
	return m
}

// beforeView runs before requests are routed by v.
func (m *copyMonitor) beforeView(v *topology.View) {
	if m != nil {
		m.proof.SetView(v)
	}
}

// dataReplaced follows each load of a data set.
func (m *copyMonitor) dataReplaced() {
	if m != nil {
		m.proof.Reset()
	}
}

// changed follows each change of the view or of a replica's data.
func (m *copyMonitor) changed() {
	if m == nil || m.p.view == nil {
		return
	}
	frozen, _ := m.migrator.table.Freeze(m.migrator.input())
	m.proof.SetFrozen(frozen)
	if m.ready && !m.d.loading {
		m.readAll()
	}
}

func (m *copyMonitor) readAll() {
	w, served := m.p.w, m.proof.Complete()
	for key, lasting := range w.lasting {
		if !lasting || !served.Has(w.slotOf(key)) {
			continue
		}
		w.counts.replicaReads++
		if m.d.kv[key] == 0 {
			w.violated(readerMissedKey, "%s serves the slot of key %d without the key, by version %d of the map", m.p, key, m.p.view.SlotVer)
		}
	}
}

func (m *copyMonitor) position() replicas.Position {
	return replicas.Position{History: string(m.d.replid[:]), Offset: m.d.offset}
}

func (m *copyMonitor) tick() {
	w, v := m.p.w, m.p.view
	replica := v != nil && v.Role == topology.RoleReplica
	m.ready = replica && m.loaded && m.d.synced && !m.d.loading && (m.ready || m.d.link == nil || m.d.link.inheriting == 0)
	if m.ready {
		m.proof.Applied(m.position())
	}
	m.changed()
	if replica && v.Primary >= 0 && !m.probing {
		m.probe(w.byID(v.Nodes[v.Primary].ID))
	}
	m.whenRunning(m.r.in(w.p.T/100, w.p.T/20), m.tick)
}

// probe asks the primary for its report. It has its own connection, so it can overtake the bus and the replication stream.
func (m *copyMonitor) probe(primary *proc) {
	w := m.p.w
	if primary == nil {
		return
	}
	m.probing = true
	sample := m.proof.Ask(time.Duration(m.p.local()))
	m.after(m.probeDelay(), func() {
		if !primary.data.answers() || primary.view == nil || !w.net.reach(m.p, primary) {
			m.probing = false
			return
		}
		report := primary.srv.monitor.copyReport()
		m.whenRunning(m.probeDelay(), func() {
			m.probing = false
			sample.Answer(report, m.p.view.SlotVer)
		})
	})
}

func (m *copyMonitor) probeDelay() core.Mono {
	p := &m.p.w.p
	return m.r.in(p.LatMin, pick(m.r, p.LatMax, p.LatMax, p.T/4))
}

// copyReport answers a probe. A key that the primary would report as missing to its own clients has not existed throughout.
// Invariants 20 to 22 judge that loss.
func (m *copyMonitor) copyReport() replicas.Report {
	w, v := m.p.w, m.p.view
	if !v.Leading {
		return replicas.Report{}
	}
	for key := range w.lasting {
		_, open := v.OpenSlot(w.slotOf(key))
		servesSlot := m.p.ownsSlotOf(key) && !open && !m.migrator.frozen(key)
		if servesSlot && m.d.kv[key] == 0 {
			w.lasting[key] = false
		}
	}
	return replicas.Report{State: replicas.Leading, Position: m.position(), MapVersion: v.SlotVer}
}

// writeMarks puts the marks of open slots into the stream if they have changed, as transfer.Engine.WriteMarks does.
func (s *server) writeMarks(v *topology.View) {
	var written []topology.Open
	if s.marksWritten != nil {
		written = s.marksWritten.Open
	}
	writable := s.state.Term != 0 && s.state.Paused == 0 && v.Role == topology.RolePrimary
	if s.p.w.p.readers && writable && !slices.Equal(v.OpenSlots, written) {
		s.marksWritten = &topology.Marks{Primary: v.Self, Shard: v.Shard, MapVersion: v.SlotVer, Open: v.OpenSlots}
		s.d.append(op{key: -1, marks: s.marksWritten})
	}
}

// inherit gives marks from the stream to the replica's cluster machine. The link continues after the reply.
func (l *feed) inherit(marks *topology.Marks) {
	p := l.x
	l.inheriting = p.admin(core.Admin{Kind: core.AdminInheritMarks, Marks: marks})
	var poll func()
	poll = func() {
		switch _, answered := p.replies[l.inheriting]; {
		case l.dead || p.data.link != l:
		case answered:
			l.inheriting = 0
			p.data.applyReceived(l)
		default:
			p.srv.whenRunning(ms, poll)
		}
	}
	p.srv.whenRunning(0, poll)
}
