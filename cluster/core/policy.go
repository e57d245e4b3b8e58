package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/round"
	"github.com/sextantdb/sextant/cluster/topology"
)

// This file decides when the voter configuration changes and which node coordinates the change.
// weights.go computes the configuration; change.go runs the protocol.

// absentVoteTimeouts is for how many node timeouts an absent node remains the third voter of a single shard.
const absentVoteTimeouts = 10

// voterPlanner computes the voter configuration that the topology calls for. Machine owns it, and changer acts on its result.
//
// It sends and saves nothing. Its only state is a cache, which it rebuilds when slotOwners changes or after invalidate.
type voterPlanner struct {
	*env
	members *membership  // read only
	live    *liveness    // read only
	chosen  *chosenState // read only
	owners  *slotOwners
	voter   *voterState // read only
	exits   *exitQueue  // read only

	cache voterPlan
}

// invalidate follows a change of the node's settings or of the installed voter configuration.
func (pl *voterPlanner) invalidate() { pl.cache.valid = false }

// voterPlan caches plannedVoters until the topology changes.
type voterPlan struct {
	valid  bool
	owners uint64 // slotOwners.generation
	config voterConfig
	absent *peer // the result of absentVoter, if config relies on it
}

// votingShards lists the shards that own slots and the witnesses, without nodes that are leaving.
// A primary votes for as long as it owns slots.
func (pl *voterPlanner) votingShards() (shards []votingShard, witnesses []nominee) {
	nominate := func(p *peer) nominee {
		return nominee{id: p.row.ID, zone: p.row.Zone, host: cmp.Or(p.row.IP, p.seenIP), failed: p.failed(), incumbent: slices.Contains(pl.chosen.voters, p.row.ID)}
	}
	index := map[bus.ShardID]int{}
	for _, shard := range pl.chosen.slots.owners() {
		if p := pl.votingPrimary(shard); p != nil && p.row.Shard == shard {
			index[shard] = len(shards)
			shards = append(shards, votingShard{primary: nominate(p)})
			shards[len(shards)-1].primary.primary = true
		}
	}
	for _, p := range pl.members.nodes {
		switch i, member := index[p.row.Shard]; {
		case p.leaving():
		case member && shards[i].primary.id != p.row.ID:
			shards[i].replicas = append(shards[i].replicas, nominate(p))
		case !member && p.row.Flags&bus.RowWitness != 0:
			witnesses = append(witnesses, nominate(p))
		}
	}
	return shards, witnesses
}

// votingPrimary returns the node that votes as the primary of a shard, or nil. While this voter has accepted a record that it does not
// know to be chosen, the shard keeps its weights: of the two primaries, the one with more votes counts. A change of the voters would
// freeze the election that decides the record, and the nodes would not agree on the new weights either.
func (pl *voterPlanner) votingPrimary(shard bus.ShardID) *peer {
	chosen, r := pl.chosen.rec(shard), pl.voter.findRegister(shard)
	undecided := r != nil && r.Rec.Newer(chosen)
	if undecided && pl.chosen.weightOf(r.Rec.Primary.ID) > pl.chosen.weightOf(chosen.Primary.ID) {
		return pl.members.find(r.Rec.Primary.ID)
	}
	return pl.members.primaryOf(shard)
}

// owners lists the shards that own at least one slot.
func (s *slotMap) owners() (ids []bus.ShardID) {
	owns, last := make([]bool, len(s.shards)), uint16(topology.NoOwner)
	for _, o := range &s.owner {
		if o != last && int(o) < len(owns) {
			owns[o], last = true, o
		}
	}
	for i, id := range s.shards {
		if owns[i] {
			ids = append(ids, id)
		}
	}
	return ids
}

func primariesOf(shards []votingShard) (ids []bus.NodeID) {
	for _, s := range shards {
		ids = append(ids, s.primary.id)
	}
	sortIDs(ids)
	return ids
}

// plannedVoters is the configuration that the current topology calls for.
func (pl *voterPlanner) plannedVoters() voterConfig {
	if !pl.cache.valid || pl.owners.stale || pl.cache.owners != pl.owners.generation || pl.cache.absent != nil && !pl.expectedBack(pl.cache.absent) {
		pl.owners.refresh()
		pl.cache = voterPlan{valid: true, owners: pl.owners.generation}
		pl.cache.config, pl.cache.absent = pl.computePlan()
	}
	return pl.cache.config
}

func (pl *voterPlanner) computePlan() (c voterConfig, absent *peer) {
	shards, witnesses := pl.votingShards()
	lost := func(id bus.NodeID) bool { p := pl.members.find(id); return p == nil || p.failed() || p.leaving() }
	switch {
	case len(shards) == 0, pl.chosen.slots.ver == 0:
		return pl.chosen.voterConfig, nil
	case !pl.cfg.AutoVoters, pl.chosen.pinned && !slices.ContainsFunc(pl.chosen.voters, lost):
		return pl.chosen.voterConfig, nil
	case len(shards) == 1 && countLive(shards[0].replicas)+countLive(witnesses) == 1:
		absent = pl.absentVoter(pl.members.find(shards[0].primary.id))
		if absent != nil {
			witnesses = append(witnesses, nominee{id: absent.row.ID})
		}
	}
	return planVoters(shards, witnesses), absent
}

