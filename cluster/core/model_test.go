//go:build integration

package core

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// An explicit-state model of one register across a voter change. A proposer with ballot 1 asks
// voters to accept a value while a proposer with ballot 2 collects promises; either may finish in
// the old or the new configuration. It is unsafe if the value is chosen and ballot 2 also finds a
// quorum that has not seen it. Leases have the same shape (grant = accept, vote = promise), and so
// has the choice of the next configuration within the old one.
//
// Old and new voters are separate processes, which covers every overlap of the two configurations.
// Each new voter may be installed from a different frozen quorum, as with competing coordinators.

type acceptor uint8

const (
	modelAccepted acceptor = 1 << iota // holds the value of ballot 1
	modelPromised                      // refuses ballot 1
	modelStopped                       // old voter: frozen; new voter: not installed yet
)

const modelVoters = 6

type modelState [2][modelVoters]acceptor // old and new configuration

type model struct {
	configs                    [2]voterConfig
	noFreeze, noCopy, noQuorum bool // rules to switch off
}

func (m model) quorum(s modelState, config int, want acceptor) bool {
	return m.configs[config].isQuorum(func(i int) bool { return s[config][i]&^modelStopped == want })
}

func (m model) unsafe(s modelState) bool {
	return (m.quorum(s, 0, modelAccepted) || m.quorum(s, 1, modelAccepted)) && (m.quorum(s, 0, modelPromised) || m.quorum(s, 1, modelPromised))
}

// merges lists the states that some frozen quorum yields.
func (m model) merges(old [modelVoters]acceptor) (out []acceptor) {
	for set := range 1 << modelVoters {
		var merged acceptor
		enough := m.configs[0].isQuorum(func(i int) bool {
			in := set>>i&1 == 1 && (old[i]&modelStopped != 0 || m.noFreeze)
			if in && !m.noCopy {
				merged |= old[i] &^ modelStopped
			}
			return in
		})
		if (enough || m.noQuorum) && !slices.Contains(out, merged) {
			out = append(out, merged)
		}
	}
	return out
}

// canonical sorts voters of equal weight, which are interchangeable.
func (m model) canonical(s modelState) modelState {
	for c, config := range m.configs {
		for i := range config.voters {
			for j := range i {
				if config.weight(i) == config.weight(j) && s[c][i] < s[c][j] {
					s[c][i], s[c][j] = s[c][j], s[c][i]
				}
			}
		}
	}
	return s
}

// explore visits every reachable state.
func (m model) explore() (states int, safe bool) {
	var start modelState
	for i := range start[1] {
		start[1][i] = modelStopped
	}
	seen, merges := map[modelState]bool{start: true}, map[[modelVoters]acceptor][]acceptor{}
	for stack := []modelState{start}; len(stack) > 0; {
		s := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		if m.unsafe(s) {
			return len(seen), false
		}
		if _, ok := merges[s[0]]; !ok {
			merges[s[0]] = m.merges(s[0])
		}
		for c, config := range m.configs {
			for i := range config.voters {
				var moves []acceptor
				if s[c][i] == 0 {
					moves = []acceptor{modelAccepted, modelPromised}
				}
				if c == 0 && !m.noFreeze {
					moves = append(moves, s[c][i]|modelStopped)
				} else if s[c][i] == modelStopped {
					moves = merges[s[0]]
				}
				for _, to := range moves {
					next := s
					next[c][i] = to
					next = m.canonical(next)
					if !seen[next] {
						seen[next], stack = true, append(stack, next)
					}
				}
			}
		}
	}
	return len(seen), true
}

func TestModelOfAVoterChange(t *testing.T) {
	six, four, three := planVoters(topologyOf(1, 1, 1), nil), planVoters(topologyOf(1, 1), nil), planVoters(topologyOf(0, 0, 0), nil)
	for _, configs := range [][2]voterConfig{{six, six}, {three, six}, {six, four}, {four, three}} {
		states, safe := model{configs: configs}.explore()
		t.Logf("%v to %v: %d states", configs[0].weights, configs[1].weights, states)
		require.True(t, safe)
	}
	for _, m := range []model{{noFreeze: true}, {noCopy: true}, {noQuorum: true}} {
		m.configs = [2]voterConfig{six, three}
		_, safe := m.explore()
		require.False(t, safe, "%+v", m)
	}
}
