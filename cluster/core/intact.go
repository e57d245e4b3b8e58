package core

import "github.com/sextantdb/sextant/bus"

// intactEpochs is a range of epochs, [first, last], in which the shard lost no write: the primary at the end of the
// range has every write accepted within it. The range grows across handovers, and while one process stays the primary.
// It starts again after a failover or a restart, either of which may lose writes in async mode.
type intactEpochs struct{ first, last uint64 }

// since returns the first epoch whose writes the primary of epoch has in full.
func (x intactEpochs) since(epoch uint64) uint64 {
	if x.last == epoch {
		return x.first
	}
	return epoch
}

// intactSince is View.IntactSince.
func (c *candidate) intactSince() uint64 { return c.intact.since(c.chosen.myRec().Epoch) }

// intactAfter returns the range that applies if this node wins its election as the successor of base.
func (c *candidate) intactAfter(base *bus.Rec) intactEpochs {
	e, h := &c.election, c.hand
	next := intactEpochs{first: e.epoch, last: e.epoch}
	switch {
	case e.reason == bus.VoteHandover && h.at(handReplica, bus.HandoverGo) && base.Epoch == h.epoch && !c.data.restoring():
		next.first = h.intactSince
	case base.Primary == c.member():
		next.first = c.intact.since(base.Epoch)
	}
	return next
}
