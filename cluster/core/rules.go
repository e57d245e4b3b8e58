package core

// Rule is a set of protocol rules that a test switches off with Config.Omit. It continues Ablation, whose bits are used up.
type Rule uint32

const (
	// RuleFrozenRenewal lets a frozen voter renew leases until the next configuration is chosen.
	RuleFrozenRenewal Rule = 1 << iota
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
	// RuleValidity has the voters refuse a replica that the primary outlived by more than its validity.
	RuleValidity
	// RuleFullSync keeps a replica that needs a full sync from standing.
	RuleFullSync
	// RuleForeignCopy treats the data of a previous shard as no data.
	RuleForeignCopy
	// RuleSaveCount detects a state file that was rolled back.
	RuleSaveCount
	// RuleEnd follows the last rule.
	RuleEnd
)

func (m *Machine) applies(r Rule) bool { return m.cfg.Omit&r == 0 }
