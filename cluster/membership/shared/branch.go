package shared

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/core"
)

// A proposer whose quorum may have missed a change begins a new branch of the register's history. The branch is the upper part of a
// ballot's round, so every later ballot inherits it. A node that returns with the lost state has a
// lower ballot, and cannot undo the changes of the new branch.
//
// A node with an empty register must not begin a branch: it may have lost its file, and a silent member may have all users and
// settings. A state that begins empty is therefore provisional, and begins no branch, until every member has answered one proposal.

const (
	// BranchShift is the number of bits of a round that count within its branch. An overflow only begins another branch.
	BranchShift = 28
	// versionFieldBits is the width of the two lower fields of a voter version: its changes, and the random part of its era.
	versionFieldBits = 24
)

// Branch returns the branch of the state's last proposal, or 0. An earlier branch may have acknowledged changes that the state lacks.
func (s State) Branch() (branch uint64) {
	for _, round := range s.Proposers {
		branch = max(branch, round>>BranchShift)
	}
	return branch
}

// firstRound returns the round at which the branch of a voter version begins. Each loss follows a change of the voters, so the number
// of eras and of changes orders the branches.
func firstRound(voterVersion uint64) uint64 {
	eras, changes := core.Era(voterVersion)>>versionFieldBits, voterVersion&(1<<versionFieldBits-1)
	return (eras<<versionFieldBits | changes) << BranchShift
}

// unproven reports whether the register is empty or provisional.
func (m *Machine) unproven() bool {
	return m.register.Accepted == Ballot{} || m.register.State.Provisional
}

// wouldOutbid reports whether the node must ignore the ballots in msg until it has fetched the sender's state. Its next proposal could
// otherwise replace that state with an empty one.
func (m *Machine) wouldOutbid(msg Message) bool {
	return m.unproven() && m.register.Accepted.less(msg.Accepted)
}

// provisional reports whether a state that is made from the register's is provisional, given the members that have answered.
func (m *Machine) provisional(answered func(Member) bool) bool {
	return m.unproven() && (!m.view.Complete || slices.ContainsFunc(m.view.Members, func(p Member) bool { return !answered(p) }))
}

// mayEndProvisional reports whether every member has announced the register's provisional state, so that none holds a different one.
// A proposal that a member misses makes this false again, so the rounds do not grow while that member is silent.
func (m *Machine) mayEndProvisional() bool {
	return m.register.State.Provisional &&
		!m.provisional(func(p Member) bool {
			return p.ID == m.view.Self || p.Online && m.heard[p.ID].Accepted == m.register.Accepted
		})
}

// mayMissChanges reports whether the members that satisfy in lack a strict majority of some recorded configuration, or the register
// has no reliable record.
func (m *Machine) mayMissChanges(in func(Member) bool) bool {
	configs := m.recordedVoters()
	return len(configs) == 0 || m.register.State.Provisional || slices.ContainsFunc(configs, func(c Config) bool {
		margin := 0
		for _, weight := range c.Weights {
			margin -= weight
		}
		for _, p := range m.view.Members {
			if in(p) {
				margin += 2 * c.Weights[p.ID.String()]
			}
		}
		return margin <= 0
	})
}
