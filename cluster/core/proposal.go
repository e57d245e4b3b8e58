package core

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/round"
)

// recordProposer asks the voters to accept a record of this node's shard: for the candidate with sequence number 0, or for the primary.
// Only a primary's proposal is durable.
type recordProposer struct {
	*env
	members *membership  // read only
	chosen  *chosenState // read only
	data    *localData   // read only
	status  nodeStatus
	lease   *leaseHolder
	out     *output

	rec   *bus.Rec // nil if there is no proposal
	acks  []bool   // by voter index
	timer round.Timer[Mono]
}

// propose asks the voters to accept rec. A primary saves its proposal, because it keeps its epoch across a restart with
// complete data and must not propose another record under the same sequence number.
func (p *recordProposer) propose(rec *bus.Rec) {
	if rec.Seq > 0 {
		p.out.save("pend")
	} else {
		p.lease.requestedAt = p.now // the acceptances are the first lease
	}
	p.rec, p.acks = rec, make([]bool, len(p.chosen.voters))
	p.timer.Begin(p.now)
	p.out.toVoters(p.acceptRequest(rec))
}

// acceptRequest also asks for a lease, unless this node could not serve under it or has released its lease to a successor.
func (p *recordProposer) acceptRequest(rec *bus.Rec) *bus.Accept {
	a := &bus.Accept{Rec: *rec, TSend: int64(p.now), Stat: p.status.stat(), Duration: int64(p.t())}
	if p.lease.released || p.lease.wantsNoLease() || p.data.resumed && rec.Seq > 0 {
		a.TSend = 0
	}
	return a
}

// resend repeats the proposal until it is chosen. No other value ever takes its place (R2).
func (p *recordProposer) resend() {
	if p.rec == nil || !p.timer.Resend(p.now, p.members.resendEvery(), p.out.queued()) {
		return
	}
	for i, v := range p.chosen.voters {
		if i < len(p.acks) && !p.acks[i] {
			p.out.send(v, p.acceptRequest(p.rec))
		}
	}
}

// votersChanged sends the proposal to the new voters.
func (p *recordProposer) votersChanged() {
	p.acks = make([]bool, len(p.chosen.voters))
	p.timer.ResendNow()
}

// accepted reports whether voter i has accepted the current proposal.
func (p *recordProposer) accepted(i int, b *bus.AcceptAck) bool {
	return p.rec != nil && b.Shard == p.rec.Shard && b.Epoch == p.rec.Epoch && b.Seq == p.rec.Seq && i < len(p.acks)
}

// count records the acceptance of voter i. Once a quorum has accepted, it ends the proposal and returns the chosen record.
func (p *recordProposer) count(i int) (chosen *bus.Rec) {
	p.acks[i] = true
	if p.chosen.isQuorum(func(i int) bool { return p.acks[i] }) {
		chosen, p.rec = p.rec, nil
	}
	return chosen
}
