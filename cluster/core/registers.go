package core

import (
	"slices"
	"sort"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/round"
)

// voterState is what a voter has promised, accepted and granted. It is plain data: a voter change
// also uses it to merge the states of the frozen voters.
type voterState struct {
	// The voter syncs these fields to disk before it answers, so that a restart cannot make it break a promise (R8).
	ver       uint64 // the installed version of the voter configuration; 0 if none
	config    voterConfig
	regs      []shardRegister // sorted by shard
	slots     bus.SlotReg
	frozen    bool        // a change of this version is under way (R11)
	promised  bus.Ballot  // the highest ballot of that change
	accepted  bus.Ballot  // the ballot of next
	next      voterConfig // the accepted successor of config
	lostSeats []lostSeat  // at most maxLostSeats

	// Volatile.
	startedAt     Mono       // when the volatile state began
	slotsAtStart  uint64     // slots.Ver at startup, until this node has had a slot map chosen
	slotsAt       Mono       // when slots was last accepted
	slotPrepareAt Mono       // when another node last prepared a slot map
	postponed     []*bus.Msg // requests for a version that is not installed yet; at most maxPostponed
	frozenAt      Mono
	frozenBy      uint64 // the save that made the freeze durable
	renewing      bool   // this frozen voter still renews leases; a restart ends that
	ballots       int    // how many ballots were promised for the change of this version
	// announces is true if this voter may announce ver before it has saved the installation. That is safe if it was
	// frozen in the previous version, because it would complete the change after a crash.
	announces bool
}

// lostSeat says that this node has lost its promises in a cluster, up to a version of the voter configuration. That happens
// on CLUSTER RESET, and when another process has voted under the node's ID. The node must not vote in those versions again.
type lostSeat struct {
	cluster bus.ClusterID
	ver     uint64 // or unknownVersion
}

const (
	// unknownVersion covers all versions, until the node learns the last one in which the other process may have voted.
	unknownVersion = 1<<64 - 1
	// maxLostSeats bounds how many clusters a node can leave before it needs a new ID.
	maxLostSeats = 64
	// maxPostponed bounds the requests that wait for an INSTALL. Senders repeat the ones that are dropped.
	maxPostponed = 64
)

// shardRegister is a voter's state for one shard. Only the embedded Register is durable.
type shardRegister struct {
	bus.Register

	// The last lease granted.
	holder       bus.NodeID
	holderBootID uint64 // peer.boot
	holderSite   uint64
	leaseUntil   Mono
	leaseEpoch   uint64   // no lease of a higher epoch was granted
	leaseStat    bus.Stat // the holder's position at the last renewal
	floor        int64    // LeaseReq.Floor of the last renewal
	floorAt      Mono     // when this voter received it; 0 if it was inherited
	requestedAt  int64    // the holder's clock at its newest request

	// slotsMovedAt is when this voter last accepted a map that changes the shard's slots; 0 if it has not.
	slotsMovedAt Mono
	// quarantineUntil is when leases end that this voter has no record of, for example after a restart.
	quarantineUntil Mono
	// denyUntil suspends renewals while an operator forces a failover.
	denyUntil Mono
	// forcedBy is the candidate of that failover.
	forcedBy bus.NodeID
	// reservedUntil is how long the promise to an operator's candidate holds against automatic ones.
	reservedUntil Mono
	// bumpFrom lets the lease holder keep renewing during a bump. If it is not 0, this voter has promised epochs above
	// bumpFrom only to the holder.
	bumpFrom uint64
	// savedBy is the token of the last save of this register that a node other than the holder caused. A lease grant
	// must not overtake that save.
	savedBy uint64

	// The candidate that has the promise.
	votedFor      bus.Member
	votedBootID   uint64
	votedPosition bus.Position
	votedAt       Mono
	kept          round.Timer[Mono] // how long the promise holds back other candidates
}

// heldBy reports whether the last lease went to p's current process.
func (r *shardRegister) heldBy(p *peer) bool { return r.holder == p.row.ID && r.holderBootID == p.boot }

// repeatsRequest reports whether the process that has the promise asks for it again, because the answer was lost. A candidate
// proposes once per epoch, so the vote can be repeated until it has.
func (r *shardRegister) repeatsRequest(p *peer, b *bus.VoteReq) bool {
	return b.Epoch == r.Promised && r.Rec.Epoch < b.Epoch && r.votedFor == b.Cand && r.votedBootID == p.boot
}

// promisedOnlyTo reports whether all promises above epoch went to the holder p, which is moving to a higher epoch.
func (r *shardRegister) promisedOnlyTo(p *peer, epoch uint64) bool {
	return r.bumpFrom != 0 && epoch >= r.bumpFrom && r.heldBy(p)
}

func (s *voterState) registerIndex(shard bus.ShardID) (int, bool) {
	i := sort.Search(len(s.regs), func(i int) bool { return !s.regs[i].Shard.Less(shard) })
	return i, i < len(s.regs) && s.regs[i].Shard == shard
}

// findRegister returns the register of a shard, or nil.
func (s *voterState) findRegister(shard bus.ShardID) *shardRegister {
	if i, ok := s.registerIndex(shard); ok {
		return &s.regs[i]
	}
	return nil
}

// register returns the register of a shard, and creates it if necessary.
func (s *voterState) register(shard bus.ShardID) *shardRegister {
	i, ok := s.registerIndex(shard)
	if !ok {
		s.regs = slices.Insert(s.regs, i, shardRegister{Register: bus.Register{Shard: shard}})
	}
	return &s.regs[i]
}

// durableRegisters copies the durable part of each register.
func (s *voterState) durableRegisters() (out []bus.Register) {
	for i := range s.regs {
		out = append(out, s.regs[i].Register)
	}
	return out
}

// merge takes the maximum of everything promised and accepted.
func (s *voterState) merge(regs []bus.Register, slots *bus.SlotReg) {
	for i := range regs {
		r := s.register(regs[i].Shard)
		if regs[i].Promised > r.Promised {
			r.Promised, r.bumpFrom = regs[i].Promised, 0
		}
		if regs[i].Rec.Newer(&r.Rec) || r.Rec.IsZero() {
			r.Rec = regs[i].Rec
		}
	}
	if olderMap(&s.slots, slots) {
		s.slots.Accepted, s.slots.Ver, s.slots.Spans = slots.Accepted, slots.Ver, slots.Spans
	}
	if s.slots.Promised.Less(slots.Promised) {
		s.slots.Promised = slots.Promised
	}
}

// installMsg returns an INSTALL that carries this state.
func (s *voterState) installMsg(now Mono) *bus.Install {
	b := &bus.Install{Ver: s.ver, Regs: s.durableRegisters(), Slots: s.slots, Leases: s.exportLeases(now)}
	b.Set, b.Weighted = s.config.wireForm()
	return b
}

// lostPromises reports whether this node has lost the promises that it may have made in a version.
func (s *voterState) lostPromises(cluster bus.ClusterID, ver uint64) bool {
	return slices.ContainsFunc(s.lostSeats, func(l lostSeat) bool { return l.cluster == cluster && ver <= l.ver })
}
