package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file ranks the copies of a shard's data, so that an election picks the freshest one even
// when it belongs to a node that has restarted and is no longer in the in-sync set.

// dataCopy is one node's copy of a shard's data.
type dataCopy struct {
	id   bus.NodeID
	stat bus.Stat
}

func (c dataCopy) is(f bus.StatFlags) bool { return c.stat.Flags&f != 0 }

// blank reports whether the node has nothing of any history. A flushed data set is not blank.
func (c dataCopy) blank() bool { return c.is(bus.StatEmpty) && c.stat.Offset == 0 }

// continues reports whether c belongs to the history id or was forked from it.
func (c dataCopy) continues(id bus.ReplID) bool {
	return !id.IsZero() && (c.stat.ReplID == id || c.stat.ReplID2 == id)
}

// historyRank relates a position to the primary's last lease. It returns 2 for the same history or if there is
// no lease to compare with, 1 for its predecessor or successor, and 0 for an unrelated history.
func historyRank(s, lease *bus.Stat) int {
	switch {
	case lease.ReplID.IsZero() || s.ReplID == lease.ReplID:
		return 2
	case s.ReplID == lease.ReplID2 && s.Offset <= lease.Second || s.ReplID2 == lease.ReplID:
		return 1
	}
	return 0
}

// lacksAllData reports whether s is empty because it never copied the data that last shows, and not because the keys were deleted.
func lacksAllData(s, last *bus.Stat) bool {
	deleted := historyRank(s, last) > 0 && s.Offset >= last.Offset
	return s.Flags&bus.StatEmpty != 0 && s.Flags&bus.StatSynced == 0 && last.Flags&bus.StatEmpty == 0 && last.Offset > 0 && !deleted
}

// holdsAll reports whether s has the primary's history up to the position last, or both are empty.
func holdsAll(s, last *bus.Stat) bool {
	if s.Flags&last.Flags&bus.StatEmpty != 0 {
		return true
	}
	return s.Flags&bus.StatSynced != 0 && s.Flags&bus.StatLoading == 0 && !last.ReplID.IsZero() && s.ReplID == last.ReplID && s.Offset >= last.Offset
}

// shardView is what one node knows about a shard when it compares copies.
type shardView struct {
	rec     *bus.Rec
	leased  bus.ReplID // the primary's history at its last lease renewal; zero if unknown
	primary bus.ReplID // the history that the primary reported last; zero if unknown
}

// current reports whether c is known not to be a branch that an earlier failover abandoned.
func (v shardView) current(c dataCopy) bool {
	_, listed := v.rec.HasID(c.id)
	return !c.blank() && (listed || c.continues(v.leased) || c.continues(v.primary))
}

// compare is a total order of copies; the greater one is fresher.
func (v shardView) compare(a, b dataCopy) int {
	return cmp.Or(b2i(a.is(bus.StatRestored))-b2i(b.is(bus.StatRestored)), b2i(b.blank())-b2i(a.blank()),
		b2i(v.current(a))-b2i(v.current(b)), cmp.Compare(a.stat.Offset, b.stat.Offset))
}

// compareCold is compare for a cold start. Files without a position, such as an AOF of release 0.1.0, all report offset 0.
// Among those the last primary's are the freshest, because its replicas received every write from it.
func (v shardView) compareCold(a, b dataCopy) int {
	unpositionedPrimary := func(c dataCopy) int { return b2i(c.id == v.rec.Primary.ID && c.stat.Offset == 0 && !c.blank()) }
	return cmp.Or(v.compare(a, b), unpositionedPrimary(a)-unpositionedPrimary(b))
}

// covers reports whether c holds everything that an in-sync member holds. Offsets decide only
// within one lineage. Every restart of a primary starts a new history id, so the primary's copy
// counts as that lineage unless the member is known to have followed the latest id.
func (v shardView) covers(c, member dataCopy) bool {
	related := c.continues(member.stat.ReplID) || c.id == v.rec.Primary.ID && !member.continues(v.leased)
	return related && v.compare(c, member) >= 0
}

// exceeds reports whether c holds everything that an in-sync member holds, and more.
func (v shardView) exceeds(c, member dataCopy) bool {
	return v.covers(c, member) && v.compare(c, member) > 0
}

// copyJudge answers the questions about copies that candidates and voters share. It has no state, and changes none of its inputs.
type copyJudge struct {
	*env
	members *membership
	chosen  *chosenState
	data    *localData
	leases  *voterState // the positions that primaries reported to this node's voter
}

func (j *copyJudge) copyOf(p *peer) dataCopy {
	if p == j.me {
		return dataCopy{j.self, j.data.stat()}
	}
	return dataCopy{p.row.ID, p.stat}
}

