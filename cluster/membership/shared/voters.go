package shared

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
)

// The cluster changes its voters without regard to this register, and quorums of two configurations need not intersect. The
// register therefore follows by joint consensus: a state lists the configurations whose quorums must accept it and its successor. A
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
		remaining += weight
		if in(p) {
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

// votersOutdated reports whether a state exists and does not list just the current voters. A ballot records voters even if its edits
// change nothing.
func (m *Machine) votersOutdated() bool {
	s := &m.register.State
	return (s.Version > 0 || len(s.Voters) > 0) && (len(s.Voters) > 1 || latestVersion(s.Voters) < m.view.VoterVersion)
}

// followVoters queues a proposal that changes only the configurations, so that replaced voters are not needed for long. It also ends a
// provisional state. The voters take turns, in the order of Members, to avoid competing ballots. A former voter has the first turn
// too, because it may be waiting to leave.
func (m *Machine) followVoters() {
	s := &m.register.State
	if !m.votersOutdated() && !m.mayEndProvisional() {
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
	if m.hasTurn() || len(s.Voters) > 1 && m.register.Promised == m.chosen {
		m.enqueue(&Proposal{Edit: func(*Draft) []byte { return nil }, internal: true})
	}
}

func (m *Machine) hasTurn() bool {
	turn := m.turnsFrom
	if !m.view.isVoter() {
		return m.now >= turn && slices.ContainsFunc(m.recordedVoters(), func(c Config) bool { return c.Weights[m.view.Self.String()] > 0 })
	}
	for _, p := range m.view.Members {
		if p.ID == m.view.Self {
			break
		}
		if p.Online && p.Weight > 0 {
			turn += m.turnLength()
		}
	}
	return m.now >= turn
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
	answers := func(p Member) bool { return p.Online }
	if len(m.recordedVoters()) == 0 {
		return !slices.ContainsFunc(m.view.Members, func(p Member) bool { return !answers(p) })
	}
	return m.view.jointQuorum(m.nextVoters(), answers)
}

// handingOver reports whether changes may still need replaced voters, and enough members are online to end that. It ends when a
// quorum has a state that lists only the current voters.
func (m *Machine) handingOver() bool {
	informed := func(p Member) bool { return p.ID == m.view.Self || !m.heard[p.ID].Accepted.less(m.votersSince) }
	return len(m.recordedVoters()) > 0 && (m.votersOutdated() || !m.view.quorum(informed)) && m.mayFollowVoters()
}

// PendingVoterVersion returns the value of core.Local.SharedPending.
func (m *Machine) PendingVoterVersion() uint64 {
	switch {
	case len(m.recordedVoters()) == 0:
		return 0
	case m.handingOver():
		return m.view.VoterVersion
	}
	return m.view.VoterVersion + 1
}

// noQuorum returns ErrNoQuorum. If only replaced configurations lack a quorum, it names their missing voters, because the cluster
// itself reports no fault.
func (m *Machine) noQuorum(replied func(Member) bool) error {
	var missing []string
	lacking := slices.DeleteFunc(slices.Clone(m.recordedVoters()), func(c Config) bool { return m.view.quorumOf(c, replied) })
	for _, p := range m.view.Members {
		if id := p.ID.String(); !replied(p) && slices.ContainsFunc(lacking, func(c Config) bool { return c.Weights[id] > 0 }) {
			missing = append(missing, id)
		}
	}
	if len(missing) == 0 || !m.view.quorum(replied) {
		return ErrNoQuorum
	}
	return fmt.Errorf("%w. Restart these former voters, or remove them with CLUSTER FORGET: %s", ErrNoQuorum, strings.Join(missing, " "))
}
