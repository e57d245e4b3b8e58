package core

import (
	"fmt"

	"github.com/sextantdb/sextant/bus"
)

// leader carries out the transitions of this node's role in its shard, which involve several of the components below, and passes the
// voters' answers to them. It has no state. Decisions that affect other components are returned to Machine; see wiring.go.
type leader struct {
	*env
	chosen    *chosenState // read only
	owners    *slotOwners
	data      *localData
	office    *office
	lease     *leaseHolder
	proposer  *recordProposer
	candidate *candidate
	inSync    *inSyncKeeper
	departure *departure
	out       *output
}

// leaderResult is what Machine must do after a voter's answer. At most one of forfeit and chosen is set.
type leaderResult struct {
	forfeit string   // why this node's copy can no longer be trusted
	chosen  *bus.Rec // a quorum has accepted this record
	elected bool     // chosen ends an election
}

// wake returns the next deadline.
func (l *leader) wake() Mono {
	if !l.chosen.formed() {
		return Never
	}
	return min(l.lease.wake(), l.candidate.wake(), l.inSync.wake())
}

// Transitions

// syncRole brings the state in line with the shard's record, and reports whether this node leads.
func (l *leader) syncRole(rec *bus.Rec) bool {
	leading := l.office.leads(rec)
	if leading == l.office.leading {
		return leading
	}
	l.office.leading = leading
	if leading {
		l.candidate.promoted()
	} else {
		l.departure.endHandover("no longer primary") // before the lease is dropped, because it fences the epoch of a released one
		l.inSync.deposed()
	}
	l.lease.roleChanged()
	phase := l.candidate.election.phase
	if phase != accepting { // otherwise the acks belong to the record that this node is proposing
		l.lease.forgetLeaseAcks()
	}
	if !leading && phase == idle {
		l.proposer.rec = nil
	}
	l.out.viewDirty, l.out.roleDirt, l.owners.stale = true, true, true
	return leading
}

// takeOffice follows an election that this node has won, once Machine has stored the record.
func (l *leader) takeOffice(rec *bus.Rec) {
	l.candidate.fulfillOrder(rec)
	if l.departure.hand.role == handReplica {
		l.departure.hand = handover{}
	}
	promoted := !l.office.leading
	if promoted {
		l.office.leading, l.out.roleDirt = true, true
		l.candidate.promoted()
	}
	l.lease.elected(promoted)
}

// recordChosen follows a new record of this node's shard.
func (l *leader) recordChosen(rec *bus.Rec, primaryChanged bool) {
	if l.departure.hand.overtakenBy(rec, l.self) {
		l.departure.endHandover(overtaken)
	}
	l.candidate.recordChosen(rec, primaryChanged)
}

// votersChanged restarts whatever was being collected, because answers count only within one version (R11).
func (l *leader) votersChanged() {
	l.lease.votersChanged()
	l.proposer.votersChanged()
	l.candidate.votersChanged()
}

// eraChanged drops what was proposed to the old voters, and their lease, which the new voters do not honor.
func (l *leader) eraChanged() {
	l.candidate.eraChanged()
	l.lease.end()
}

// restart follows the load of the state file. It keeps a saved proposal only if that still extends the chosen record.
func (l *leader) restart() {
	if r, rec := l.proposer.rec, l.chosen.myRec(); r != nil && (!l.office.leads(rec) || r.Shard != rec.Shard || r.Epoch != rec.Epoch || !r.Newer(rec)) {
		l.proposer.rec = nil
	}
	l.votersChanged()
}

// clear drops all state but the given fence, including what this process has observed about its copy.
func (l *leader) clear(fence uint64) {
	l.office.leading, l.office.fence, l.proposer.rec, l.data.copyStatus = false, fence, nil, copyStatus{}
	l.lease.leaseState, l.candidate.candidateState, l.inSync.inSyncState = leaseState{}, candidateState{}, inSyncState{}
	l.candidate.endSurvey()
}

