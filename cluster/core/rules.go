package core

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file states the protocol rules that a test can switch off, to show that an invariant breaks without
// them. Each switch is read in exactly one function here and nowhere else. The rest of the package calls these
// functions by the name of the rule. To add a switch, add a Rule, its function, and a case in cluster/sim.

// Rule is a set of protocol rules that a test switches off with Config.Omit.
type Rule uint64

const (
	// RuleEligible elects only a member of the in-sync set without a cold start.
	RuleEligible Rule = 1 << iota
	// RuleIncarnation makes a node that may have lost data a different member.
	RuleIncarnation
	// RuleNewestRecord has a candidate build on the newest record among its votes.
	RuleNewestRecord
	// RuleFence has a candidate give up its older epochs.
	RuleFence
	// RuleLeaseWait has voters wait for the end of a lease.
	RuleLeaseWait
	// RuleLeaseCheck has a primary serve only while it holds a lease.
	RuleLeaseCheck
	// RuleLeaseFromRequest has a primary count its lease from the request.
	RuleLeaseFromRequest
	// RuleQuarantine has a restarted voter wait for the leases that it may have granted.
	RuleQuarantine
	// RulePromiseSave makes promises durable.
	RulePromiseSave
	// RuleRecordSave makes accepted records durable.
	RuleRecordSave
	// RuleKeepPromise has a voter refuse the records of older epochs.
	RuleKeepPromise
	// RuleFreeze has a frozen voter stop answering.
	RuleFreeze
	// RuleInheritRegisters starts a voter configuration from the registers of the previous one.
	RuleInheritRegisters
	// RuleVersion counts answers only within one version of the voter configuration.
	RuleVersion
	// RuleInheritLeases has a voter configuration honor the leases of the previous one.
	RuleInheritLeases
	// RuleClusterID ignores the messages of other clusters.
	RuleClusterID
	// RuleBan keeps a forgotten node out.
	RuleBan
	// RuleSlotBallot checks the promise before a change of the slot map.
	RuleSlotBallot
	// RuleNewestBoot has nodes tell each other the newest process of a node.
	RuleNewestBoot
	// RuleKeepProposal has a founder complete an earlier proposal of the first voters.
	RuleKeepProposal
	// RuleRebuildAgreement has a voter rebuild lost state only when all nodes agree.
	RuleRebuildAgreement
	// RuleRemovalChosen keeps a member required until its removal is chosen.
	RuleRemovalChosen
	// RuleCatchUp adds a replica to the in-sync set only when it has every committed write.
	RuleCatchUp
	// RuleSilentMembers has a strict cold start wait for a silent member.
	RuleSilentMembers
	// RuleDiscard ends the membership of a node that discards its data.
	RuleDiscard
	// RuleRestartedCopies counts an async replica as intact only after it has replicated.
	RuleRestartedCopies
	// RuleSlotFence answers a fence only after a decision of the voters.
	RuleSlotFence
	// RuleFrozenRenewal lets a frozen voter renew leases until the next configuration is chosen.
	RuleFrozenRenewal
	// RuleFinalLeases starts a configuration only after the previous voters have stopped renewing.
	RuleFinalLeases
	// RuleUrgent lets renewals and heartbeats overtake pending saves.
	RuleUrgent
	// RuleLeaseDuration has a primary count the duration that the voter granted.
	RuleLeaseDuration
	// RuleUnleased lets a replica replace a primary that answers but holds no lease.
	RuleUnleased
	// RulePosition ranks a loading primary by the position of its files.
	RulePosition
	// RuleSiteProof ends a lease when its holder's successor runs at the same site.
	RuleSiteProof
	// RuleProbation has a process at a new site check for its predecessor.
	RuleProbation
	// RuleResume compares a copy that kept its incarnation across a restart with the others.
	RuleResume
	// RuleFullSync keeps a replica that needs a full sync from standing.
	RuleFullSync
	// RuleForeignCopy treats the data of a previous shard as no data.
	RuleForeignCopy
	// RuleSaveCount detects a state file that was rolled back.
	RuleSaveCount
	// RuleDamagedPrimary keeps a stale replica from replacing a primary whose files are damaged.
	RuleDamagedPrimary
	// RuleHungDisk has a primary whose save hangs give up its lease.
	RuleHungDisk
	// RuleFutileRenewal stops the renewals of a primary that has no lease and reaches no quorum.
	RuleFutileRenewal
	// RuleSeedsAccept has every seed accept the first voter set of a seeded cluster.
	RuleSeedsAccept
	// RulePreference has a candidate give way to a higher copy.
	RulePreference
	// RuleKeepers counts the files of a primary that has handed over, until its successor has saved.
	RuleKeepers
	// RuleCleanStop elects no copy that lacks writes which an async primary saved at a clean stop.
	RuleCleanStop

	// AllRules is the set of all rules.
	AllRules Rule = 1<<iota - 1
)

