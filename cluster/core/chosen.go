package core

import (
	"slices"
	"sort"

	"github.com/sextantdb/sextant/bus"
)

// chosenState holds the newest values that this node knows the voters to have chosen: the voter
// configuration, the shard records and the slot map. Only Machine changes it.
type chosenState struct {
	*env

	voterVer uint64 // 0 until the cluster has voters
	voterConfig
	formedBy bus.Ballot // the proposal that installed version 1
	recs     []bus.Rec  // sorted by shard
	slots    slotMap
}

// maxShards bounds the records of a node and the registers of a voter.
const maxShards = maxNodes

var noRec bus.Rec // never written

// formed reports whether the cluster has voters.
func (c *chosenState) formed() bool { return c.voterVer > 0 }

// voterIndex returns the position of id in the voter configuration, or -1.
func (c *chosenState) voterIndex(id bus.NodeID) int { return slices.Index(c.voters, id) }

// voterSet returns the message that announces a version of the voter configuration.
func (c *chosenState) voterSet(ver uint64, config voterConfig) *bus.VoterSet {
	b := &bus.VoterSet{Ver: ver, Made: c.formedBy}
	b.Set, b.Weighted = config.wireForm()
	return b
}

func (c *chosenState) recIndex(shard bus.ShardID) (int, bool) {
	i := sort.Search(len(c.recs), func(i int) bool { return !c.recs[i].Shard.Less(shard) })
	return i, i < len(c.recs) && c.recs[i].Shard == shard
}

// rec returns the record of a shard, or a zero record if it has none.
func (c *chosenState) rec(shard bus.ShardID) *bus.Rec {
	if i, ok := c.recIndex(shard); ok {
		return &c.recs[i]
	}
	return &noRec
}

// myRec returns the record of this node's shard.
func (c *chosenState) myRec() *bus.Rec { return c.rec(c.shard()) }

// registers returns the records as a voter would hold them.
func (c *chosenState) registers() (regs []bus.Register) {
	for _, rec := range c.recs {
		regs = append(regs, bus.Register{Shard: rec.Shard, Promised: rec.Epoch, Rec: rec})
	}
	return regs
}

// storeRec stores r unless it is outdated, malformed or of another era. replaced is nil if r is the shard's first record.
func (c *chosenState) storeRec(r *bus.Rec) (replaced *bus.Rec, stored bool) {
	if c.formed() && Era(r.VoterVer) != Era(c.voterVer) {
		return nil, false
	}
	i, exists := c.recIndex(r.Shard)
	if !exists {
		if len(c.recs) >= maxShards || len(r.ISR) == 0 || r.Shard.IsZero() {
			return nil, false
		}
		c.recs = slices.Insert(c.recs, i, *r)
		return nil, true
	}
	if !r.Newer(&c.recs[i]) && !prevails(r, &c.recs[i]) {
		return nil, false
	}
	old := c.recs[i]
	c.recs[i] = *r
	return &old, true
}

// prevails breaks the tie between two different records with the same epoch and sequence number. Both can be chosen
// only if two processes shared a voter's ID. All nodes must then keep the same one.
func prevails(r, o *bus.Rec) bool { return !r.Newer(o) && !o.Newer(r) && recHash(r) > recHash(o) }

// ownsSlots reports whether the slot map gives the shard any slot.
func (c *chosenState) ownsSlots(shard bus.ShardID) bool {
	_, owns := c.slots.first(shard)
	return owns
}

// replicaNode reports whether p is a replica: by its shard's record, or by its own row if there is none.
func (c *chosenState) replicaNode(p *peer) bool {
	if rec := c.rec(p.row.Shard); c.formed() && !rec.IsZero() {
		return rec.Primary.ID != p.row.ID
	}
	return !p.row.Primary.IsZero()
}

func (c *chosenState) isReplica() bool { return c.replicaNode(c.me) }

// myPrimary returns the primary of this node's shard. It is zero on a primary whose shard has no record.
func (c *chosenState) myPrimary() bus.NodeID {
	if rec := c.myRec(); c.formed() && !rec.IsZero() {
		return rec.Primary.ID
	}
	return c.me.row.Primary
}
