package core

import (
	"cmp"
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

// inSyncKeeper proposes the changes of the in-sync set, and tells the data side which replicas are required. The state is volatile.
type inSyncKeeper struct {
	*env
	members   *membership  // read only
	live      *liveness    // read only
	chosen    *chosenState // read only
	data      *localData   // read only
	office    *office      // read only
	lease     *leaseHolder
	proposer  *recordProposer
	candidate *candidate
	hand      *handover // read only
	out       *output

	inSyncState
}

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

	spells  map[bus.NodeID]*lateSpell // by replica
	probeAt Mono                      // the next probe of the voters; 0 while no commit is slow

	joinLag, validLag lagLimit
	successor         bus.NodeID // has asked for a handover
	successorUntil    Mono
}

// commitsAwaitSet reports whether commits wait for acknowledgements from the in-sync set.
func (k *inSyncKeeper) commitsAwaitSet() bool {
	return k.cfg.Strict || !k.data.report.Marker.Marker.IsZero()
}

// wake returns when the next probe of the voters is due.
func (k *inSyncKeeper) wake() Mono {
	if k.office.leading && k.lease.held && k.probeAt != 0 {
		return k.probeAt
	}
	return Never
}

// deposed drops what this node has measured as the primary.
func (k *inSyncKeeper) deposed() { k.probeAt, k.spells = 0, nil }

func (k *inSyncKeeper) checkSetNow() { k.checkAt = k.now }

// maintainInSyncSet proposes one change of the set at a time.
func (k *inSyncKeeper) maintainInSyncSet(rec *bus.Rec) {
	k.proposer.resend()
	k.sampleLag()
	k.noteLateReplicas()
	k.probeVoters(rec)
	k.finishJoin(rec)
	if k.proposer.rec == nil && k.candidate.election.phase == idle && k.lease.held && k.now >= k.checkAt {
		k.checkAt = k.now + k.tickEvery()
		if id, why := k.memberToRemove(rec); why != "" {
			k.changeSet(rec, k.recordWith(rec, id, nil))
			if k.proposer.rec != nil {
				k.out.event(EvInSyncRemoval, id, rec.Epoch, "%s", why)
			}
		} else if x, ok := k.memberToAdd(rec); ok {
			k.changeSet(rec, k.recordWith(rec, x.ID, &x))
		} else if absent, changed := k.absentMembers(rec); changed {
			k.proposeAbsent(rec, absent)
		} else if len(rec.Keepers) > 0 && k.saved() && !k.hand.running() {
			k.changeSet(rec, k.recordWith(rec, bus.NodeID{}, nil))
		}
	}
}

func (k *inSyncKeeper) noteLateReplicas() {
	k.trackSpells()
	maps.DeleteFunc(k.owed, func(x bus.Member, at bus.Position) bool {
		q := k.members.find(x.ID)
		return q == nil || q.statInc != x.Inc || at.Marker != k.data.stat().Marker || q.stat.Offset >= at.Offset
	})
	for _, x := range k.required.Members {
		timedOut := x == k.joining && k.now-k.joinAt > k.ackTimeout()
		if _, owes := k.owed[x]; !owes && (timedOut || k.dataSideReports(k.data.report.Late, x)) {
			if k.owed == nil {
				k.owed = map[bus.Member]bus.Position{}
			}
			k.owed[x] = k.data.stat().Position()
		}
	}
}

// saved reports whether this primary's data files hold all the data that it had when it was elected, or it keeps no
// files. The record then needs no keepers.
func (k *inSyncKeeper) saved() bool {
	return k.data.stat().Marker == k.office.marker() && !k.data.report.Unsaved && !k.data.report.UnmarkedFiles
}

// changeSet proposes next. If this primary has abandoned an election for a higher epoch, changeSet schedules a bump
// instead. Voters that promised the higher epoch still renew the lease but would refuse next, and the pending proposal
// would then block the bump.
func (k *inSyncKeeper) changeSet(rec, next *bus.Rec) {
	if k.candidate.election.epoch <= rec.Epoch {
		k.proposer.propose(next)
	} else {
		k.candidate.requestBump()
	}
}

// memberToRemove returns a member that must leave the set, and the reason. The reason is empty if there is none.
func (k *inSyncKeeper) memberToRemove(rec *bus.Rec) (id bus.NodeID, why string) {
	for _, x := range rec.ISR {
		if why := k.removalReason(rec, x); why != "" {
			return x.ID, why
		}
	}
	return bus.NodeID{}, ""
}

func (k *inSyncKeeper) removalReason(rec *bus.Rec, x bus.Member) string {
	switch q := k.members.find(x.ID); {
	case x.ID == k.self:
	case q == nil && k.members.banned(x.ID):
		return "it was removed from the cluster"
	case q != nil && q.row.Ver != 0 && q.row.Shard != rec.Shard:
		return "it has moved to another shard"
	case !k.commitsAwaitSet():
	case q != nil && q.leaving() && !k.me.leaving():
		return "it is shutting down"
	case q != nil && k.cfg.Strict && k.members.incarnationOf(q).Inc > x.Inc:
		return "it has restarted or given up its copy"
	case q != nil && k.exceedsValidity(q):
		return "its data is older than cluster-replica-validity-factor allows"
	case k.dataSideReports(k.data.report.Late, x):
		return k.decideOnLate(x.ID)
	}
	return ""
}

