package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// This file decides when the voter configuration changes and which node coordinates the change.
// weights.go computes the configuration; change.go runs the protocol.

// absentVoteTimeouts is for how many node timeouts an absent node remains the third voter of a single shard.
const absentVoteTimeouts = 10

// voterPlan caches plannedVoters until the topology changes.
type voterPlan struct {
	valid  bool
	owners uint64 // slotOwners.generation
	config voterConfig
	absent *peer // the result of absentVoter, if config relies on it
}

// protocolSupported is the highest cluster protocol that every known node supports.
func (m *Machine) protocolSupported() int {
	if slices.ContainsFunc(m.members.nodes, func(p *peer) bool { return p.row.Flags&bus.RowProtocol2 == 0 }) {
		return bus.Protocol1
	}
	return bus.Protocol2
}

// configFor gives each of ids one vote, in the protocol that all nodes support.
func (m *Machine) configFor(ids []bus.NodeID) voterConfig {
	if m.protocolSupported() == bus.Protocol1 {
		return configOf(ids[:min(len(ids), maxVoters)], nil)
	}
	return equalWeights(ids[:min(len(ids), maxWeightedVoters)])
}

// votingShards lists the shards that own slots and the witnesses, without nodes that are leaving.
// A primary votes for as long as it owns slots.
func (m *Machine) votingShards() (shards []votingShard, witnesses []nominee) {
	nominate := func(p *peer) nominee {
		return nominee{id: p.row.ID, zone: p.row.Zone, host: cmp.Or(p.row.IP, p.seenIP), failed: p.failed, incumbent: has(m.voters, p.row.ID)}
	}
	index := map[bus.ShardID]int{}
	for _, shard := range m.slots.owners() {
		p := m.members.primaryOf(shard)
		// The register may show a promotion that gossip has not delivered yet.
		if r := m.voter.findRegister(shard); r != nil && r.Rec.Newer(m.rec(shard)) {
			p = m.members.find(r.Rec.Primary.ID)
		}
		if p != nil && p.row.Shard == shard {
			index[shard] = len(shards)
			shards = append(shards, votingShard{primary: nominate(p)})
			shards[len(shards)-1].primary.primary = true
		}
	}
	for _, p := range m.members.nodes {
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
func (m *Machine) plannedVoters() voterConfig {
	if !m.plan.valid || m.owners.stale || m.plan.owners != m.owners.generation || m.plan.absent != nil && !m.expectedBack(m.plan.absent) {
		m.owners.refresh()
		m.plan = voterPlan{valid: true, owners: m.owners.generation}
		m.plan.config, m.plan.absent = m.computePlan()
	}
	return m.plan.config
}

func (m *Machine) computePlan() (c voterConfig, absent *peer) {
	shards, witnesses := m.votingShards()
	lost := func(id bus.NodeID) bool { p := m.members.find(id); return p == nil || p.failed || p.leaving() }
	mixed := m.protocolSupported() == bus.Protocol1
	switch {
	case len(shards) == 0, m.slots.ver == 0, mixed && !m.weighted():
		return m.voterConfig, nil
	case mixed: // a protocol 1 node has joined
		return m.configFor(primariesOf(shards)), nil
	case !m.cfg.AutoVoters, m.pinned && !slices.ContainsFunc(m.voters, lost):
		return m.voterConfig, nil
	case len(shards) == 1 && countLive(shards[0].replicas)+countLive(witnesses) == 1:
		if absent = m.absentVoter(m.members.find(shards[0].primary.id)); absent != nil {
			witnesses = append(witnesses, nominee{id: absent.row.ID})
		}
	}
	return planVoters(shards, witnesses), absent
}

// absentVoter returns a stopped or failed voter that keeps its vote while a single shard has only two live nodes, or nil.
// The primary would otherwise vote alone, and if it then failed, the other two nodes would have no quorum.
//
// An absent node never regains a vote. Coordinators whose timers or releases differ therefore cannot undo each other's changes.
func (m *Machine) absentVoter(primary *peer) *peer {
	for _, id := range m.voters {
		p := m.members.find(id)
		if p != nil && p != primary && (p.failed || p.leaving()) && m.expectedBack(p) &&
			(p.row.Shard == primary.row.Shard || p.row.Flags&bus.RowWitness != 0) {
			return p
		}
	}
	return nil
}

func (m *Machine) expectedBack(p *peer) bool {
	return m.members.silent(p) < absentVoteTimeouts*m.t() && (p != m.me || !m.mustGiveUpVote())
}

// votersSettled reports whether the configuration in force matches the topology.
func (m *Machine) votersSettled() bool {
	return m.formed() && m.plannedVoters().sameConfig(m.voterConfig)
}

// orderedVoters is the configuration that CLUSTER VOTERS asks for. Naming the primaries, as
// cluster creation does, or naming no node selects the automatic policy.
func (m *Machine) orderedVoters(ids []bus.NodeID) voterConfig {
	shards, _ := m.votingShards()
	primaries := primariesOf(shards)
	automatic := m.cfg.AutoVoters && len(ids) == min(len(primaries), maxVoters) &&
		!slices.ContainsFunc(ids, func(id bus.NodeID) bool { return !has(primaries, id) })
	c := m.configFor(ids)
	if len(ids) == 0 || automatic && c.weighted() {
		c = m.voterConfig
		c.pinned = false
		return c
	}
	c.pinned = c.weighted()
	return c
}

// coordinatorRank is the number of responsive voters of c that precede this node.
func (m *Machine) coordinatorRank(c voterConfig) (rank Mono) {
	for _, id := range c.voters {
		rank += Mono(b2i(id.Less(m.self) && m.members.responsive(id)))
	}
	return rank
}

func (m *Machine) tickChange() {
	c := &m.change
	if !m.formed() {
		return
	}
	m.voter.boundResignation()
	m.rebuildVoter()
	if c.want != nil && m.now > c.until {
		m.reply(c.wantTok, "ERR the voter set could not be changed in time")
		c.want, c.wantTok = nil, 0
	}
	if c.phase != changeIdle {
		m.continueChange()
	}
	m.considerChange()
}

// considerChange starts a change if one is due and it is this node's turn. The first responsive
// voter acts at once; the others act later, in case the first cannot.
func (m *Machine) considerChange() {
	c, v := &m.change, &m.voter
	if !m.formed() || c.deciding() || m.change.installPending(m.voterVer) || m.now < c.retryAt {
		return
	}
	// A frozen voter needs the change completed. So does one that has heard of the next version
	// but finds no node that has installed it.
	if v.frozen && (v.ver == m.voterVer || v.ver+1 == m.voterVer && has(m.voters, m.self)) {
		patience := backoff(clamp(m.t()/4, 50*Millisecond, Second), max(v.ballots-1, 0))
		if m.now-v.frozenAt > patience+m.coordinatorRank(v.config)*patience/2 && v.config.quorumOf(m.members.responsive) {
			next := m.plannedVoters() // otherwise another change would follow, and might stall too
			if !next.quorumOf(m.members.mayAnswer) {
				next = v.config
			}
			m.beginChange(v.ver, v.config, next, "completing a stalled change")
		}
		return
	}
	next, why, delay := m.dueChange()
	if why == "" {
		c.dueSince = 0
		return
	}
	if c.dueSince == 0 {
		c.dueSince = m.now
	}
	if m.now-c.dueSince >= delay && m.members.quorumResponsive() && next.quorumOf(m.members.mayAnswer) {
		c.dueSince = 0
		m.beginChange(m.voterVer, m.voterConfig, next, why)
	}
}

// dueChange returns the next configuration, the reason for it ("" if none is due), and how long
// this node lets it stay due before acting.
func (m *Machine) dueChange() (next voterConfig, why string, delay Mono) {
	c := &m.change
	if c.want != nil && m.slots.ver > 0 {
		if next = m.orderedVoters(c.want); !next.sameConfig(m.voterConfig) {
			return next, "requested by an operator", 0
		}
		m.reply(c.wantTok, "")
		c.want, c.wantTok = nil, 0
	}
	if !has(m.voters, m.self) || m.voter.ver != m.voterVer {
		return next, "", 0
	}
	rank := m.coordinatorRank(m.voterConfig)
	if next = m.plannedVoters(); !next.sameConfig(m.voterConfig) {
		delay = rank * 2 * m.retryEvery()
		if len(next.voters) == 1 && m.mustGiveUpVote() {
			delay = 0 // the other voters expect this node back, and would not act
		}
		if next.sameConfig(c.before) && c.planStamp == m.planStamp() {
			delay += m.t() // another node has just replaced it: let gossip reconcile the two views
		}
		return next, "roles or members changed", delay
	}
	if id := m.forgetful(); !id.IsZero() && m.now-c.setAt > m.t() {
		return next, id.Short() + " lost its voter state", rank * m.t()
	}
	if !m.weighted() && m.cfg.AutoVoters && rank == 0 && (c.setAt == 0 || m.now-c.setAt >= 2*m.t()) {
		ids, why := m.autoVoters()
		return configOf(ids, nil), why, clamp(m.t()/2, 100*Millisecond, 2*Second)
	}
	return next, "", 0
}

// planStamp changes whenever a node row, a shard record or the slot map does.
func (m *Machine) planStamp() uint64 { return m.members.hash ^ mix(m.slots.ver) }
