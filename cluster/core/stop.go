package core

import (
	"cmp"

	"github.com/sextantdb/sextant/bus"
)

// This file decides how long a shutdown waits for a replica to take over.

// leaveNotice delays a handover on shutdown, while writes continue. When all nodes are stopped
// together, the replicas announce their own shutdown meanwhile and the roles stay as they are.
const leaveNotice = 100 * Millisecond

// stopState follows a shutdown. It is zero unless one is in progress.
type stopState struct {
	cause    leaveCause // causeStop, and then causeExit
	handover bool       // Admin.Handover
	asked    bool       // a replica has asked for the handover, so writes stay paused even if it fails

	until        Mono       // the end of the wait for a handover
	catchUpUntil Mono       // the end of Admin.CatchUp
	awaited      bus.NodeID // the last replica that was logged as catching up
}

// beginStop handles AdminLeave.
func (d *departure) beginStop(a *Admin) {
	d.stop = stopState{cause: causeStop, handover: a.Handover, until: d.now + handoverWindow, catchUpUntil: d.now + a.CatchUp}
	d.offer.nextAt = d.now + leaveNotice
}

// handoverBegan starts the handover's own time, from which the replica's first save takes nothing.
func (s *stopState) handoverBegan(now Mono) {
	if s.handover && !s.asked {
		s.asked, s.until = true, now+handoverWindow
	}
}

// awaitsHandover reports whether a handover is running or may still begin. The time in which a replica catches up, at most
// Admin.CatchUp, does not count against the handover's limit.
func (d *departure) awaitsHandover() bool {
	s := &d.stop
	switch {
	case d.now >= s.until:
		return false
	case d.hand.running(), d.pause.released:
		return true
	case d.now >= s.catchUpUntil || !d.mayHandOver():
		return len(d.successors()) > 0
	}
	var awaited *peer
	for _, p := range d.shardPeers() {
		if grade := d.fitnessOf(p).grade; grade == fit {
			return true
		} else if grade != ruledOut {
			awaited = p
		}
	}
	if awaited == nil {
		return false
	}
	s.until, s.asked = d.now+handoverWindow, false // writes continue during the wait
	if s.awaited != awaited.row.ID {
		s.awaited = awaited.row.ID
		d.out.event(EvHandover, s.awaited, d.chosen.myRec().Epoch, "waiting up to shutdown-timeout, because %s", d.fitnessOf(awaited).why)
	}
	return true
}

// mayHandOver reports whether this node leads its shard, and holds the lease or is requesting it.
func (d *departure) mayHandOver() bool {
	return d.office.leads(d.chosen.myRec()) && (d.lease.held || !d.data.report.Loading && !d.data.stuck())
}

// explainKeptShard logs for each replica why it has not replaced this stopping primary.
func (d *departure) explainKeptShard() {
	rec := d.chosen.myRec()
	if rec.Primary.ID != d.self {
		return
	}
	for _, p := range d.shardPeers() {
		f := d.fitnessOf(p)
		switch {
		case f.grade == ruledOut:
		case !d.live.quorumResponsive():
			f.why = "no quorum of voters is reachable"
		case d.hand.running(), d.office.leads(rec) && d.lease.held:
			f.why = cmp.Or(f.why, "the replica has not taken over in time")
		default:
			f.why = "this primary holds no lease"
		}
		d.out.event(EvHandover, p.row.ID, rec.Epoch, "given up, because %s", f.why)
	}
}
