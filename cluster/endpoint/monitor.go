package endpoint

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/replicas"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/store/monoclock"
	"github.com/sextantdb/sextant/store/slot"
)

// This file sends and answers the probes that feed package replicas. A node with a reader port probes all members. A replica probes
// its primary while some node probes the replica, so a cluster without reader ports has no probes.

const (
	probeBusyEvery = 190 * time.Millisecond // every second tick
	probeIdleEvery = 990 * time.Millisecond
	// probesLast is how long the probes go on, or stay frequent, after the last reason for that.
	probesLast = time.Minute
	// silenceLimit is how long a node may owe a message on the bus before its reads go to another copy.
	silenceLimit = time.Second
	// fitnessLasts bounds the use of an old fitnessTable, as after a pause of this process.
	fitnessLasts = 2 * time.Second
)

// Data is the node's own copy of its shard. Any goroutine may call the methods.
type Data interface {
	// Ready reports whether this replica may serve readers, apart from its lag and from slot moves.
	Ready() bool
	// Position returns the end of the replication stream, as far as it has been applied.
	Position() replicas.Position
	// Groups returns a number that changes with the key groups, and whether keys may be changing their slots.
	Groups() (epoch uint32, changing bool)
	// Ambiguous reports whether a change of the key groups is giving a key another slot.
	Ambiguous(key []byte) bool
	// ReplicaReads reports whether the consistency mode lets replicas serve reads.
	ReplicaReads() bool
}

// monitor is the node's knowledge about copies. Any goroutine may use it.
type monitor struct {
	fitness atomic.Pointer[fitnessTable] // nil without a reader port
	served  atomic.Pointer[servedSlots]  // nil unless this node is a ready replica; written under mu
	serials atomic.Uint32                // counts the clients of the reader port

	mu struct {
		sync.Mutex
		proof       replicas.Proof
		table       replicas.Table
		probes      map[bus.NodeID]*probeState
		ready       bool   // the last result of Data.Ready
		groups      uint32 // the epoch for which proof holds
		slotVersion uint64
		serials     uint32 // at the last tick
		tickAt      time.Duration
		busyUntil   time.Duration // probes are frequent
		wantedUntil time.Duration // another node is interested in this copy
	}
}

type fitnessTable struct {
	byNode map[bus.NodeID]replicas.Fitness
	until  time.Duration
}

type servedSlots struct {
	slots  slot.Set
	groups uint32
}

type probeState struct {
	sentAt  time.Duration
	pending bool
}

func monotonicNow() time.Duration { return time.Duration(monoclock.Now()) }

// ServedSlots implements dispatch.Endpoint.ServedSlots.
func (e *Endpoint) ServedSlots() *slot.Set {
	served := e.monitor.served.Load()
	if served == nil || !e.deps.Data.ReplicaReads() {
		return nil
	}
	if epoch, changing := e.deps.Data.Groups(); changing || epoch != served.groups {
		return nil
	}
	return &served.slots
}

// SetView must receive each view before requests are routed by it.
func (e *Endpoint) SetView(v *topology.View) {
	e.monitor.changeProof(func(p *replicas.Proof) { p.SetView(v) })
	e.noteVacancies(v)
}

// SetFrozen passes on the slots that atomic migration has frozen.
func (e *Endpoint) SetFrozen(frozen slot.Set) {
	e.monitor.changeProof(func(p *replicas.Proof) { p.SetFrozen(frozen) })
}

// DataReplaced must follow each load of a data set.
func (e *Endpoint) DataReplaced() { e.monitor.changeProof((*replicas.Proof).Reset) }

func (m *monitor) changeProof(change func(*replicas.Proof)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.mu.proof)
	m.publishLocked()
}

func (m *monitor) publishLocked() {
	if !m.mu.ready {
		m.served.Store(nil)
		return
	}
	next := servedSlots{m.mu.proof.Complete(), m.mu.groups}
	if old := m.served.Load(); old == nil || *old != next {
		m.served.Store(new(next))
	}
}

// Report implements dispatch.Endpoint.Report.
func (e *Endpoint) Report() string {
	m, now := &e.monitor, monotonicNow()
	m.mu.Lock()
	m.mu.wantedUntil = now + probesLast
	report := m.replicaReportLocked(now)
	m.mu.Unlock()
	if e.deps.View().Leading {
		report = replicas.Report{State: replicas.Leading, Position: e.deps.Data.Position()}
		// These follow the position, so that they cover the deletions before it.
		_, report.Regrouping = e.deps.Data.Groups()
		report.MapVersion = e.deps.View().SlotVer
	}
	return report.String()
}