func (j *copyJudge) shardView(rec *bus.Rec) shardView {
	v := shardView{rec: rec}
	if r := j.leases.findRegister(rec.Shard); r != nil && r.holder == rec.Primary.ID {
		v.leased = r.leaseStat.ReplID
	}
	if p := j.members.find(rec.Primary.ID); p != nil {
		v.primary = j.copyOf(p).stat.ReplID
	}
	return v
}

// mayStand reports whether p's configuration and health let it become primary by itself.
func (j *copyJudge) mayStand(p *peer, rec *bus.Rec) bool {
	return !j.copyOf(p).is(bus.StatLoading|bus.StatStuck|bus.StatDamaged) && !p.leaving() &&
		(p.row.Flags&bus.RowNoFailover == 0 || p.row.ID == rec.Primary.ID)
}

// outsidersCompete reports whether a node outside the in-sync set may win against a member. In
// strict mode a member holds every acknowledged write, so there is nothing to gain.
func (j *copyJudge) outsidersCompete() bool { return !j.cfg.Strict && j.rules.weighsRestartedCopies() }

func (j *copyJudge) primaryDamaged(rec *bus.Rec) bool {
	p := j.members.find(rec.Primary.ID)
	return p != nil && j.rules.protectsDamagedCopy(j.copyOf(p))
}

// primaryReturned reports whether the primary of rec is running again as a new incarnation.
func (j *copyJudge) primaryReturned(rec *bus.Rec) bool {
	p := j.members.find(rec.Primary.ID)
	return p != nil && j.members.incarnationOf(p).Inc > rec.Primary.Inc && j.members.responsive(p.row.ID) && !j.copyOf(p).is(bus.StatLoading)
}

// supersedesMember reports whether cand may stand in place of a reachable in-sync member: it holds
// more than a member that could be elected now, or as much as one that will not stand.
func (j *copyJudge) supersedesMember(rec *bus.Rec, cand dataCopy) bool {
	if !j.outsidersCompete() {
		return false
	}
	v, found := j.shardView(rec), false
	for _, x := range rec.ISR {
		q := j.members.find(x.ID)
		if q == nil || x.ID == cand.id || j.members.incarnationOf(q) != x || !j.members.reportsCopy(q, rec.Shard) {
			continue
		}
		member := j.copyOf(q)
		if q.row.Flags&bus.RowNoFailover != 0 && cand.id == rec.Primary.ID && !cand.blank() {
			found = true // the operator has ruled the member out
			continue
		}
		// A replica may still be applying what the primary sent before it restarted.
		draining := cand.id == j.self && member.is(bus.StatLinkUp) && q.statAt-j.listeningSince < j.t()/2
		if x == rec.Primary || member.is(bus.StatLoading) || draining || v.compare(cand, member) < 0 {
			return false
		}
		if member.is(bus.StatStale) && !j.primaryReturned(rec) {
			continue
		}
		found = found || v.covers(cand, member) && (v.compare(cand, member) > 0 || !j.mayStand(q, rec))
	}
	return found
}

// coldWait returns why a member of rec still prevents a cold start by cand, and for how long; why is empty if none does.
// A member stops counting when it has been forgotten or has returned as a new incarnation. In async mode it also stops
// counting when it has none of the data, or has been silent for the grace period.
//
// last is the newest known position of the shard. complete is true if cand holds everything up to the primary's last
// known position; it then waits for the primary only until the lease has expired.
func (j *copyJudge) coldWait(rec *bus.Rec, cand dataCopy, last *bus.Stat, complete bool) (why RefusalCode, left Mono) {
	if j.supersedesMember(rec, cand) {
		return "", 0
	}
	for _, x := range rec.ISR {
		q := j.members.find(x.ID)
		if q == nil {
			continue
		}
		inc, c := j.members.incarnationOf(q).Inc, j.copyOf(q)
		switch {
		case inc > x.Inc, inc == x.Inc && lacksAllData(&c.stat, last) && !j.cfg.Strict:
			continue
		case inc == x.Inc && q == j.me:
			return memberAvailable, 0
		case j.rules.awaitsSilentMembers(j.cfg.Strict):
			return memberMayReturn, j.t()
		}
		grace := j.cfg.ColdGrace
		if j.primaryReturned(rec) {
			grace = min(grace, 2*j.t())
		}
		if complete && x == rec.Primary {
			grace = min(grace, j.t())
		}
		if wait := grace - min(j.members.silent(q), j.now-j.leases.startedAt); wait > 0 {
			return memberMayReturn, wait
		}
	}
	return "", 0
}

// The remaining methods judge this node's own copy.