// Answers

// step handles an answer to a lease request, vote request or proposal.
func (l *leader) step(p *peer, msg *bus.Msg) leaderResult {
	if b, ok := msg.Body.(*bus.Nack); ok {
		l.candidate.noteNack(b)
	}
	i := l.chosen.voterIndex(p.row.ID)
	if i < 0 {
		return leaderResult{}
	}
	rec := l.chosen.myRec()
	switch b := msg.Body.(type) {
	case *bus.LeaseAck:
		l.lease.roundTripsTo(p.row.ID).answered(Mono(b.TSend), l.now, l.roundTripMargin(), l.ackTimeout())
		if l.office.leading && b.Shard == rec.Shard && b.Epoch == rec.Epoch {
			l.lease.countLeaseAck(i, Mono(b.TSend), Mono(b.Duration))
			l.lease.extendLease()
		}
	case *bus.Nack:
		return l.onNack(i, b, rec)
	case *bus.VoteWait:
		return l.candidate.onVoteWait(i, b, rec)
	case *bus.VoteAck:
		if l.candidate.onVoteAck(i, b, rec) && l.candidate.election.reason == bus.VoteHandover {
			l.departure.abortHandover("the replica was not elected")
		}
	case *bus.AcceptAck:
		return l.onAcceptAck(i, b, rec)
	}
	return leaderResult{}
}

// onNack handles a refusal by voter i, usually because it has promised a higher epoch.
func (l *leader) onNack(i int, b *bus.Nack, rec *bus.Rec) leaderResult {
	if b.Shard != l.shard() {
		return leaderResult{}
	}
	l.out.seeEpoch(b.Promised)
	if RefusalCode(b.Why) == rolledBack && l.office.leads(rec) && b.Epoch == rec.Epoch {
		return leaderResult{forfeit: "the data files hold less than a voter has seen this primary confirm"}
	}
	l.candidate.onNack(i, b)
	rival := b.Promised > rec.Epoch || b.Rec.Epoch == rec.Epoch && b.Rec.Primary != rec.Primary
	if l.office.leading && b.Epoch == rec.Epoch && rival && l.candidate.election.phase == idle {
		l.out.refuse("lease-"+b.Why, fmt.Sprintf("epoch=%d,promised=%d", rec.Epoch, b.Promised))
		l.onRenewalRefused(i, b, rec)
	}
	return leaderResult{}
}

// onRenewalRefused handles voter i, which will never renew this epoch's lease, for example after promising a candidate that has died.
// A primary that has a lease moves to a higher epoch and keeps serving. One that can get none fences itself and stands for election.
func (l *leader) onRenewalRefused(i int, b *bus.Nack, rec *bus.Rec) {
	obtainable := l.lease.onRefusal(i)
	replaced := b.Rec.Newer(rec) && b.Rec.Primary != l.member()
	switch expired := l.lease.expires <= l.now; {
	case expired && !obtainable:
		l.office.fence = max(l.office.fence, rec.Epoch+1)
	case !expired && !replaced:
		l.candidate.requestBump()
	}
}

func (l *leader) onAcceptAck(i int, b *bus.AcceptAck, rec *bus.Rec) leaderResult {
	if l.office.leading && b.Shard == l.shard() && b.Epoch == rec.Epoch {
		l.lease.countLeaseAck(i, Mono(b.TSend), Mono(b.Duration))
		l.lease.extendLease()
	}
	if !l.proposer.accepted(i, b) {
		return leaderResult{}
	}
	electing := l.candidate.election.phase == accepting
	if electing {
		l.lease.countLeaseAck(i, Mono(b.TSend), Mono(b.Duration))
	}
	chosen := l.proposer.count(i)
	if chosen != nil && electing {
		l.candidate.win(chosen)
	}
	return leaderResult{chosen: chosen, elected: electing}
}
