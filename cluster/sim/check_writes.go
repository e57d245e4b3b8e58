package sim

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
)

// This file tracks which writes each copy holds, for invariant 20. It compares no replication IDs, markers or offsets of copies.

// The violations of invariant 20.
const (
	staleCopyWon = "stale copy won"
	writeLost    = "write lost"
)

// write is one executed change of the data. A copy's values are the result of its last write and that write's predecessors,
// so the last write travels with the values: in the stream, in full syncs and in files.
type write struct {
	prev   *write
	count  int // of writes up to this one
	op     op
	at     core.Mono
	offset int64 // in its primary's journal

	fewerCopies  bool // a required replica did not count as a copy when it was executed
	acknowledged bool // to a client
	committed    bool // a strict reply, a unit or a migration relies on it
	givenUp      bool // by an election that was allowed to
}

func (x *write) length() int {
	if x == nil {
		return 0
	}
	return x.count
}

func (x *write) String() string {
	if x.op.unit != nil {
		return fmt.Sprintf("the unit step of %d ms (committed: %v)", x.at/ms, x.committed)
	}
	return fmt.Sprintf("value %d of key %d (written at %d ms, committed: %v)", x.op.val, x.op.key, x.at/ms, x.committed)
}

// lacks returns the writes up to last that d does not hold, oldest first.
func (d *dataset) lacks(last *write) (out []*write) {
	for own := d.lastHeld(); last != nil && last != own; {
		if own.length() > last.length() {
			own = own.prev
		} else {
			out, last = append(out, last), last.prev
		}
	}
	slices.Reverse(out)
	return out
}

func (d *dataset) holds(x *write) bool { return len(d.lacks(x)) == 0 }

// firstOwed returns the oldest of the writes that the shard must still keep, or nil.
func firstOwed(writes []*write) *write {
	for _, x := range writes {
		if (x.acknowledged || x.committed) && !x.givenUp {
			return x
		}
	}
	return nil
}

// current reports whether p is the newest primary of a shard that owns slots.
func (c *checker) current(p *proc) bool {
	v := p.view
	return !c.light && v != nil && v.Leading && v.VoterVer > 0 && !c.void(v.VoterVer) && !p.foreign() && !p.clone &&
		v.Rec.Epoch >= c.newest[v.Shard].Epoch && slices.Contains(c.shards, v.Shard)
}

// serving checks that a primary's values lack only what an election has given up.
func (c *checker) serving(p *proc) {
	if !c.current(p) || p.local() >= p.lease {
		return
	}
	if x := firstOwed(p.data.lacks(c.last[p.view.Shard])); x != nil {
		c.w.violated(writeLost, "%s serves without %s, which no election gave up", p, x)
	}
	c.last[p.view.Shard] = p.data.last
}

// losesBase checks that a strict member, which crashes before its AOF has a base, has every committed write in its earlier files.
func (c *checker) losesBase(p *proc) {
	rec := c.newest[p.insp.Shard]
	if !c.w.p.Strict || c.light || !c.intact(p, &rec) {
		return
	}
	lacking := p.files.snapshot.lacks(c.last[rec.Shard])
	// A node that has won from outside the set has acknowledged none of the earlier writes.
	if first := c.decided[recKey{rec.Shard, rec.Epoch, 0}]; first.Primary.ID == p.id && c.joinedByElection(&first) {
		lacking = slices.DeleteFunc(lacking, func(x *write) bool { return x.at <= p.claimedAt })
	}
	if x := firstOwed(lacking); x != nil && x.committed && p.data.holds(x) {
		c.w.violated(writeLost, "%s is in the in-sync set, but its files lack %s", p, x)
	}
}

// joinedByElection reports whether the primary of an epoch's first record was in no earlier in-sync set of its shard.
func (c *checker) joinedByElection(first *bus.Rec) bool {
	for _, r := range c.decided {
		if r.Shard == first.Shard && r.Epoch < first.Epoch && r.Has(first.Primary) {
			return false
		}
	}
	return first.Forced
}

// commit marks x and its predecessors up to an offset.
func (x *write) commit(offset int64) {
	for ; x != nil && !x.committed; x = x.prev {
		x.committed = x.offset <= offset
	}
}

// giveUp releases the shard from the writes that d lacks.
func (c *checker) giveUp(shard bus.ShardID, d *dataset) {
	committed := false
	for _, x := range d.lacks(c.last[shard]) {
		if !x.givenUp {
			c.w.counts.LostWrites += uint64(b2i(x.acknowledged))
			x.givenUp, committed = true, committed || x.committed
		}
	}
	if committed {
		c.retract(shard, d)
	}
}

// retract forgets what clients were told about the writes that d lacks.
func (c *checker) retract(shard bus.ShardID, d *dataset) {
	c.lostAt[shard] = c.w.now
	for k := range c.sure {
		if c.owner[k] == shard {
			c.sure[k] = min(c.sure[k], d.kv[k])
		}
	}
}