// rules holds the switches. In production it is the zero value, in which every rule applies.
type rules struct{ omit Rule }

func (r rules) omits(rule Rule) bool { return r.omit&rule != 0 }

// Elections

// eligible: only a member of the in-sync set may be elected without a cold start (R4).
func (r rules) eligible(rec *bus.Rec, candidate bus.Member) bool {
	return rec.Has(candidate) || r.omits(RuleEligible)
}

// fenced: a node that has proposed itself in a higher epoch no longer acts as the primary under an older record (R4).
func (r rules) fenced(rec *bus.Rec, fence uint64) bool {
	return rec.Epoch < fence && !r.omits(RuleFence)
}

// baseRecord: a candidate builds on the newest record among its votes (R4). It skips a record that cannot have been
// chosen: the voters that hold it or a newer one, together with those that have not voted, form no quorum (R5). byVoter
// is nil where a voter has not voted. It never skips chosen, the record that it knows to be chosen, which a cloned voter may lack.
func (r rules) baseRecord(byVoter []*bus.VoteAck, config voterConfig, chosen *bus.Rec) *bus.Rec {
	votes := slices.DeleteFunc(slices.Clone(byVoter), func(v *bus.VoteAck) bool { return v == nil })
	base := &votes[0].Rec
	if r.omits(RuleNewestRecord) {
		return base
	}
	for _, v := range votes {
		if v.Rec.Newer(base) {
			base = &v.Rec
		}
	}
	for {
		var older *bus.Rec
		for _, v := range votes {
			if base.Newer(&v.Rec) && (older == nil || v.Rec.Newer(older)) {
				older = &v.Rec
			}
		}
		mayBeChosen := config.isQuorum(func(i int) bool { return byVoter[i] == nil || !base.Newer(&byVoter[i].Rec) })
		if mayBeChosen || !base.Newer(chosen) || older == nil || older.IsZero() {
			return base
		}
		base = older
	}
}

// givesWay: a candidate lets the node with a higher copy stand first.
func (r rules) givesWay() bool { return !r.omits(RulePreference) }

// keepers: a former primary's files count in elections until its successor has saved, because the successor's files may
// be older.
func (r rules) keepers(rec *bus.Rec) []bus.NodeID {
	if r.omits(RuleKeepers) {
		return nil
	}
	return rec.Keepers
}

// bindsCleanStop: the winner must reach the position that an async primary saved at a clean shutdown, so that no write
// is lost.
func (r rules) bindsCleanStop() bool { return !r.omits(RuleCleanStop) }

// weighsRestartedCopies: in async mode, a replica that has not synchronized since its restart is not intact.
func (r rules) weighsRestartedCopies() bool { return !r.omits(RuleRestartedCopies) }

// positionKnown: a loading node is ranked by the position of its files, if it has announced one.
func (r rules) positionKnown(c dataCopy) bool {
	return c.is(bus.StatPositioned) && !r.omits(RulePosition)
}

// protectsDamagedCopy: a stale replica does not replace damaged files, which an operator may be able to repair.
func (r rules) protectsDamagedCopy(c dataCopy) bool {
	return c.is(bus.StatDamaged) && !r.omits(RuleDamagedPrimary)
}

// reportsNoLease: a primary that answers but holds no lease can be replaced.
func (r rules) reportsNoLease(primary *peer) bool {
	return primary.unleasedAt != 0 && !r.omits(RuleUnleased)
}

// Leases

// awaitLeases: a voter elects no successor while a lease that it granted is running (R9), or during the quarantine in
// which a lease that it has no record of may be running (R8). The arguments are the times left.
func (r rules) awaitLeases(lease, quarantine Mono) *voteRefusal {
	switch {
	case r.omits(RuleLeaseWait):
	case lease > 0:
		return &voteRefusal{why: leaseRuns, wait: lease, num: int64(lease / Millisecond)}
	case quarantine > 0 && !r.omits(RuleQuarantine):
		return &voteRefusal{why: voterRestarted, wait: quarantine, num: int64(quarantine / Millisecond)}
	}
	return nil
}

