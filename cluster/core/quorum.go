package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/bus"
)

// maxWeightedVoters bounds a protocol 2 configuration. Every primary renews its lease with
// every voter, so bus traffic grows with the product of the two.
const maxWeightedVoters = 32

// voterConfig is an immutable quorum system. A quorum is any set of voters that holds more
// than half of the total weight, so any two quorums intersect.
type voterConfig struct {
	voters  []bus.NodeID // sorted
	weights []uint16     // by index of voters; nil in protocol 1, where every weight is 1
	pinned  bool         // chosen by an operator
}

// configOf decodes the two wire forms. The result is empty if the input is malformed.
func configOf(set []bus.NodeID, w *bus.WeightedSet) voterConfig {
	if w == nil {
		if len(set) > maxVoters+1 { // protocol 1 allows one more during a replacement
			return voterConfig{}
		}
		return voterConfig{voters: slices.SortedFunc(slices.Values(set), bus.NodeID.Compare)}
	}
	if len(w.Voters) > maxWeightedVoters || len(w.Weights) != len(w.Voters) ||
		slices.Contains(w.Weights, 0) || !slices.IsSortedFunc(w.Voters, bus.NodeID.Compare) {
		return voterConfig{}
	}
	return voterConfig{voters: w.Voters, weights: w.Weights, pinned: w.Pinned}
}

// wireForm is the inverse of configOf.
func (c voterConfig) wireForm() ([]bus.NodeID, *bus.WeightedSet) {
	if !c.weighted() {
		return c.voters, nil
	}
	return nil, &bus.WeightedSet{Voters: c.voters, Weights: c.weights, Pinned: c.pinned}
}

func (c voterConfig) weighted() bool { return len(c.weights) > 0 }

func (c voterConfig) protocol() int {
	if c.weighted() {
		return bus.Protocol2
	}
	return bus.Protocol1
}

func (c voterConfig) weight(i int) int {
	if !c.weighted() {
		return 1
	}
	return int(c.weights[i])
}

// weightOf returns the votes of a node, which are 0 unless it is a voter.
func (c voterConfig) weightOf(id bus.NodeID) int {
	if i := slices.Index(c.voters, id); i >= 0 {
		return c.weight(i)
	}
	return 0
}

// plus returns c with one more voter.
func (c voterConfig) plus(id bus.NodeID, weight int) voterConfig {
	i, _ := slices.BinarySearchFunc(c.voters, id, bus.NodeID.Compare)
	c.voters = slices.Insert(slices.Clone(c.voters), i, id)
	c.weights = slices.Insert(slices.Clone(c.weights), i, uint16(weight))
	return c
}

// equalWeights is the protocol 2 configuration in which each of ids has one vote.
func equalWeights(ids []bus.NodeID) (c voterConfig) {
	for _, id := range ids {
		c = c.plus(id, 1)
	}
	return c
}

func (c voterConfig) sameConfig(o voterConfig) bool {
	return slices.Equal(c.voters, o.voters) && slices.Equal(c.weights, o.weights) && c.pinned == o.pinned
}

// tally returns the weight of the voters whose index satisfies in, and the weight of a quorum.
func (c voterConfig) tally(in func(i int) bool) (have, need int) {
	total := 0
	for i := range c.voters {
		total += c.weight(i)
		if in(i) {
			have += c.weight(i)
		}
	}
	return have, total/2 + 1
}

// isQuorum reports whether the voters whose index satisfies in form a quorum.
func (c voterConfig) isQuorum(in func(i int) bool) bool {
	have, need := c.tally(in)
	return have >= need
}

// quorumOf is isQuorum by node id.
func (c voterConfig) quorumOf(in func(bus.NodeID) bool) bool {
	return c.isQuorum(func(i int) bool { return in(c.voters[i]) })
}

// blocks reports whether the voters whose index satisfies in intersect every quorum.
func (c voterConfig) blocks(in func(i int) bool) bool {
	return !c.isQuorum(func(i int) bool { return !in(i) })
}

// excludes reports whether the other voters that satisfy in can keep a second process with the
// id self from gathering a quorum. If self is a quorum alone, it requires all other voters.
func (c voterConfig) excludes(self bus.NodeID, in func(bus.NodeID) bool) bool {
	return c.blocks(func(i int) bool { return c.voters[i] != self && in(c.voters[i]) }) ||
		!slices.ContainsFunc(c.voters, func(id bus.NodeID) bool { return id != self && !in(id) })
}

func (c voterConfig) describe() string {
	parts := make([]string, len(c.voters))
	for i, id := range c.voters {
		parts[i] = fmt.Sprintf("%s=%d", id.Short(), c.weight(i))
	}
	return strings.Join(parts, " ")
}
