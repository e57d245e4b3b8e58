package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file ranks copies in clusters with nodes or files of releases up to 0.3.0, which have no markers. Each voter
// compares the candidate with the other copies by history (replication ID) and offset, as those releases expect, and
// refuses its vote if another node should win. In all other clusters the candidate compares the copies; see choice.go.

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

// covers reports whether c holds everything that an in-sync member holds. Offsets are comparable only if c continues
// the member's history. A primary takes a new replication ID at every restart, so its copy is assumed to continue that
// history, unless the member is known to have the ID of the last lease renewal.
func (v shardView) covers(c, member dataCopy) bool {
	related := c.continues(member.stat.ReplID) || c.id == v.rec.Primary.ID && !member.continues(v.leased)
	return related && v.compare(c, member) >= 0
}

// exceeds reports whether c holds everything that an in-sync member holds, and more.
func (v shardView) exceeds(c, member dataCopy) bool {
	return v.covers(c, member) && v.compare(c, member) > 0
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

// outsidersCompete reports whether a node outside the in-sync set may win against a member. In
// strict mode a member holds every acknowledged write, so there is nothing to gain.
func (j *copyJudge) outsidersCompete() bool { return !j.cfg.Strict && j.rules.weighsRestartedCopies() }

func (j *copyJudge) primaryDamaged(rec *bus.Rec) bool {
	p := j.members.find(rec.Primary.ID)
	return p != nil && j.rules.protectsDamagedCopy(j.copyOf(p))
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

// overdue returns how long ago this replica's copy became older than MaxDataAge, or 0 if it has not or the limit does
// not apply.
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

// legacyCandidacy is candidacy for a shard without a working primary. newest may never have been chosen (R5),
// so a node that qualifies only by rec still stands; recordToPropose refuses if the votes confirm newest.
func (l *leader) legacyCandidacy(rec, newest *bus.Rec) (bus.VoteReason, obstacle) {
	me, diverged := l.member(), l.data.report.Diverged
	if l.copies.tooOld(newest) || l.copies.behindDamagedCopy(newest) || diverged && !l.copies.primaryReturned(newest) {
		if rec.Primary == me && !newest.Has(me) && !diverged { // the proposer of newest may be waiting for this node
			return bus.VoteSilence, noObstacle
		}
		return 0, copyTooOld
	}
	if l.rules.eligible(newest, me) {
		return bus.VoteSilence, noObstacle
	}
	if l.copies.coldStartBlocked(newest) != "" {
		if rec.Has(me) {
			return bus.VoteSilence, noObstacle
		}
		if rec.IsZero() || l.copies.coldStartBlocked(rec) != "" {
			return 0, notEligible
		}
	}
	if l.copies.emptyBesideBetterCopy(newest) {
		return 0, notEligible
	}
	return bus.VoteCold, noObstacle
}

// rank counts the live nodes of the shard that should stand before this one: by offset, then the last primary, then by ID.
// It only staggers the candidates; the voters decide.
func (l *leader) rank(rec *bus.Rec) (n Mono) {
	if l.members.ordersCopies() {
		return 0
	}
	offset := l.data.report.Offset
	for _, q := range l.members.nodes {
		if q == l.me || q.row.Shard != rec.Shard || l.members.silent(q) > l.t()/2 || q.statAt == 0 {
			continue
		}
		winsTie := q.row.ID == rec.Primary.ID || rec.Primary.ID != l.self && q.row.ID.Less(l.self)
		if q.stat.Offset > offset || q.stat.Offset == offset && winsTie {
			n++
		}
	}
	return n
}

// judgeLegacyCopy compares the candidate's copy with those that this voter knows. released is true if the last primary has given up its lease.
func (v *voter) judgeLegacyCopy(r *shardRegister, b *bus.VoteReq, released bool) *voteRefusal {
	if no := v.judgeAge(r, b); no != nil {
		return no
	}
	switch b.Reason {
	case bus.VoteTakeover, bus.VoteBump, bus.VoteNewShard:
		return nil
	case bus.VoteCold:
		return v.judgeCold(r, b)
	}
	if b.Reason == bus.VoteHandover && released {
		return nil // the primary paused writes, and the candidate reached its final offset
	}
	if !v.rules.comparesOffsets(b.Reason) {
		return nil
	}
	no := v.judgeOffset(r, b)
	if no != nil && !r.vouchesFor(b) && v.judgeCold(r, b) == nil {
		return nil // the candidate is empty or relies on a record that this voter lacks, but it would qualify for a cold start
	}
	return no
}

// judgeAge refuses an automatic election in three cases where the candidate is known to lack writes:
//
//   - It is below the floor and not synchronized, and the primary's files are damaged.
//   - In strict mode, it is below the floor and outside the in-sync set, and an unreachable node holds more.
//   - The primary renewed its lease after the candidate's copy became older than MaxDataAge, and had data that the copy
//     lacks.
func (v *voter) judgeAge(r *shardRegister, b *bus.VoteReq) *voteRefusal {
	switch behind := b.Stat.Offset < r.floor; {
	case b.Reason != bus.VoteSilence && b.Reason != bus.VoteCold:
	case behind && b.Stat.Flags&bus.StatSynced == 0 && v.copies.primaryDamaged(&r.Rec):
		return &voteRefusal{why: damagedHoldsMore, wait: v.t(), num: r.floor}
	case behind && v.cfg.Strict && !r.Rec.Has(b.Cand) && v.absentCopyHoldsMore(b):
		return &voteRefusal{why: betterCopyMayReturn, wait: v.t(), num: r.floor}
	case v.rules.outlived(v.now-r.renewedAt, Mono(b.Overdue)) && !holdsAll(&b.Stat, &r.leaseStat):
		return &voteRefusal{why: dataTooOld, wait: v.t(), num: r.leaseStat.Offset}
	}
	return nil
}

// absentCopyHoldsMore reports whether an unreachable node of the shard last reported a higher offset than the candidate.
func (v *voter) absentCopyHoldsMore(b *bus.VoteReq) bool {
	return slices.ContainsFunc(v.members.nodes, func(q *peer) bool {
		return q.row.ID != b.Cand.ID && q.row.Shard == b.Shard && q.stat.Shard == b.Shard && !v.members.responsive(q.row.ID) && q.stat.Offset > b.Stat.Offset
	})
}

// judgeOffset refuses a candidate that has lost its data, or has less than a live member of the in-sync set (H4).
// An unrelated history ranks last but is not refused as such: membership proves that the data is the shard's, and after
// two promotions in a row the last lease may not name the candidate's history.
func (v *voter) judgeOffset(r *shardRegister, b *bus.VoteReq) *voteRefusal {
	if lacksAllData(&b.Stat, &r.leaseStat) {
		return &voteRefusal{why: candidateEmpty, wait: v.t() / 2, num: r.leaseStat.Offset}
	}
	// Check the nodes outside the in-sync set first. Otherwise a better member could use up its 2 T (see
	// preferenceExpired) while this voter refuses it too.
	if no := v.judgeOutsiders(r, b); no != nil {
		return no
	}
	candidate := historyRank(&b.Stat, &r.leaseStat)
	for _, q := range v.members.nodes {
		if q.row.ID == b.Cand.ID || q.row.Shard != b.Shard || !v.liveMember(q, r) || v.preferenceExpired(r, b, q) {
			continue
		}
		if sibling := historyRank(&q.stat, &r.leaseStat); sibling > candidate || sibling == candidate && q.stat.Offset > b.Stat.Offset {
			return &voteRefusal{why: betterSibling, wait: clamp(v.t()/10, 20*Millisecond, 500*Millisecond), num: q.stat.Offset, better: q}
		}
	}
	return nil
}

// preferenceExpired reports whether an in-sync candidate no longer has to yield to q, which has had 2 T to become primary.
// Voters can hold different records, so the node that this voter prefers may be unable to win.
func (v *voter) preferenceExpired(r *shardRegister, b *bus.VoteReq, q *peer) bool {
	since, ok := r.preferredSince(q)
	return ok && v.now-since > 2*v.t() && r.vouchesFor(b)
}

// liveMember reports whether q is an in-sync replica that has reported its copy recently and could stand.
func (v *voter) liveMember(q *peer, r *shardRegister) bool {
	return v.members.silent(q) <= v.t()/2 && q.statAt != 0 && q.stat.Shard == r.Shard && q.stat.Flags&bus.StatLoading == 0 &&
		q.row.ID != r.Rec.Primary.ID && v.copies.mayStand(q, &r.Rec) && r.Rec.Has(v.members.incarnationOf(q))
}

// judgeOutsiders refuses an in-sync candidate while a restarted primary or a node outside the set holds newer data.
func (v *voter) judgeOutsiders(r *shardRegister, b *bus.VoteReq) *voteRefusal {
	view, cand := v.copies.shardView(&r.Rec), dataCopy{b.Cand.ID, b.Stat}
	for _, q := range v.members.nodes {
		if q.row.ID == cand.id || !v.members.reportsCopy(q, r.Shard) {
			continue
		}
		c, primary := v.copies.copyOf(q), q.row.ID == r.Rec.Primary.ID
		switch {
		case primary && c.is(bus.StatRestored):
			return &voteRefusal{why: primaryRestored, wait: v.t() / 4}
		case !v.copies.outsidersCompete():
		case primary && c.is(bus.StatLoading):
			if v.worthWaitingFor(r, view, c, cand) {
				// The first waits are short, because the candidate may still be applying the end of the stream.
				return &voteRefusal{why: memberLoading, wait: clamp(v.now-q.bornAt, v.tickEvery(), v.t()/4), num: c.stat.Offset}
			}
		case primary && c.is(bus.StatResumed), !r.Rec.Has(v.members.incarnationOf(q)):
			if v.copies.mayStand(q, &r.Rec) && view.exceeds(c, cand) && !v.preferenceExpired(r, b, q) {
				return &voteRefusal{why: betterSibling, wait: v.t() / 10, num: c.stat.Offset, better: q}
			}
		}
	}
	return nil
}

// worthWaitingFor reports whether a primary that is loading its files may hold more than the candidate. If its files have
// no position, a candidate that holds everything up to the last lease waits no longer than for a dead primary.
func (v *voter) worthWaitingFor(r *shardRegister, view shardView, primary, cand dataCopy) bool {
	if !v.rules.positionKnown(primary) {
		return v.now-r.renewedAt < v.t() || !holdsAll(&cand.stat, &r.leaseStat)
	}
	return view.exceeds(primary, cand)
}

// judgeCold decides on a cold start, which elects a node that cannot prove its data complete. The voter refuses while a
// member of the last in-sync set may still be intact (copyJudge.coldWait), or while a reachable node has a better copy.
//
// Voters hold different records after a proposal that only a minority accepted. If this voter's record lists the
// candidate, and the candidate has not lost its data, the voter judges it like any member. The quorum of votes then
// decides which record counts (R4, R5).
func (v *voter) judgeCold(r *shardRegister, b *bus.VoteReq) *voteRefusal {
	if r.vouchesFor(b) {
		return v.judgeOffset(r, b)
	}
	rec, cand := v.coldStartRecord(r, b), dataCopy{b.Cand.ID, b.Stat}
	complete := r.holder == rec.Primary.ID && holdsAll(&b.Stat, &r.leaseStat)
	if why, left := v.copies.coldWait(rec, cand, &r.leaseStat, complete); why != "" {
		return &voteRefusal{why: why, wait: clamp(left, v.t()/4, v.t()), num: int64(rec.Epoch)}
	}
	// In strict mode a member of any other record, chosen or proposed, had every acknowledged write. No copy is better.
	listed := func(other *bus.Rec) bool { return other.Shard == b.Shard && other.Has(b.Cand) }
	unbeatable := v.cfg.Strict && (listed(v.chosen.rec(b.Shard)) || listed(&v.hints.newest) || listed(&v.hints.skipped))
	for _, q := range v.members.nodes {
		if q.row.ID == cand.id || !v.members.reportsCopy(q, b.Shard) {
			continue
		}
		if _, in := rec.HasID(q.row.ID); in && q.stat.Flags&bus.StatLoading != 0 {
			return &voteRefusal{why: memberLoading, wait: v.t() / 4, num: q.stat.Offset}
		}
		if !unbeatable && v.copies.mayStand(q, rec) && v.copies.shardView(rec).compareCold(v.copies.copyOf(q), cand) > 0 {
			return &voteRefusal{why: betterSibling, wait: v.t() / 10, num: q.stat.Offset, better: q}
		}
	}
	return nil
}

// coldStartRecord returns the record by which a cold start is judged. A voter that missed an election holds an outdated record.
// Waiting for that record's members could block the shard, because the other voters rank them as outsiders. A newer chosen
// record therefore takes precedence, unless it lists the candidate, which must not wait for itself.
//
// The accepted record stays in force where its members may hold writes that the candidate has lost: in strict mode, and for a
// candidate below the floor.
func (v *voter) coldStartRecord(r *shardRegister, b *bus.VoteReq) *bus.Rec {
	mayLackWrites := v.cfg.Strict || b.Stat.Offset < r.floor
	if chosen := v.chosen.rec(b.Shard); !mayLackWrites && chosen.Newer(&r.Rec) && !chosen.Has(b.Cand) {
		return chosen
	}
	return &r.Rec
}

// vouchesFor reports whether the candidate is in the accepted in-sync set and has not lost its data.
func (r *shardRegister) vouchesFor(b *bus.VoteReq) bool {
	return r.Rec.Has(b.Cand) && !lacksAllData(&b.Stat, &r.leaseStat)
}

// preferredSince returns when an in-sync candidate was first refused in favor of q's current process, and whether one was.
func (r *shardRegister) preferredSince(q *peer) (Mono, bool) {
	at, ok := r.preferredAt[q.row.ID]
	return at, ok && at >= q.bornAt
}

// prefer records that an in-sync candidate was refused in favor of q.
func (r *shardRegister) prefer(q *peer, now Mono) {
	if r.preferredAt == nil {
		r.preferredAt = map[bus.NodeID]Mono{}
	}
	if _, ok := r.preferredSince(q); !ok {
		r.preferredAt[q.row.ID] = now
	}
}

// placeUnmarked assigns markers to copies from earlier releases, which have none, so that choice.go can compare them.
// If such a copy belongs to an in-sync member or continues the primary's history, it gets the shard's newest marker, so
// offsets decide. An unrelated replication ID does not show that its files are older, because a primary that restarts takes a new
// ID within its epoch. Any other unmarked copy gets the marker of a copy that it extends, or else ranks below the marked ones.
//
// If the primary's own data is unmarked, the markers of earlier epochs are ignored. That does not apply while the
// record has keepers, because the primary may just not have saved yet. stats is parallel to all.copies.
func placeUnmarked(all *shardCopies, stats []bus.Stat) {
	unmarked := func(i int) bool {
		return all.copies[i].evidence != unknown && all.copies[i].position.Marker.IsZero() && !stats[i].Foreign
	}
	view, oldest, newest := shardView{rec: all.rec}, bus.Marker{}, bus.Marker{}
	if i := slices.Index(all.copies, all.find(all.rec.Primary.ID)); i >= 0 {
		view.primary = stats[i].ReplID
		if unmarked(i) && !all.copies[i].empty && stats[i].Offset > 0 && len(all.rec.Keepers) == 0 {
			oldest = firstMarker(all.rec)
		}
	}
	for _, c := range all.copies {
		if c.position.Marker.Compare(oldest) < 0 {
			c.position.Marker = bus.Marker{}
		} else if c.position.Marker.Compare(newest) > 0 {
			newest = c.position.Marker
		}
	}
	var unplaced []int
	for i, c := range all.copies {
		if !unmarked(i) {
			continue
		}
		data := dataCopy{c.member.ID, stats[i]}
		// The offset of an empty node may come from before it joined the shard.
		offsetCounts := !c.empty || newest.IsZero() || c.intact || data.continues(view.primary)
		if view.current(data) && offsetCounts {
			c.position.Marker = cmp.Or(newest, bus.Marker{Boot: 1})
		} else if !c.empty {
			unplaced = append(unplaced, i)
		}
	}
	favorite := all.favorite()
	for _, i := range unplaced {
		c := all.copies[i]
		for j, other := range all.copies {
			extends := !stats[i].ReplID.IsZero() && stats[i].ReplID == stats[j].ReplID && c.position.Offset > other.position.Offset
			// A marker that this function has assigned says nothing about the history of other, so c may be an abandoned branch.
			// If other would win anyway, c still holds every write that would have survived.
			inheritable := other.position.Marker == stats[j].Marker || other == favorite
			if extends && inheritable && other.position.Marker.Compare(c.position.Marker) > 0 {
				c.position.Marker = other.position.Marker
			}
		}
	}
}

// favorite returns the copy that reaches every position that an election can require, if its node can win now. A higher position
// therefore passes no check that this copy would fail.
func (s *shardCopies) favorite() *rankedCopy {
	if len(s.copies) == 0 {
		return nil
	}
	best := slices.MaxFunc(s.copies, s.precedence)
	reachesAll := best.position.Compare(s.floor) >= 0 && best.position.Compare(s.needed) >= 0
	if !reachesAll || best.evidence != reported || best.prospect != ready {
		return nil
	}
	return best
}