// servesUntil: a primary serves only until its lease expires (R9).
func (r rules) servesUntil(expiry Mono) Mono {
	if r.omits(RuleLeaseCheck) {
		return Never
	}
	return expiry
}

// leaseStart: a primary counts a lease from the time at which it sent the request (R9).
func (r rules) leaseStart(sentAt, receivedAt Mono) Mono {
	if r.omits(RuleLeaseFromRequest) {
		return receivedAt
	}
	return sentAt
}

// leaseDuration: a primary relies on no more than the voter granted.
func (r rules) leaseDuration(requested, granted Mono) Mono {
	if r.omits(RuleLeaseDuration) {
		return requested
	}
	return min(requested, granted)
}

// trustsSite: a new process at the same site proves that the previous one has ended, and its lease with it.
func (r rules) trustsSite() bool { return !r.omits(RuleSiteProof) }

// renewalFutile: a primary that has no lease and reaches no quorum stops renewing. Renewals at a
// minority give it no lease, and would keep those voters from electing a successor.
func (r rules) renewalFutile(expired, reachesQuorum bool) bool {
	return expired && !reachesQuorum && !r.omits(RuleFutileRenewal)
}

// hungSave is the number of node timeouts after which a pending save counts as hung.
const hungSave = 5

// blockedStop is for how long a disk may block the writes of a stopping primary.
const blockedStop = 500 * Millisecond

// saveHangs: a primary whose oldest pending save is this old makes way for a replica. A stopping primary does so much sooner, because
// the save holds back its handover, and sooner still if its AOF has been blocking the clients as well.
func (r rules) saveHangs(age, blocked, timeout Mono, stopping bool) bool {
	return !r.omits(RuleHungDisk) && (age >= hungSave*timeout || stopping && (age >= timeout/4 || min(age, blocked) >= blockedStop))
}

// overtakesSaves: renewals and heartbeats do not wait for pending saves.
func (r rules) overtakesSaves() bool { return !r.omits(RuleUrgent) }

// Voters

// syncsPromises: a voter makes a promise durable before it answers (R8).
func (r rules) syncsPromises() bool { return !r.omits(RulePromiseSave) }

// syncsRecords: a voter makes an accepted record durable before it answers (R8).
func (r rules) syncsRecords() bool { return !r.omits(RuleRecordSave) }

// breaksPromise: a voter accepts no record below the epoch that it has promised (R8).
func (r rules) breaksPromise(epoch, promised uint64) bool {
	return epoch < promised && !r.omits(RuleKeepPromise)
}

// admitsSlotBallot: a voter prepares and accepts no slot map below the ballot that it has promised.
func (r rules) admitsSlotBallot(ballot, promised bus.Ballot) bool {
	return !ballot.Less(promised) || r.omits(RuleSlotBallot)
}

// fencesSlots: a fence is answered only when the voters have chosen a new version of the slot map.
func (r rules) fencesSlots() bool { return !r.omits(RuleSlotFence) }

// Voter changes

// compareVersions: requests and answers count only within one version of the voter configuration (R11).
func (r rules) compareVersions(a, b uint64) int {
	if r.omits(RuleVersion) {
		return 0
	}
	return cmp.Compare(a, b)
}

// frozenFor: a frozen voter answers nothing but lease renewals, and those only until the next configuration is chosen (R11).
func (r rules) frozenFor(s *voterState, request bus.Kind) bool {
	return s.frozen && !(s.renewing && request == bus.KindLeaseReq) && !r.omits(RuleFreeze)
}

// renewsWhileFrozen: a freeze does not interrupt lease renewals.
func (r rules) renewsWhileFrozen() bool { return !r.omits(RuleFrozenRenewal) }

// leasesFinal: the next configuration inherits only the leases of voters that have stopped renewing.
func (r rules) leasesFinal(answer *bus.Frozen) bool {
	return !answer.Renewing || r.omits(RuleFinalLeases)
}

// inheritsRegisters: a new configuration starts from the promises and records of the previous one (R11).
func (r rules) inheritsRegisters() bool { return !r.omits(RuleInheritRegisters) }