// exceedsValidity reports whether an async replica has been without the stream for Config.MaxDataAge, or is that far behind.
func (k *inSyncKeeper) exceedsValidity(q *peer) bool {
	return !k.cfg.Strict && k.cfg.MaxDataAge > 0 && (k.validLag.exceededBy(q) || k.now-max(q.replicatingAt, k.candidate.survey.quorumSince) > k.cfg.MaxDataAge)
}

// memberToAdd returns a replica outside the set that holds a whole copy of this primary's history.
func (k *inSyncKeeper) memberToAdd(rec *bus.Rec) (bus.Member, bool) {
	const replicating = bus.StatSynced | bus.StatLinkUp
	own := &k.data.report
	last, _ := k.members.index(k.timedOut)
	for i := range k.members.nodes {
		q := k.members.nodes[(last+1+i)%len(k.members.nodes)]
		if q == k.me || q.row.Shard != rec.Shard || q.marked() || q.statAt == 0 || q.stat.Shard != rec.Shard {
			continue
		}
		x := k.members.incarnationOf(q)
		if !rec.Has(x) && q.stat.Flags&(replicating|bus.StatLoading) == replicating &&
			q.stat.ReplID == own.ReplID && q.stat.Offset <= own.Offset && k.readyToJoin(q, x) {
			return x, true
		}
	}
	return bus.Member{}, false
}

// readyToJoin reports whether a replica may enter the set now. It first makes the replica required, one at a time.
func (k *inSyncKeeper) readyToJoin(q *peer, x bus.Member) bool {
	switch {
	case x != k.joining && k.tooFarToJoin(q):
	case !k.rules.joinsAfterCatchUp(k.commitsAwaitSet()):
		return true
	case q.leaving(), k.exceedsValidity(q):
	case x == k.joining:
		return k.dataSideReports(k.data.report.Caught, x)
	case k.joining.ID.IsZero() && k.now >= k.joinAt && q.stat.Offset >= k.owed[x].Offset && len(k.required.Members) < maxInSync:
		k.joining, k.joinAt = x, k.now
	}
	return false
}

// finishJoin ends a join that has succeeded or timed out. A joining replica delays commits, so a pause follows each
// timeout.
func (k *inSyncKeeper) finishJoin(rec *bus.Rec) {
	switch {
	case k.joining.ID.IsZero():
	case rec.Has(k.joining):
		k.joining = bus.Member{}
	case k.now-k.joinAt > k.ackTimeout():
		k.timedOut, k.joining, k.joinAt = k.joining.ID, bus.Member{}, k.now+min(k.t()/2, 4*k.ackTimeout())
	}
}

// recordWith returns the successor of rec in which the node id is replaced by x, or removed if x is nil.
func (k *inSyncKeeper) recordWith(rec *bus.Rec, id bus.NodeID, x *bus.Member) *bus.Rec {
	next := &bus.Rec{Shard: rec.Shard, Epoch: rec.Epoch, Seq: rec.Seq + 1, Primary: rec.Primary, VoterVer: k.chosen.voterVer, Forced: rec.Forced,
		ISR: slices.DeleteFunc(slices.Clone(rec.ISR), func(m bus.Member) bool { return m.ID == id })}
	if !k.saved() {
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
func (k *inSyncKeeper) dataSideReports(bits uint64, x bus.Member) bool {
	required := &k.required
	i := slices.Index(required.Members, x)
	return i >= 0 && k.data.report.InSync == required.Tok && bits>>i&1 != 0
}

// publishRequired tells the data side which replicas must acknowledge a write, if that has changed. The last
// set stays in force after this node stops leading, because replies of its last epoch may still be waiting.
// A primary whose shard has never had a record, such as a witness, commits alone.
func (k *inSyncKeeper) publishRequired() {
	rec, proposed := k.chosen.myRec(), k.proposer.rec
	recorded := k.chosen.formed() && (!rec.IsZero() || k.ledShard == k.shard())
	if recorded && !k.office.leads(rec) || k.chosen.isReplica() {
		return
	}
	var members []bus.Member
	require := func(set ...bus.Member) {
		for _, x := range set {
			if x.ID != k.self && !x.ID.IsZero() && !slices.Contains(members, x) {
				members = append(members, x)
			}
		}
	}
	if recorded {
		k.ledShard = k.shard()
		require(k.rules.requiredMembers(rec, proposed)...)
		require(k.joining)
	}
	sortMembers(members)
	sure := 0
	for _, x := range members {
		counts := func(r *bus.Rec) bool { return r.Has(x) && !r.IsAbsent(x.ID) }
		sure += b2i(counts(rec) && (proposed == nil || counts(proposed)))
	}
	old := &k.required
	if old.Tok != 0 && slices.Equal(members, old.Members) && old.Sure == sure && old.AckTimeout == k.ackTimeout() {
		return
	}
	next := InSync{Tok: old.Tok + 1, Members: members, Sure: sure, AckTimeout: k.ackTimeout()}
	k.required, k.out.effects.InSync = next, &next
}

func sortMembers(members []bus.Member) {
	slices.SortFunc(members, func(a, b bus.Member) int { return cmp.Or(a.ID.Compare(b.ID), cmp.Compare(a.Inc, b.Inc)) })
}