func (m *monitor) replicaReportLocked(now time.Duration) replicas.Report {
	if age, proved := m.mu.proof.Age(now); proved && m.mu.ready {
		return replicas.Report{State: replicas.Replica, Age: age}
	}
	return replicas.Report{}
}

// Tick renews the probes and the fitnessTable. One goroutine calls it ten times a second, after Start.
func (e *Endpoint) Tick() {
	m, v, now := &e.monitor, e.deps.View(), monotonicNow()
	m.mu.Lock()
	wanted := e.deps.Ports.HasReader() || now < m.mu.wantedUntil
	m.mu.Unlock()

	var position replicas.Position
	proves := wanted && v.Role == topology.RoleReplica
	ready := proves && e.deps.Data.Ready()
	if ready {
		position = e.deps.Data.Position()
	}
	groups, regrouping := e.deps.Data.Groups()

	m.mu.Lock()
	defer m.mu.Unlock()
	if regrouping || groups != m.mu.groups {
		m.mu.proof.Reset()
	}
	if ready {
		m.mu.proof.Applied(position)
	}
	m.mu.ready, m.mu.groups = ready, groups
	m.publishLocked()
	if !wanted {
		return
	}
	e.sendProbesLocked(v, now, proves)
	if e.deps.Ports.HasReader() {
		e.judgeLocked(v, now)
	}
}

func (e *Endpoint) sendProbesLocked(v *topology.View, now time.Duration, proves bool) {
	m := &e.monitor
	serials := m.serials.Load()
	if e.Stats.Readers.Load() > 0 || serials != m.mu.serials || v.SlotVer != m.mu.slotVersion {
		m.mu.busyUntil = now + probesLast
		m.mu.serials = serials
		m.mu.slotVersion = v.SlotVer
	}
	probes := make(map[bus.NodeID]*probeState, len(m.mu.probes))
	for i := range v.Nodes {
		n := &v.Nodes[i]
		asksPrimary := proves && i == v.Primary
		if n.Myself || n.Handshake || n.Witness || !asksPrimary && !e.deps.Ports.HasReader() {
			continue
		}
		p := m.mu.probes[n.ID]
		if p == nil {
			p = new(probeState)
		}
		probes[n.ID] = p
		every := probeIdleEvery
		if now < m.mu.busyUntil || asksPrimary && m.mu.proof.InDoubt() {
			every = probeBusyEvery
		}
		switch {
		case now-p.sentAt < every || n.Health != topology.Online:
		case p.pending:
			e.deps.Ping(n.ID) // only the bus tells a frozen node from a busy event loop
		case asksPrimary:
			e.probeLocked(n.ID, p, now, m.mu.proof.Ask(now))
		default:
			e.probeLocked(n.ID, p, now, nil)
		}
	}
	m.mu.probes = probes
}

var pingRequest = resp.AppendCommandStrings(nil, "PING")

// probeLocked asks a node for its report, which completes sample unless that is nil.
func (e *Endpoint) probeLocked(id bus.NodeID, p *probeState, now time.Duration, sample *replicas.Sample) {
	m, c := &e.monitor, e.NodeClient()
	p.sentAt, p.pending = now, true
	done := func(res result) {
		report, understood := replicas.Report{}, false
		if len(res.reply) > 0 {
			report, understood = replicas.ParseReport(string(res.reply[1:]))
		}
		v := e.deps.View()
		m.mu.Lock()
		defer m.mu.Unlock()
		p.pending = false
		if understood && sample != nil {
			sample.Answer(report, v.SlotVer)
		}
		m.mu.table.Heard(id, report, monotonicNow())
	}
	a := attempt{context: c.context, node: id, probe: true}
	a.context.Addr = forwarding.LinkReport
	c.loop.events.Post(func() { c.send(&request{raw: pingRequest, call: &callState{done: done}}, a) })
}

func (e *Endpoint) judgeLocked(v *topology.View, now time.Duration) {
	m := &e.monitor
	if gap := now - m.mu.tickAt; gap > silenceLimit {
		m.mu.table.Paused(v, gap)
	}
	m.mu.tickAt = now
	own := m.replicaReportLocked(now)
	if v.Leading {
		own = replicas.Report{State: replicas.Leading}
	}
	m.mu.table.Heard(v.Self, own, now)
	silent := func(n *topology.Node) bool {
		silence, disconnected := e.deps.Silence(n.ID)
		if p := m.mu.probes[n.ID]; !n.Linked && p != nil && p.pending { // in a large cluster, the bus does not ping every node
			silence = max(silence, now-p.sentAt)
		}
		return disconnected || silence >= silenceLimit
	}
	m.fitness.Store(&fitnessTable{m.mu.table.Judge(v, silent, now), now + fitnessLasts})
}
