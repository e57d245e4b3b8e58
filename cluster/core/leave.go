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
)

type departureStep uint8

const (
	handingShard departureStep = iota // AdminLeave: until a replica has taken over
	settling                          // until the configuration matches the topology
	confirming                        // AdminForget: the same, after the node was removed
)

// departure is an AdminLeave, AdminReset or AdminForget that is waiting.
type departure struct {
	cmd   Admin
	step  departureStep
	began Mono
	until Mono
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
		if patient() && (m.leader.inHandover() || m.offerHandover()) {
			return false
		}
		d.step, d.until = settling, m.now+voteHandoverWindow
	}
	if patient() && (!m.votersSettled() || m.change.deciding() || m.change.installPending(m.voterVer) || m.repliesWaitForMe()) {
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

// repliesWaitForMe reports whether a strict-mode primary that keeps serving still requires this
// leaving node's acknowledgements.
func (m *Machine) repliesWaitForMe() bool {
	rec := m.rec(m.me.row.Shard)
	return m.cfg.Strict && m.me.leaving() && rec.Has(m.member()) && m.members.responsive(rec.Primary.ID) && !m.members.find(rec.Primary.ID).leaving()
}

// successors lists the replicas that could take this primary's shard, most advanced first.
func (m *Machine) successors() (out []*peer) {
	rec := m.rec(m.me.row.Shard)
	if !m.leader.leads(rec) || !m.leader.lease.held {
		return nil
	}
	for _, p := range m.members.nodes {
		if p != m.me && m.members.reportsCopy(p, rec.Shard) && m.copies.mayStand(p, rec) && p.row.Flags&bus.RowProtocol2 != 0 &&
			p.stat.Flags&(bus.StatLinkUp|bus.StatCannotPersist|bus.StatStale) == bus.StatLinkUp {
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