// absentVoter returns a stopped or failed voter that keeps its vote while a single shard has only two live nodes, or nil.
// The primary would otherwise vote alone, and if it then failed, the other two nodes would have no quorum.
//
// An absent node never regains a vote. Coordinators whose timers or releases differ therefore cannot undo each other's changes.
func (pl *voterPlanner) absentVoter(primary *peer) *peer {
	for _, id := range pl.chosen.voters {
		p := pl.members.find(id)
		if p != nil && p != primary && (p.failed() || p.leaving()) && pl.expectedBack(p) &&
			(p.row.Shard == primary.row.Shard || p.row.Flags&bus.RowWitness != 0) {
			return p
		}
	}
	return nil
}

func (pl *voterPlanner) expectedBack(p *peer) bool {
	return pl.live.silent(p) < absentVoteTimeouts*pl.t() && (p != pl.me || !pl.mustGiveUpVote())
}

// votersSettled reports whether the configuration in force matches the topology.
func (pl *voterPlanner) votersSettled() bool {
	return pl.chosen.formed() && pl.plannedVoters().sameConfig(pl.chosen.voterConfig)
}

// orderedVoters is the configuration that CLUSTER VOTERS asks for. Naming the primaries, as
// cluster creation does, or naming no node selects the automatic policy.
func (pl *voterPlanner) orderedVoters(ids []bus.NodeID) voterConfig {
	shards, _ := pl.votingShards()
	primaries := primariesOf(shards)
	automatic := pl.cfg.AutoVoters && len(ids) == min(len(primaries), maxVoters) &&
		!slices.ContainsFunc(ids, func(id bus.NodeID) bool { return !slices.Contains(primaries, id) })
	if len(ids) == 0 || automatic {
		c := pl.chosen.voterConfig
		c.pinned = false
		return c
	}
	c := equalWeights(ids[:min(len(ids), maxWeightedVoters)])
	c.pinned = true
	return c
}

// coordinatorRank is the number of responsive voters of config that precede this node.
func (c *changer) coordinatorRank(config voterConfig) (rank Mono) {
	for _, id := range config.voters {
		rank += Mono(b2i(id.Less(c.self) && c.live.responsive(id)))
	}
	return rank
}

func (c *changer) tick() {
	if !c.chosen.formed() {
		return
	}
	c.voter.boundResignation()
	c.rebuildVoter()
	if c.request.want != nil && c.now > c.request.until {
		c.request.answer(c.out, "ERR the voter set could not be changed in time")
	}
	if c.phase != changeIdle {
		c.continueChange()
	}
	c.considerChange()
}

// considerChange starts a change if one is due and it is this node's turn. The first responsive
// voter acts at once; the others act later, in case the first cannot.
func (c *changer) considerChange() {
	v := c.voter
	if !c.chosen.formed() || c.deciding() || c.installPending(c.chosen.voterVer) || c.now < c.retryAt {
		return
	}
	// A voter that has stopped voting for a change (it is frozen) cannot vote again until the change completes, so it
	// takes over from a coordinator that has stalled. It also does so if it has heard of the next version but finds no
	// node that has installed it.
	if v.frozen && (v.ver == c.chosen.voterVer || v.ver+1 == c.chosen.voterVer && slices.Contains(c.chosen.voters, c.self)) {
		timeout := round.Backoff(clamp(c.t()/4, 50*Millisecond, Second), max(v.ballots-1, 0))
		if c.now-v.frozenAt > timeout+c.coordinatorRank(v.config)*timeout/2 && v.config.quorumOf(c.live.responsive) {
			next := c.plan.plannedVoters() // otherwise another change would follow, and might stall too
			if !next.quorumOf(c.live.mayAnswer) {
				next = v.config
			}
			c.beginChange(v.ver, v.config, next, "completing a stalled change")
		}
		return
	}
	next, why, delay := c.dueChange()
	if why == "" {
		c.dueSince = 0
		return
	}
	if c.dueSince == 0 {
		c.dueSince = c.now
	}
	if c.now-c.dueSince >= delay && c.live.quorumResponsive() && next.quorumOf(c.live.mayAnswer) {
		c.dueSince = 0
		c.beginChange(c.chosen.voterVer, c.chosen.voterConfig, next, why)
	}
}

// dueChange returns the next configuration, the reason for it ("" if none is due), and how long
// this node lets it stay due before acting.
func (c *changer) dueChange() (next voterConfig, why string, delay Mono) {
	c.finishRequest()
	if c.hasRequest() {
		return c.plan.orderedVoters(c.request.want), "requested by an operator", 0
	}
	if !slices.Contains(c.chosen.voters, c.self) || c.voter.ver != c.chosen.voterVer {
		return next, "", 0
	}
	rank := c.coordinatorRank(c.chosen.voterConfig)
	next = c.plan.plannedVoters()
	if !next.sameConfig(c.chosen.voterConfig) {
		delay = rank * 2 * c.retryEvery()
		if len(next.voters) == 1 && c.plan.mustGiveUpVote() {
			delay = 0 // the other voters expect this node back, and would not act
		}
		if next.sameConfig(c.before) && c.planStamp == c.plan.planStamp() {
			delay += c.t() // another node has just replaced it: let gossip reconcile the two views
		}
		return next, "roles or members changed", delay
	}
	if id := c.forgetful(); !id.IsZero() && c.now-c.setAt > c.t() {
		return next, id.Short() + " lost its voter state", rank * c.t()
	}
	return next, "", 0
}

// planStamp changes whenever a node row, a shard record or the slot map does.
func (pl *voterPlanner) planStamp() uint64 { return pl.members.hash ^ mix(pl.chosen.slots.ver) }
