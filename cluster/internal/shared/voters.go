package shared

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
)

// The cluster changes its voters without regard to this register, and quorums of two configurations need not intersect. The
// register therefore follows by joint consensus: a state lists the configurations that decide about it and its successor. A
// proposer appends the cluster's current configuration, and drops the earlier ones once it knows that such a state was chosen.

// maxTurnDoublings bounds the growth of turnLength.
const maxTurnDoublings = 4

// Config is a voter configuration.
type Config struct {
	Version uint64         `json:"version"`
	Weights map[string]int `json:"weights"` // by node id
}

func (c *Membership) config() Config {
	current := Config{Version: c.VoterVersion, Weights: map[string]int{}}
	for _, p := range c.Members {
		if p.Weight > 0 {
			current.Weights[p.ID.String()] = p.Weight
		}
	}
	return current
}

// quorumOf reports whether the members that satisfy in are a quorum of config. If a replaced configuration has lost its quorum to
// CLUSTER FORGET, all of its remaining voters are enough.
func (c *Membership) quorumOf(config Config, in func(Member) bool) bool {
	var total, remaining, have int
	for _, weight := range config.Weights {
		total += weight
	}
	for _, p := range c.Members {
		weight := config.Weights[p.ID.String()]
		if remaining += weight; in(p) {
			have += weight
		}
	}
	return 2*have > total || have == remaining && c.Complete && config.Version < c.VoterVersion
}

func (c *Membership) jointQuorum(configs []Config, in func(Member) bool) bool {
	if len(configs) == 0 {
		return c.quorum(in)
	}
	return !slices.ContainsFunc(configs, func(config Config) bool { return !c.quorumOf(config, in) })
}

// recordedVoters returns the configurations that may have chosen a later state than the register's. There are none in an empty
// state, in one that came from release 0.3.0, and after a quorum recovery.
func (m *Machine) recordedVoters() []Config {
	configs := m.register.State.Voters
	if len(configs) > 1 && m.register.Accepted == m.chosen {
		configs = configs[len(configs)-1:]
	}
	for len(configs) > 0 && core.Era(configs[0].Version) < core.Era(m.view.VoterVersion) {
		configs = configs[1:]
	}
	return configs
}

// nextVoters returns the configurations of a state that is made from the register's.
func (m *Machine) nextVoters() []Config {
	configs := m.recordedVoters()
	if latestVersion(configs) < m.view.VoterVersion {
		return append(slices.Clone(configs), m.view.config())
	}
	return configs
}

func latestVersion(configs []Config) uint64 {
	if len(configs) == 0 {
		return 0
	}
	return configs[len(configs)-1].Version
}

// followVoters queues a proposal that changes only the configurations, so that replaced voters are not needed for long. The voters
// take turns, in the order of Members, to avoid competing ballots.
func (m *Machine) followVoters() {
	s := &m.register.State
	if s.Version == 0 || len(s.Voters) <= 1 && latestVersion(s.Voters) >= m.view.VoterVersion {
		m.turnsFrom, m.rivals = 0, 0
		return
	}
	if m.turnsFrom == 0 {
		m.turnsFrom = m.now
		if len(s.Voters) != 1 { // the state has changed, not the view, and its proposer may still be collecting replies
			m.turnsFrom += m.turnLength()
		}
	}
	if m.batch != nil || len(m.queue) > 0 || !m.mayFollowVoters() {
		return
	}
	turn := m.turnsFrom
	for _, p := range m.view.Members {
		if p.ID == m.view.Self && (p.Weight > 0 && m.now >= turn || len(s.Voters) > 1 && m.register.Promised == m.chosen) {
			m.enqueue(&Proposal{Edit: func(*Draft) []byte { return nil }, internal: true})
		}
		if p.Online && p.Weight > 0 {
			turn += m.turnLength()
		}
	}
}

func (m *Machine) turnLength() time.Duration { return transferEvery << min(m.rivals, maxTurnDoublings) }

// yieldTurn gives the ballot of another node time to finish, because it updates the configurations too. That time grows until a
// ballot fits into it.
func (m *Machine) yieldTurn(b Ballot) {
	if m.turnsFrom != 0 && b.Node != m.view.Self.String() {
		m.turnsFrom = m.now + m.turnLength()
		m.rivals++
	}
}

// mayFollowVoters reports whether enough members are online. Without recorded voters, any member may have a later state, which the
// proposal would overwrite.
func (m *Machine) mayFollowVoters() bool {
	answers := func(p Member) bool { return p.Online && !p.Legacy }
	if len(m.recordedVoters()) == 0 {
		return !slices.ContainsFunc(m.view.Members, func(p Member) bool { return !answers(p) })
	}
	return m.view.jointQuorum(m.nextVoters(), answers)
}

// handingOver reports whether the node has lost its vote, and a possible change of the state's voters may still need it.
func (m *Machine) handingOver() bool {
	listed := slices.ContainsFunc(m.recordedVoters(), func(c Config) bool { return c.Weights[m.view.Self.String()] > 0 })
	return listed && !m.view.isVoter() && m.mayFollowVoters()
}
