package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// Planned departures. A node that is shut down, reset or forgotten first gives up what the rest
// of the cluster depends on: its shard, then its vote. Every wait is bounded, and none happens
// without a quorum.

const (
	// leaveNotice delays a handover on shutdown, while writes continue. When all nodes are stopped
	// together, the replicas announce their own shutdown meanwhile and the roles stay as they are.
	leaveNotice = 100 * Millisecond
	// voteHandoverWindow bounds the wait for one configuration change.
	voteHandoverWindow = Second
	// sharedWindow bounds the wait of a reset or a removal for the shared state. A shutdown waits for the rest of Admin.CatchUp,
	// and at least minSharedWindow.
	sharedWindow    = 10 * Second
	minSharedWindow = 2 * Second
)

type departureStep uint8

const (
	handingShard departureStep = iota // AdminLeave: until a replica has taken over
	settling                          // until the configuration matches the topology
	confirming                        // AdminForget: the same, after the node was removed
)

// departure is an AdminLeave, AdminReset or AdminForget that is waiting.
type departure struct {
	cmd     Admin
	step    departureStep
	began   Mono
	until   Mono
	awaited bus.NodeID // the last replica that was logged as catching up
}

// offer is a primary's invitation to a replica to ask for a handover.
type offer struct {
	nextAt Mono
	turn   int // rotates over the replicas when one does not take it up
}

func (m *Machine) setLeaving(on bool) {
	if on != m.me.leaving() {
		m.follow(func(r *bus.Row) { r.Flags, r.Unchanged = r.Flags^bus.RowLeaving, 0 })
	}
}

func (m *Machine) depart(a *Admin) {
	d := departure{cmd: *a, step: settling, began: m.now, until: m.now + voteHandoverWindow}
	switch {
	case a.Kind == AdminLeave:
		m.setLeaving(true)
		m.leader.withdrawHandover()
		if a.Handover {
			d.step, d.until, m.offer.nextAt = handingShard, m.now+handoverWindow, m.now+leaveNotice
		}
	case a.Kind == AdminReset && has(m.voters, m.self) && m.resetRefusal(a) == "":
		m.setLeaving(true)
	}
	m.departures = append(m.departures, d)
}

// mustGiveUpVote reports whether this node is leaving for good, or would leave the other voters without a quorum.
func (m *Machine) mustGiveUpVote() bool {
	remains := func(id bus.NodeID) bool { return id != m.self && m.members.responsive(id) }
	reset := func(d departure) bool { return d.cmd.Kind == AdminReset }
	return m.me.leaving() && (!m.quorumOf(remains) || slices.ContainsFunc(m.departures, reset))
}

// stay cancels AdminLeave.
func (m *Machine) stay() {
	m.departures = slices.DeleteFunc(m.departures, func(d departure) bool {
		if d.cmd.Kind == AdminLeave {
			m.reply(d.cmd.Tok, "ERR the shutdown was cancelled")
		}
		return d.cmd.Kind == AdminLeave
	})
	m.setLeaving(false)
}

// departureStep advances the oldest waiting departures.
func (m *Machine) departureStep() {
	for len(m.departures) > 0 && m.advance(&m.departures[0]) {
		m.departures = m.departures[1:]
	}
}

// advance reports whether d is finished.
func (m *Machine) advance(d *departure) bool {
	patient := func() bool { return m.now < d.until && !d.cmd.Grouped && !m.dormant() && m.members.quorumResponsive() }
	if d.step == handingShard {
		if patient() && m.handShard(d) {
			return false
		}
		m.explainKeptShard()
		d.step, d.until = settling, m.now+voteHandoverWindow
	}
	if patient() && (!m.votersSettled() || m.change.deciding() || m.change.installPending(m.voterVer) || m.repliesWaitForMe()) {
		return false
	}
	if d.step == settling && m.awaitsSharedState(d) {
		return false
	}
	refusal := ""
	switch {
	case d.cmd.Kind == AdminReset:
		if m.me.statAt > d.began { // the driver blocks writes only if it counted no keys
			d.cmd.Keys = max(d.cmd.Keys, m.data.report.Keys)
		}
		if refusal = m.reset(&d.cmd); refusal != "" {
			m.setLeaving(false)
		}
	case d.cmd.Kind == AdminForget && d.step == settling:
		if refusal = m.forget(&d.cmd); refusal == "" {
			d.step, d.until = confirming, m.now+voteHandoverWindow
			return m.advance(d)
		}
	}
	m.reply(d.cmd.Tok, refusal)
	return true
}

// awaitsSharedState reports whether d waits for the shared state, which needs the former voters until it has followed a voter change.
func (m *Machine) awaitsSharedState(d *departure) bool {
	pending := m.data.report.SharedPending
	if pending == 0 || m.voterVer < pending || d.cmd.Grouped || m.dormant() || !m.members.quorumResponsive() {
		return false
	}
	limit := d.began + sharedWindow
	if d.cmd.Kind == AdminLeave {
		limit = max(d.began+d.cmd.CatchUp, d.until+minSharedWindow)
	}
	if m.now >= limit {
		m.event(EvSharedTimeout, m.self, m.epoch, "changes to it may fail until the former voters return or are forgotten")
	}
	return m.now < limit
}

// repliesWaitForMe reports whether a primary that keeps serving still requires this
// leaving node's acknowledgements.
func (m *Machine) repliesWaitForMe() bool {
	rec := m.rec(m.me.row.Shard)
	return m.leader.commitsAwaitSet() && m.me.leaving() && rec.Has(m.member()) && m.members.responsive(rec.Primary.ID) && !m.members.find(rec.Primary.ID).leaving()
}