// inheritsLeases: a new configuration honors the leases of the previous one (R11).
func (r rules) inheritsLeases() bool { return !r.omits(RuleInheritLeases) }

// mayRebuildVoter: a voter rebuilds lost state from gossip only when every known node agrees with it.
func (r rules) mayRebuildVoter(live *liveness) bool {
	return live.allAgree() || r.omits(RuleRebuildAgreement)
}

// proposalToKeep: a node that proposes the first voter configuration must complete an earlier proposal if that may have
// been installed. It returns nil if there is none.
func (r rules) proposalToKeep(peers []bus.NodeID, locks []*bus.Form) *bus.Form {
	if r.omits(RuleKeepProposal) {
		return nil
	}
	return mustKeep(peers, locks)
}

// Identity

// incarnationAfter: a node whose data may be incomplete becomes a different member, which no in-sync set names (H5, R10).
func (r rules) incarnationAfter(inc uint64) uint64 {
	if r.omits(RuleIncarnation) {
		return inc
	}
	return inc + 1
}

// sameCluster: a node ignores the messages of other clusters (H17).
func (r rules) sameCluster(a, b bus.ClusterID) bool { return a == b || r.omits(RuleClusterID) }

// keepsOut: gossip does not bring a forgotten node back while it is banned (S33).
func (r rules) keepsOut(members *membership, row *bus.Row) bool {
	return members.excludes(row) && !r.omits(RuleBan)
}

// sharesBootIDs: nodes tell each other which process of a node is the newest, and an older one stands down.
func (r rules) sharesBootIDs() bool { return !r.omits(RuleNewestBoot) }

// currentBootID: a node ignores the processes of p below the newest that it has heard of from any source.
func (r rules) currentBootID(live *liveness, p *peer) uint64 {
	switch {
	case r.sharesBootIDs():
		return p.newest()
	case live.silent(p) > live.t():
		return 0
	}
	return p.boot
}

// startsOnProbation: a process checks for its predecessor before it acts as the node.
func (r rules) startsOnProbation() bool { return r.sharesBootIDs() && !r.omits(RuleProbation) }

// stateRolledBack: a process whose state file holds fewer saves than its predecessor announced has lost promises.
// A first start announces 0.
func (r rules) stateRolledBack(savesAtBoot, announced uint64) bool {
	return savesAtBoot != 0 && savesAtBoot < announced && !r.omits(RuleSaveCount)
}

// The local copy

// verifiesResumedCopy: a copy that keeps its incarnation across a restart is checked against the other copies.
func (r rules) verifiesResumedCopy() bool { return !r.omits(RuleResume) }

// copyBeingReplaced: a replica that has begun a full sync no longer counts as synchronized.
func (r rules) copyBeingReplaced(report *Local) bool {
	return report.FullSync && !r.omits(RuleFullSync)
}

// isForeign: the data of a previous shard counts as no data.
func (r rules) isForeign(f foreignCopy, history bus.ReplID) bool {
	return (f.held || !f.history.IsZero() && f.history == history) && !r.omits(RuleForeignCopy)
}

// Strict mode

// requiredMembers: a member is required from the proposal that adds it until its removal is chosen (R2). proposed may be nil.
func (r rules) requiredMembers(chosen, proposed *bus.Rec) []bus.Member {
	switch {
	case proposed == nil:
		return chosen.ISR
	case r.omits(RuleRemovalChosen):
		return proposed.ISR
	}
	return slices.Concat(chosen.ISR, proposed.ISR)
}

// joinsAfterCatchUp: where commits wait for the in-sync set, a replica enters it only when it has every committed write (R3).
func (r rules) joinsAfterCatchUp(awaited bool) bool { return awaited && !r.omits(RuleCatchUp) }

// awaitsSilentMembers: in strict mode a cold start waits for a silent member without a time limit (R4).
func (r rules) awaitsSilentMembers(strict bool) bool { return strict && !r.omits(RuleSilentMembers) }

// discardEndsMembership: a node takes a new incarnation before it discards its data for a full sync (R10).
func (r rules) discardEndsMembership() bool { return !r.omits(RuleDiscard) }

// seedsToAsk: the seeds must accept the first voter set as well as the slot owners, because two founders may know different owners.
func (r rules) seedsToAsk(seeds []bus.NodeID) []bus.NodeID {
	if r.omits(RuleSeedsAccept) {
		return nil
	}
	return seeds
}
