package sim

import "github.com/sextantdb/sextant/bus"

// voterSet is the checker's own model of a voter configuration, independent of core's arithmetic.
type voterSet struct {
	ids     []bus.NodeID
	weights []uint16 // nil: one vote each
}

func voterSetOf(v *bus.VoterSet) voterSet {
	if v.Weighted != nil {
		return voterSet{v.Weighted.Voters, v.Weighted.Weights}
	}
	return voterSet{ids: v.Set}
}

func (p *proc) voterSet() voterSet { return voterSet{p.insp.Voters, p.insp.Weights} }

// quorum reports whether the voters that satisfy in outweigh the others.
func (s voterSet) quorum(in func(bus.NodeID) bool) bool {
	balance := 0
	for i, id := range s.ids {
		weight := 1
		if s.weights != nil {
			weight = int(s.weights[i])
		}
		if !in(id) {
			weight = -weight
		}
		balance += weight
	}
	return balance > 0
}