// handShard reports whether a handover is running or may still begin. The time in which a replica catches up, at most
// Admin.CatchUp, does not count against the handover's own limit.
func (m *Machine) handShard(d *departure) bool {
	if m.leader.inHandover() {
		return true
	}
	offered, rec := m.offerHandover(), m.myRec()
	if m.now-d.began >= d.cmd.CatchUp || !m.mayHandOver(rec) {
		return offered
	}
	var awaited *peer
	var reason string
	for _, p := range m.shardPeers() {
		if why, passes := m.successorObstacle(p, rec); why == "" {
			return true
		} else if passes {
			awaited, reason = p, why
		}
	}
	if awaited == nil {
		return false
	}
	if d.until = m.now + handoverWindow; d.awaited != awaited.row.ID {
		d.awaited = awaited.row.ID
		m.event(EvHandover, d.awaited, rec.Epoch, "waiting up to shutdown-timeout, because %s", reason)
	}
	return true
}

// mayHandOver reports whether this node leads its shard, and holds the lease or is requesting it.
func (m *Machine) mayHandOver(rec *bus.Rec) bool {
	return m.leader.leads(rec) && (m.leader.lease.held || !m.data.report.Loading && !m.data.stuck())
}

// explainKeptShard logs for each replica why it has not replaced this stopping primary.
func (m *Machine) explainKeptShard() {
	rec := m.myRec()
	if rec.Primary.ID != m.self {
		return
	}
	for _, p := range m.shardPeers() {
		why, passes := m.successorObstacle(p, rec)
		switch {
		case why != "" && !passes:
		case !m.members.quorumResponsive():
			why = "no quorum of voters is reachable"
		case m.leader.inHandover(), m.leader.leads(rec) && m.leader.lease.held:
			why = cmp.Or(why, "the replica has not taken over in time")
		default:
			why = "this primary holds no lease"
		}
		m.event(EvHandover, p.row.ID, rec.Epoch, "given up, because %s", why)
	}
}

// shardPeers lists the other nodes of this node's shard.
func (m *Machine) shardPeers() []*peer {
	return slices.DeleteFunc(slices.Clone(m.members.nodes), func(p *peer) bool { return p == m.me || p.row.Shard != m.shard() })
}

// replicaPrecedesBus reports whether more replicas are attached to this primary than the bus reaches. After a restart, the replication
// link can open first.
func (m *Machine) replicaPrecedesBus() bool {
	reached := 0
	for _, p := range m.shardPeers() {
		reached += b2i(m.members.responsive(p.row.ID))
	}
	return m.data.report.Attached > reached
}

// notJoinedYet is the one obstacle that does not prevent an offer, because the replica repeats its request until it has joined.
const notJoinedYet = "the replica is not in the in-sync set yet"

// successorObstacle returns why the replica p cannot take over now, or "". passes is true if the obstacle may end by itself.
func (m *Machine) successorObstacle(p *peer, rec *bus.Rec) (why string, passes bool) {
	justConnected := p.linked && !p.suspect && (p.statAt <= p.closedAt || p.row.Life < p.boot)
	switch data := m.copies.copyOf(p); {
	case p.row.Flags&bus.RowNoFailover != 0:
		return "the replica has cluster-replica-no-failover set", false
	case p.row.Flags&bus.RowProtocol2 == 0:
		return "the replica runs release 0.1.0", false
	case !justConnected && !m.members.responsive(p.row.ID):
		return "the replica is unreachable", m.replicaPrecedesBus()
	case justConnected, !m.members.reportsCopy(p, rec.Shard):
		return "the replica has not reported its state yet", true
	case p.leaving():
		return "the replica is shutting down", false
	case data.is(bus.StatCannotPersist):
		return "the replica cannot write its data files", false
	case data.is(bus.StatLoading):
		return "the replica is loading data", true
	case data.is(bus.StatStuck):
		return "the replica is stalled", true
	case !data.is(bus.StatLinkUp), data.is(bus.StatStale | bus.StatDamaged):
		return "the replica has not synchronized yet", true
	case !rec.Has(m.members.incarnationOf(p)):
		return notJoinedYet, true
	}
	return "", false
}

// successors lists the replicas that could take this primary's shard, most advanced first.
func (m *Machine) successors() (out []*peer) {
	rec := m.rec(m.me.row.Shard)
	if !m.leader.leads(rec) || !m.leader.lease.held {
		return nil
	}
	for _, p := range m.shardPeers() {
		if why, _ := m.successorObstacle(p, rec); why == "" || why == notJoinedYet {
			out = append(out, p)
		}
	}
	slices.SortStableFunc(out, func(a, b *peer) int { return cmp.Compare(b.stat.Offset, a.stat.Offset) })
	return out
}

// offerHandover invites a replica to take the shard. It reports whether there is one to invite.
func (m *Machine) offerHandover() bool {
	all := m.successors()
	if len(all) > 0 && m.now >= m.offer.nextAt {
		m.send(all[m.offer.turn%len(all)].row.ID, &bus.Handover{Step: bus.HandoverOffer, Shard: m.me.row.Shard})
		m.offer = offer{nextAt: m.now + m.retryEvery(), turn: m.offer.turn + 1}
	}
	return len(all) > 0
}

// tickPersistence hands the shard over while this primary refuses writes because of its disk.
func (m *Machine) tickPersistence() {
	if m.data.report.CannotPersist && !m.leader.inHandover() {
		m.offerHandover()
	}
}
