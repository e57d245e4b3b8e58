package core

import (
	"maps"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file is how a primary maintains the in-sync set of its shard. Invariant: every intact member has every committed
// write. Strict mode commits each write before its reply; async mode commits only the steps of cross-shard transactions
// and slot migrations.
//
// The invariant holds because a commit waits for all required replicas (Effects.InSync). Those are the members of the
// chosen record and of any proposed record, and the replica that is joining:
//
//   - The primary removes a member that delays a commit for too long by proposing a new record. The member stays
//     required until that record is chosen (R2). If the primary's own network is unreliable, it first waits for up to
//     T; see lateness.go.
//   - The primary first makes a new replica required, and adds it to the set once it has every committed write (R3).
//   - A strict node durably takes a new incarnation before it discards its data for a full sync (R10; see
//     Machine.discard).
//   - A strict primary lists a failed member as absent. That member stays required; see absent.go.

// maxInSync is how many members fit into the bits of Local.
const maxInSync = 64

type inSyncState struct {
	checkAt Mono // next check for a change of the set

	ledShard bus.ShardID // the last shard that this process has led

	required InSync     // as last sent to the data side
	joining  bus.Member // a replica that is required but not yet in the set
	joinAt   Mono       // since when it is required or, if there is none, the earliest time for the next
	timedOut bus.NodeID // the last replica that failed to join; the others go first
	// owed holds, for each replica that has delayed a commit, this primary's position at that time. The replica must
	// report that position before it can join again, because the connection of a dead or hung replica can still appear
	// to be up.
	owed map[bus.Member]bus.Position

	spells     map[bus.NodeID]*lateSpell  // by replica
	probeAt    Mono                       // the next probe of the voters; 0 while no commit is slow
	roundTrips map[bus.NodeID]*roundTrips // by voter

	joinLag, validLag lagLimit
	successor         bus.NodeID // has asked for a handover
	successorUntil    Mono
}

// commitsAwaitSet reports whether commits wait for acknowledgements from the in-sync set.
func (l *leader) commitsAwaitSet() bool {
	return l.cfg.Strict || !l.data.report.Marker.Marker.IsZero()
}

func (l *leader) checkSetNow() { l.inSync.checkAt = l.now }

// maintainInSyncSet proposes one change of the set at a time.
func (l *leader) maintainInSyncSet(rec *bus.Rec) {
	l.resendProposal()
	l.sampleLag()
	l.noteLateReplicas()
	l.probeVoters(rec)
	l.finishJoin(rec)
	if l.proposal.rec == nil && l.election.phase == idle && l.lease.held && l.now >= l.inSync.checkAt {
		l.inSync.checkAt = l.now + l.tickEvery()
		if id, why := l.memberToRemove(rec); why != "" {
			l.changeSet(rec, l.recordWith(rec, id, nil))
			if l.proposal.rec != nil {
				l.out.event(EvInSyncRemoval, id, rec.Epoch, "%s", why)
			}
		} else if x, ok := l.memberToAdd(rec); ok {
			l.changeSet(rec, l.recordWith(rec, x.ID, &x))
		} else if absent, changed := l.absentMembers(rec); changed {
			l.proposeAbsent(rec, absent)
		} else if len(rec.Keepers) > 0 && l.saved() && !l.inHandover() {
			l.changeSet(rec, l.recordWith(rec, bus.NodeID{}, nil))
		}
	}
}

func (l *leader) noteLateReplicas() {
	s := &l.inSync
	l.trackSpells()
	maps.DeleteFunc(s.owed, func(x bus.Member, at bus.Position) bool {
		q := l.members.find(x.ID)
		return q == nil || q.statInc != x.Inc || at.Marker != l.data.stat().Marker || q.stat.Offset >= at.Offset
	})
	for _, x := range s.required.Members {
		timedOut := x == s.joining && l.now-s.joinAt > l.ackTimeout()
		if _, owes := s.owed[x]; !owes && (timedOut || l.dataSideReports(l.data.report.Late, x)) {
			if s.owed == nil {
				s.owed = map[bus.Member]bus.Position{}
			}
			s.owed[x] = l.data.stat().Position()
		}
	}
}

// saved reports whether this primary's data files hold all the data that it had when it was elected, or it keeps no
// files. The record then needs no keepers.
func (l *leader) saved() bool {
	return l.data.stat().Marker == l.marker() && !l.data.report.Unsaved && !l.data.report.UnmarkedFiles
}

// changeSet proposes next. If this primary has abandoned an election for a higher epoch, changeSet schedules a bump
// instead. Voters that promised the higher epoch still renew the lease but would refuse next, and the pending proposal
// would then block the bump.
func (l *leader) changeSet(rec, next *bus.Rec) {
	if l.election.epoch <= rec.Epoch {
		l.propose(next)
	} else if l.order.until <= l.now && !l.inHandover() {
		l.order.reason, l.order.until = bus.VoteBump, l.now+l.t()/2
	}
}

// memberToRemove returns a member that must leave the set, and the reason. The reason is empty if there is none.
func (l *leader) memberToRemove(rec *bus.Rec) (id bus.NodeID, why string) {
	for _, x := range rec.ISR {
		if why := l.removalReason(rec, x); why != "" {
			return x.ID, why
		}
	}
	return bus.NodeID{}, ""
}

func (l *leader) removalReason(rec *bus.Rec, x bus.Member) string {
	switch q := l.members.find(x.ID); {
	case x.ID == l.self:
	case q == nil && l.members.banned(x.ID):
		return "it was removed from the cluster"
	case q != nil && q.row.Ver != 0 && q.row.Shard != rec.Shard:
		return "it has moved to another shard"
	case !l.commitsAwaitSet():
	case q != nil && q.leaving() && !l.me.leaving():
		return "it is shutting down"
	case q != nil && l.cfg.Strict && l.members.incarnationOf(q).Inc > x.Inc:
		return "it has restarted or given up its copy"
	case q != nil && l.exceedsValidity(q):
		return "its data is older than cluster-replica-validity-factor allows"
	case l.dataSideReports(l.data.report.Late, x):
		return l.decideOnLate(x.ID)
	}
	return ""
}

// exceedsValidity reports whether an async replica has been without the stream for Config.MaxDataAge, or is that far behind.
func (l *leader) exceedsValidity(q *peer) bool {
	return !l.cfg.Strict && l.cfg.MaxDataAge > 0 && (l.inSync.validLag.exceededBy(q) || l.now-max(q.replicatingAt, l.survey.quorumSince) > l.cfg.MaxDataAge)
}

// memberToAdd returns a replica outside the set that holds a whole copy of this primary's history.
func (l *leader) memberToAdd(rec *bus.Rec) (bus.Member, bool) {
	const replicating = bus.StatSynced | bus.StatLinkUp
	own := &l.data.report
	last, _ := l.members.index(l.inSync.timedOut)
	for i := range l.members.nodes {
		q := l.members.nodes[(last+1+i)%len(l.members.nodes)]
		if q == l.me || q.row.Shard != rec.Shard || q.marked() || q.statAt == 0 || q.stat.Shard != rec.Shard {
			continue
		}
		x := l.members.incarnationOf(q)
		if !rec.Has(x) && q.stat.Flags&(replicating|bus.StatLoading) == replicating &&
			q.stat.ReplID == own.ReplID && q.stat.Offset <= own.Offset && l.readyToJoin(q, x) {
			return x, true
		}
	}
	return bus.Member{}, false
}

// readyToJoin reports whether a replica may enter the set now. It first makes the replica required, one at a time.
func (l *leader) readyToJoin(q *peer, x bus.Member) bool {
	switch s := &l.inSync; {
	case x != s.joining && l.tooFarToJoin(q):
	case !l.rules.joinsAfterCatchUp(l.commitsAwaitSet()):
		return true
	case q.leaving(), l.exceedsValidity(q):
	case x == s.joining:
		return l.dataSideReports(l.data.report.Caught, x)
	case s.joining.ID.IsZero() && l.now >= s.joinAt && q.stat.Offset >= s.owed[x].Offset && len(s.required.Members) < maxInSync:
		s.joining, s.joinAt = x, l.now
	}
	return false
}

// finishJoin ends a join that has succeeded or timed out. A joining replica delays commits, so a pause follows each
// timeout.
func (l *leader) finishJoin(rec *bus.Rec) {
	switch s := &l.inSync; {
	case s.joining.ID.IsZero():
	case rec.Has(s.joining):
		s.joining = bus.Member{}
	case l.now-s.joinAt > l.ackTimeout():
		s.timedOut, s.joining, s.joinAt = s.joining.ID, bus.Member{}, l.now+min(l.t()/2, 4*l.ackTimeout())
	}
}

// recordWith returns the successor of rec in which the node id is replaced by x, or removed if x is nil.
func (l *leader) recordWith(rec *bus.Rec, id bus.NodeID, x *bus.Member) *bus.Rec {
	next := &bus.Rec{Shard: rec.Shard, Epoch: rec.Epoch, Seq: rec.Seq + 1, Primary: rec.Primary, VoterVer: l.chosen.voterVer, Forced: rec.Forced,
		ISR: slices.DeleteFunc(slices.Clone(rec.ISR), func(m bus.Member) bool { return m.ID == id })}
	if !l.saved() {
		next.Keepers = rec.Keepers
	}
	if rec.Absent != nil {
		next.Absent = listAbsent(without(rec.Absent.IDs, id), rec.Absent.Floor)
	}
	if x != nil {
		next.ISR = append(next.ISR, *x)
	}
	sortMembers(next.ISR)
	return next
}

// dataSideReports reports whether x's bit is set in a report about the current required set.
func (l *leader) dataSideReports(bits uint64, x bus.Member) bool {
	required := &l.inSync.required
	i := slices.Index(required.Members, x)
	return i >= 0 && l.data.report.InSync == required.Tok && bits>>i&1 != 0
}

// publishRequired tells the data side which replicas must acknowledge a write, if that has changed. The last
// set stays in force after this node stops leading, because replies of its last epoch may still be waiting.
// A primary whose shard has never had a record, such as a witness, commits alone.
func (l *leader) publishRequired() {
	rec, proposed := l.chosen.myRec(), l.proposal.rec
	recorded := l.chosen.formed() && (!rec.IsZero() || l.inSync.ledShard == l.shard())
	if recorded && !l.leads(rec) || l.chosen.isReplica() {
		return
	}
	var members []bus.Member
	require := func(set ...bus.Member) {
		for _, x := range set {
			if x.ID != l.self && !x.ID.IsZero() && !slices.Contains(members, x) {
				members = append(members, x)
			}
		}
	}
	if recorded {
		l.inSync.ledShard = l.shard()
		require(l.rules.requiredMembers(rec, proposed)...)
		require(l.inSync.joining)
	}
	sortMembers(members)
	sure := 0
	for _, x := range members {
		counts := func(r *bus.Rec) bool { return r.Has(x) && !r.IsAbsent(x.ID) }
		sure += b2i(counts(rec) && (proposed == nil || counts(proposed)))
	}
	old := &l.inSync.required
	if old.Tok != 0 && slices.Equal(members, old.Members) && old.Sure == sure && old.AckTimeout == l.ackTimeout() {
		return
	}
	next := InSync{Tok: old.Tok + 1, Members: members, Sure: sure, AckTimeout: l.ackTimeout()}
	l.inSync.required, l.out.effects.InSync = next, &next
}
