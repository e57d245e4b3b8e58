package core

import (
	"github.com/sextantdb/sextant/bus"
)

// candidate stands for the election of this node's shard. election.go has its rounds, candidacy.go decides whether it stands, failover.go
// whether its copy may win, and order.go has the operator's orders. The state is volatile.
type candidate struct {
	*env
	members  *membership  // read only
	live     *liveness    // read only
	chosen   *chosenState // read only
	data     *localData
	copies   *copyJudge // read only
	status   nodeStatus
	office   *office
	lease    *leaseHolder
	proposer *recordProposer
	hand     *handover // read only
	survey   surveyor
	notice   waitNotice
	out      *output

	candidateState
}

type candidateState struct {
	newShard bool // the shard owns or imports slots and needs its first record
	intact   intactEpochs
	hints    recordHints
	election election
	order    electionOrder
}

// recordHints are records of this node's shard that are not known to be chosen.
type recordHints struct {
	// newest is the newest record that any voter has reported. It may never have been chosen, or its proposer may have died
	// before announcing it. It only decides whether this node stands; a quorum of votes decides whether it wins.
	newest bus.Rec
	// skipped is the newest record that a quorum of votes has shown to be unchosen (R5). These voters will never choose it, or
	// any record between it and the base. The next configuration may still start from it.
	skipped bus.Rec
}

// durableFence is the fence to save for the next process. It covers an epoch whose lease was released. While votes are
// collected it is the requested epoch, so that it is synced in parallel with the voters' promises.
func (c *candidate) durableFence() uint64 {
	fence := c.office.fence
	if c.lease.released {
		fence = max(fence, c.hand.epoch+1)
	}
	if c.election.phase == voting {
		fence = max(fence, c.election.epoch)
	}
	return fence
}

// wake returns when the next round starts, or a voter may be asked again.
func (c *candidate) wake() Mono {
	at, e := Never, &c.election
	if !c.office.leading && e.startAt != 0 && e.phase == idle {
		at = e.startAt
	}
	for _, wait := range e.waits {
		if wait > 0 && e.asksAfterWaits() {
			at = min(at, wait)
		}
	}
	return at
}

// promoted ends the candidacy, because this node leads.
func (c *candidate) promoted() { c.election.phase, c.election.startAt, c.newShard = idle, 0, false }

// recordChosen follows a new record of this node's shard.
func (c *candidate) recordChosen(rec *bus.Rec, primaryChanged bool) {
	e := &c.election
	if primaryChanged {
		e.startAt = 0
		e.timer.Decided()
		c.endSurvey()
	}
	// A rival has won. It can be the last primary, or another process with this node's ID.
	if e.phase != idle && rec.Epoch >= e.epoch && (primaryChanged || rec.Primary != c.member()) {
		c.abandonRound()
	}
}

// votersChanged restarts a round of votes.
func (c *candidate) votersChanged() {
	e := &c.election
	e.nacks, c.hints.skipped, c.survey.sentAt = make([]bool, len(c.chosen.voters)), bus.Rec{}, 0
	if e.phase == voting {
		c.out.seeEpoch(e.epoch) // the new voters may have inherited promises for it
		e.phase, e.startAt = idle, c.now
	}
}

// eraChanged drops what this node has proposed to the old voters, and has heard from them.
func (c *candidate) eraChanged() {
	c.abandonRound()
	c.hints.newest = bus.Rec{}
}

// shardChanged ends any candidacy in the previous shard.
func (c *candidate) shardChanged() {
	c.abandonRound()
	c.endSurvey()
	c.election.startAt = 0
}

// needFirstRecord makes this node stand if it is the primary of a shard without a record.
func (c *candidate) needFirstRecord() {
	if c.chosen.myRec().IsZero() && c.me.row.Primary.IsZero() {
		c.newShard = true
	}
}

// cancelFirstRecord precedes an operator's move of this node to another shard.
func (c *candidate) cancelFirstRecord() { c.newShard = false }

func (c *candidate) noteHint(r *bus.Rec) {
	newer := func(than *bus.Rec) bool { return than.Shard != r.Shard || r.Newer(than) }
	if r.Shard == c.shard() && newer(&c.hints.newest) && newer(&c.hints.skipped) {
		c.hints.newest = *r
	}
}

// hintInSet is the code of a Nack that refuses nothing. A candidate with a quorum of votes sends it with a record by which the
// receiver may stand.
const hintInSet = "you-are-in-a-set"

// noteNack takes the hint in a Nack from any node.
func (c *candidate) noteNack(b *bus.Nack) {
	if h := &c.hints; b.Why == hintInSet && b.Shard == c.shard() && h.newest.Newer(&b.Rec) && h.newest.Shard == b.Shard {
		h.skipped, h.newest = h.newest, b.Rec // the sender's quorum has skipped the newer record
	}
	c.noteHint(&b.Rec)
}
