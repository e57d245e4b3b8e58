package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file is how a primary maintains the in-sync set of its shard. The set says which nodes may be elected. In async mode silence
// alone removes no member, and offsets decide between them. In strict mode, no failover loses an acknowledged write:
//
//   - The data side holds each reply until all required replicas have acknowledged the write (Effects.InSync).
//   - A member that delays replies for too long is removed by a new record, and stays required until that is chosen (R2).
//   - A replica is required first, and enters the set once it has every acknowledged write (R3).
//   - Only a member can win. A cold start waits until every member has returned without its data (R4).
//   - A node durably takes a new incarnation before it discards its data for a full sync (R10; see Machine.discard).
//
// No clock decides about writes. Leases keep reads fresh in both modes.

// maxInSync is how many members fit into the bits of Local.
const maxInSync = 64

type inSyncState struct {
	checkAt Mono // next check for a change of the set

	// Strict mode only.
	required InSync     // as last sent to the data side
	joining  bus.Member // a replica that is required but not yet in the set
	joinAt   Mono       // since when it is required or, if there is none, the earliest time for the next
}

// maintainInSyncSet proposes one change of the set at a time.
func (l *leader) maintainInSyncSet(rec *bus.Rec) {
	l.resendProposal()
	l.finishJoin(rec)
	if l.proposal.rec == nil && l.election.phase == idle && l.lease.held && l.now >= l.inSync.checkAt {
		l.inSync.checkAt = l.now + l.tickEvery()
		if id, ok := l.memberToRemove(rec); ok {
			l.changeSet(rec, l.recordWith(rec, id, nil))
		} else if x, ok := l.memberToAdd(rec); ok {
			l.changeSet(rec, l.recordWith(rec, x.ID, &x))
		}
	}
}

// changeSet proposes next, unless this primary has abandoned a round for a higher epoch. Voters that promised that epoch
// still renew the lease but refuse next, and a pending proposal would block another round, so that round comes first.
func (l *leader) changeSet(rec, next *bus.Rec) {
	if l.election.epoch <= rec.Epoch {
		l.propose(next)
	} else if l.order.until <= l.now && !l.inHandover() {
		l.order.reason, l.order.until = bus.VoteBump, l.now+l.t()/2
	}
}

// memberToRemove returns a member that delays replies or is about to, was forgotten, or has moved to another shard.
func (l *leader) memberToRemove(rec *bus.Rec) (bus.NodeID, bool) {
	for _, x := range rec.ISR {
		q := l.members.find(x.ID)
		stopping := l.cfg.Strict && q != nil && q != l.me && q.leaving() && !l.me.leaving()
		if stopping || l.dataSideReports(l.data.report.Late, x) {
			return x.ID, true
		}
	}
	for _, x := range rec.ISR {
		q := l.members.find(x.ID)
		if x.ID != l.self && (q == nil && l.members.banned(x.ID) || q != nil && q.row.Ver != 0 && q.row.Shard != rec.Shard) {
			return x.ID, true
		}
	}
	return bus.NodeID{}, false
}

// memberToAdd returns a replica outside the set that holds a whole copy of this primary's history.
func (l *leader) memberToAdd(rec *bus.Rec) (bus.Member, bool) {
	const replicating = bus.StatSynced | bus.StatLinkUp
	own := &l.data.report
	for _, q := range l.members.nodes {
		if q == l.me || q.row.Shard != rec.Shard || q.suspect || q.statAt == 0 || q.stat.Shard != rec.Shard {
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

// readyToJoin reports whether a replica may enter the set now. In strict mode it first makes the replica required, one at a time.
func (l *leader) readyToJoin(q *peer, x bus.Member) bool {
	switch s := &l.inSync; {
	case !l.rules.joinsAfterCatchUp(l.cfg.Strict):
		return true
	case q.leaving():
	case x == s.joining:
		return l.dataSideReports(l.data.report.Caught, x)
	case s.joining.ID.IsZero() && l.now >= s.joinAt && len(s.required.Members) < maxInSync:
		s.joining, s.joinAt = x, l.now
	}
	return false
}

// finishJoin ends a join that has succeeded or timed out. After a timeout the next one waits T/2.
func (l *leader) finishJoin(rec *bus.Rec) {
	switch s := &l.inSync; {
	case s.joining.ID.IsZero():
	case rec.Has(s.joining):
		s.joining = bus.Member{}
	case l.now-s.joinAt > l.ackTimeout():
		s.joining, s.joinAt = bus.Member{}, l.now+l.t()/2
	}
}

// recordWith returns the successor of rec in which the node id is replaced by x, or removed if x is nil.
func (l *leader) recordWith(rec *bus.Rec, id bus.NodeID, x *bus.Member) *bus.Rec {
	next := &bus.Rec{Shard: rec.Shard, Epoch: rec.Epoch, Seq: rec.Seq + 1, Primary: rec.Primary, VoterVer: l.chosen.voterVer, Forced: rec.Forced,
		ISR: slices.DeleteFunc(slices.Clone(rec.ISR), func(m bus.Member) bool { return m.ID == id })}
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
func (l *leader) publishRequired() {
	formed, rec, proposed := l.chosen.formed(), l.chosen.myRec(), l.proposal.rec
	if !l.cfg.Strict || formed && !l.leads(rec) || !formed && l.chosen.isReplica() {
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
	if formed {
		require(l.rules.requiredMembers(rec, proposed)...)
		require(l.inSync.joining)
	}
	sortMembers(members)
	sure := 0
	for _, x := range members {
		sure += b2i(rec.Has(x) && (proposed == nil || proposed.Has(x)))
	}
	old := &l.inSync.required
	if old.Tok != 0 && slices.Equal(members, old.Members) && old.Sure == sure && old.AckTimeout == l.ackTimeout() {
		return
	}
	next := InSync{Tok: old.Tok + 1, Members: members, Sure: sure, AckTimeout: l.ackTimeout()}
	l.inSync.required, l.out.effects.InSync = next, &next
}
