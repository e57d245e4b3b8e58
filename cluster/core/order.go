package core

import (
	"fmt"

	"github.com/sextantdb/sextant/bus"
)

// electionOrder is a request to stand regardless of the primary's health: FORCE, TAKEOVER, BUMPEPOCH or a handover.
type electionOrder struct {
	reason   bus.VoteReason
	until    Mono
	tok      uint64 // of the BUMPEPOCH command that waits for the result
	bumpedAt Mono   // when BUMPEPOCH last succeeded; 0 if never
}

// orderElection makes this node stand for the given reason from startAt until the deadline.
func (c *candidate) orderElection(reason bus.VoteReason, startAt, deadline Mono) {
	c.order.reason, c.order.until, c.election.startAt = reason, deadline, startAt
}

// ordered reports whether an order with this reason is in force.
func (c *candidate) ordered(reason bus.VoteReason) bool {
	return c.order.reason == reason && c.order.until > c.now
}

func (c *candidate) extendOrder(deadline Mono) { c.order.until = deadline }

func (c *candidate) cancelOrder() { c.order.until = 0 }

// bumpEpoch is CLUSTER BUMPEPOCH. It raises the epoch at most once a second, as Redis does in effect: redis-cli --cluster fix
// sends the command to several nodes for each slot, and each bump costs two decisions of the voters.
func (c *candidate) bumpEpoch(tok uint64) {
	rec, o := c.chosen.myRec(), &c.order
	if !c.office.leads(rec) || rec.Epoch >= c.epoch || o.bumpedAt > 0 && c.now-o.bumpedAt < Second {
		c.out.replyText(tok, fmt.Sprintf("STILL %d", rec.Epoch))
		return
	}
	o.reason, o.until, o.tok = bus.VoteBump, c.now+2*c.t(), tok
}

// expireOrder answers a BUMPEPOCH that has run out of time.
func (c *candidate) expireOrder() {
	if o := &c.order; o.tok != 0 && o.until <= c.now {
		c.out.replyText(o.tok, fmt.Sprintf("STILL %d", c.chosen.myRec().Epoch))
		o.tok = 0
	}
}

// requestBump makes a serving primary move to a higher epoch, unless another order or a handover is running.
func (c *candidate) requestBump() {
	if c.order.until <= c.now && !c.hand.running() {
		c.order.reason, c.order.until = bus.VoteBump, c.now+c.t()/2
	}
}

// fulfillOrder ends any order, because this node has won an election.
func (c *candidate) fulfillOrder(rec *bus.Rec) {
	if c.order.tok != 0 {
		c.out.replyText(c.order.tok, fmt.Sprintf("BUMPED %d", rec.Epoch))
		c.order.bumpedAt = c.now
	}
	c.order.until, c.order.tok = 0, 0
}