// coldStartBlocked is coldWait with this node as the candidate.
func (j *copyJudge) coldStartBlocked(rec *bus.Rec) RefusalCode {
	own := j.copyOf(j.me)
	why, _ := j.coldWait(rec, own, &own.stat, j.data.report.Synced || j.data.report.Empty)
	return why
}

// emptyBesideBetterCopy reports whether this node is empty and a reachable node holds a better copy.
func (j *copyJudge) emptyBesideBetterCopy(rec *bus.Rec) bool {
	return j.data.report.Empty && slices.ContainsFunc(j.members.nodes, func(q *peer) bool {
		return j.members.reportsCopy(q, rec.Shard) && j.shardView(rec).compare(j.copyOf(q), j.copyOf(j.me)) > 0
	})
}

// replicaAhead returns a replica that may be promoted and holds more than this primary's data files, or nil.
func (j *copyJudge) replicaAhead(rec *bus.Rec) *peer {
	own := &j.data.report
	for _, q := range j.members.nodes {
		if q == j.me || !j.members.reportsCopy(q, rec.Shard) || q.row.Flags&bus.RowNoFailover != 0 {
			continue
		}
		related := j.copyOf(q).continues(own.ReplID) || j.cfg.Strict && rec.Has(j.members.incarnationOf(q))
		if related && q.stat.Offset > own.Offset {
			return q
		}
	}
	return nil
}

// behindDamagedCopy reports whether this node's copy would be a poor replacement for damaged files: it is not known to be in
// sync, and lacks writes that the files hold. If their end is unknown, strict mode assumes that it does, and async mode
// leaves the decision to voter.judgeAge.
func (j *copyJudge) behindDamagedCopy(rec *bus.Rec) bool {
	d, strict := j.data, j.cfg.Strict
	inSync := d.synced && !d.outlived && j.now <= d.validUntil() || j.cfg.MaxDataAge == 0
	if strict {
		inSync = rec.Has(j.member())
	}
	if inSync {
		return false
	}
	for _, x := range rec.ISR {
		q := j.members.find(x.ID)
		if q == nil || q == j.me || !j.rules.protectsDamagedCopy(j.copyOf(q)) || x != rec.Primary && !strict {
			continue
		}
		needed := q.stat.Lost
		if r := j.leases.findRegister(rec.Shard); r != nil && r.floor > 0 && !strict {
			needed = r.floor // async mode may lose the writes since the last lease renewal
		}
		if d.report.Offset < needed || needed == 0 && strict {
			return true
		}
	}
	return false
}

// validityApplies reports whether this replica's age can keep it from replacing the primary of rec.
// Once the primary is back, the voters compare the two copies instead.
func (j *copyJudge) validityApplies(rec *bus.Rec) bool {
	p := j.members.find(rec.Primary.ID)
	if j.cfg.MaxDataAge == 0 || j.cfg.Strict || p == nil || p == j.me || j.primaryReturned(rec) {
		return false
	}
	handedOverEverything := rec.Has(j.member()) && j.stoppedUnchanged(p, j.data.ledIn)
	return !handedOverEverything && !j.supersedesMember(rec, j.copyOf(j.me))
}

// overdue is bus.VoteReq.Overdue.
func (j *copyJudge) overdue(rec *bus.Rec) Mono {
	if j.now <= j.data.validUntil() || !j.validityApplies(rec) {
		return 0
	}
	return j.now - j.data.validUntil()
}

// tooOld reports whether this replica is not known to have been in sync within MaxDataAge of the primary's end.
func (j *copyJudge) tooOld(rec *bus.Rec) bool {
	if !j.validityApplies(rec) {
		return j.awaitsFirstCopy(rec)
	}
	p, r := j.members.find(rec.Primary.ID), j.leases.findRegister(rec.Shard)
	nothingToLose := (p.statAt == 0 || p.stat.Flags&bus.StatEmpty != 0) && r != nil && r.leaseStat.Flags&bus.StatEmpty != 0
	neverSynced := !j.data.synced && !nothingToLose && j.rules.weighsRestartedCopies()
	return neverSynced || j.data.outlived || p.heardAt > j.data.validUntil()
}

// awaitsFirstCopy reports whether this seeded node is still empty while its primary may return with data. No operator has placed the
// node, so it waits even if the validity check is disabled.
func (j *copyJudge) awaitsFirstCopy(rec *bus.Rec) bool {
	p := j.members.find(rec.Primary.ID)
	return j.cfg.Seeded && p != nil && p != j.me && !j.primaryReturned(rec) && !j.data.synced && j.copyOf(j.me).blank() && !rec.Has(j.member())
}
