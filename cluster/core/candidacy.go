package core

import (
	"cmp"

	"github.com/sextantdb/sextant/bus"
)

// This file decides whether a node stands for election.

// obstacle is why a node does not stand.
type obstacle uint8

const (
	noObstacle   obstacle = iota
	notNeeded             // the shard has a working primary, or needs no record
	unfit                 // this node is damaged, loading, stalled or leaving, has writes to apply, or must not fail over
	copyTooOld            // only an operator can decide whether this restored copy should serve
	restoreWaits          // a restore needs a handover, or cannot succeed
	awaitsCopy            // the survey has not shown that this node may win
)

// candidacy returns why this node should stand for its shard now, or why it should not. rec is the chosen record.
func (c *candidate) candidacy(rec *bus.Rec) (bus.VoteReason, obstacle) {
	report := &c.data.report
	if report.Damaged {
		return 0, unfit
	}
	newest := c.newestRecord(rec)
	if o := &c.order; o.until > c.now && (o.reason != bus.VoteBump || o.tok != 0) {
		if o.reason != bus.VoteForce || c.forceCanWin(cmp.Or(c.survey.expectedBase(), newest)) {
			return o.reason, noObstacle
		}
	}
	switch {
	case newest.IsZero() && c.newShard && c.me.row.Primary.IsZero():
		return bus.VoteNewShard, noObstacle
	case newest.IsZero():
		return 0, notNeeded
	case report.Loading, report.Promised != 0, c.data.stuck(), c.me.leaving():
		return 0, unfit
	case rec.Primary == c.member() && rec.Epoch >= c.office.fence:
		return 0, notNeeded // with a higher fence, this node leads again only after an election
	case c.data.restoring():
		return c.restoreCandidacy(newest)
	case rec.Primary.ID != c.self && c.primaryWorks(rec):
		return 0, notNeeded
	}
	return c.failoverCandidacy()
}

// forceCanWin reports whether CLUSTER FAILOVER FORCE can make this node the successor of base. If it cannot, the node must not request
// votes, because the requests suspend the primary's lease and the promises hold back other candidates.
func (c *candidate) forceCanWin(base *bus.Rec) bool {
	return base.IsZero() || !c.syncsFromWorkingPrimary(base) && (c.rules.eligible(base, c.member()) || c.forceTakesOver(base))
}

// syncsFromWorkingPrimary reports whether this async replica awaits or receives a full sync from the primary of base, which is
// connected and reports no stall. The replica's present copy is obsolete, and may be of any age.
func (c *candidate) syncsFromWorkingPrimary(base *bus.Rec) bool {
	const impaired = bus.StatStuck | bus.StatSlowDisk | bus.StatLoading | bus.StatUnleased
	p := c.members.find(base.Primary.ID)
	if p == nil || p == c.me || p.failed() {
		return false
	}
	justStarted := c.now-c.listeningSince < c.t()/2
	works := (justStarted || c.live.responsive(p.row.ID)) && p.stat.Flags&impaired == 0
	return !c.cfg.Strict && works && c.data.awaitsSync()
}

// newestRecord returns the newest record that a voter has reported, chosen or not, if that is newer than rec. Otherwise
// it returns rec.
func (c *candidate) newestRecord(rec *bus.Rec) *bus.Rec {
	if h := &c.hints.newest; h.Shard == c.shard() && h.Newer(rec) {
		return h
	}
	return rec
}

// restoreCandidacy is candidacy for a node that holds restored data.
func (c *candidate) restoreCandidacy(rec *bus.Rec) (bus.VoteReason, obstacle) {
	switch path, report := c.copies.restorePathOver(rec), &c.data.report; {
	case path == restoreUndecided && c.now-c.listeningSince > c.t():
		return 0, copyTooOld
	case path != restoreByTakeover || report.Empty || report.Truncated:
		return 0, restoreWaits
	}
	return bus.VoteTakeover, noObstacle
}

// primaryWorks reports whether the primary of rec has kept its incarnation, can serve, and has been heard within T. A node that
// has just started gives a stopped primary T to return, so that a shard that restarts as a whole keeps its roles.
func (c *candidate) primaryWorks(rec *bus.Rec) bool {
	p := c.members.find(rec.Primary.ID)
	return p != nil && p.statInc <= rec.Primary.Inc && !c.unleasedTooLong(p) && (p.exit() == nil || !c.data.synced) &&
		(c.now-max(p.heardAt, c.listeningSince, p.addedAt) < c.t() || !p.marked() && c.catchingUp())
}

// loadGrace is how long a replica lets a restarted primary load before it stands.
const loadGrace = 250 * Millisecond

// unleasedTooLong reports whether the primary p has been without a lease for long enough to be replaced. It may be loading its
// files or cut off from the voters. A replica that has not replicated from it gives it a whole node timeout.
func (c *candidate) unleasedTooLong(p *peer) bool {
	if !c.rules.reportsNoLease(p) {
		return false
	}
	grace, data := c.t()/2, c.copies.copyOf(p)
	switch {
	case p.stat.Yielded:
		return true
	case !c.data.synced:
		grace = c.t()
	case data.is(bus.StatLoading) && c.now-p.leasedAt >= c.t():
		return true // a primary that restarts must not delay the failover longer than a dead one
	case data.is(bus.StatPositioned):
		grace = min(grace, loadGrace)
	}
	return c.now-p.unleasedAt >= grace
}

// leaseAbandoned reports whether the primary of rec has released its lease, or runs as a process that has not held it.
func (c *candidate) leaseAbandoned(rec *bus.Rec) bool {
	p := c.members.find(rec.Primary.ID)
	return p != nil && p != c.me && (p.statInc > rec.Primary.Inc || p.stat.Flags&bus.StatResumed != 0 || p.stat.Yielded)
}
