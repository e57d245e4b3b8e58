package core

import "github.com/sextantdb/sextant/bus"

// autoVoters is the voter policy of protocol 1. It applies while a node of release 0.1.0 is a
// member, and must agree with that release because either may coordinate.
//
// It keeps an odd number of voters: up to seven primaries, topped up to three with witnesses and
// replicas. A voter keeps its vote whatever its role, until it has been down for five node timeouts.
func (pl *voterPlanner) autoVoters() (next []bus.NodeID, why string) {
	var spare [3]bus.NodeID // best addition per class: primary, witness, replica
	primaries, able := 0, 0
	for _, p := range pl.members.nodes {
		if p.row.Ver == 0 {
			continue
		}
		class := 2
		leader := pl.members.primaryOf(p.row.Shard)
		if leader == p && pl.chosen.ownsSlots(p.row.Shard) {
			class = 0
			primaries++
		} else if p.row.Flags&bus.RowWitness != 0 {
			class = 1
		} else if leader == p || leader == nil {
			continue // an empty primary: neither data nor a declared witness
		}
		able++
		up := p == pl.me || !p.suspect && !p.failed && p.heardAt > 0 && pl.members.silent(p) < pl.t()/2
		// A recently suspected node is not a safe replacement: its last messages may predate its death.
		up = up && (p.suspectAt == 0 || pl.now-p.suspectAt > 2*pl.t())
		if up && spare[class].IsZero() && !has(pl.chosen.voters, p.row.ID) {
			spare[class] = p.row.ID
		}
	}
	target := min(primaries, maxVoters)
	if target < 3 {
		target = min(3, able)
	}
	if target%2 == 0 {
		target--
	}
	target = max(target, 1)
	var gone, surplus bus.NodeID
	needless := -1 // of surplus
	for _, v := range pl.chosen.voters {
		p := pl.members.find(v)
		if p == nil || p != pl.me && (p.failed || p.suspect) && pl.members.silent(p) > max(5*pl.t(), 5*Second) {
			gone = v
		}
		// Remove unreachable voters first, or two of three could become one of two.
		rank := 0
		switch {
		case !pl.members.inReach(v):
			rank = 2
		case pl.primaryOfNode(p) != p || !pl.chosen.ownsSlots(p.row.Shard):
			rank = 1
		}
		if rank >= max(needless, 1) || surplus.IsZero() {
			surplus, needless = v, rank
		}
	}
	add := bus.NodeID{}
	for i := range spare {
		if !spare[i].IsZero() && add.IsZero() && (i == 0 || primaries < 3 || !gone.IsZero()) {
			add = spare[i]
		}
	}
	switch n := len(pl.chosen.voters); {
	case n > target && !gone.IsZero():
		return without(pl.chosen.voters, gone), "a voter left the cluster"
	case n > target:
		return without(pl.chosen.voters, surplus), "too many voters"
	case !gone.IsZero() && !add.IsZero():
		return with(without(pl.chosen.voters, gone), add), "a voter left the cluster"
	case n < target && !add.IsZero():
		return with(pl.chosen.voters, add), "too few voters"
	}
	return nil, ""
}

func (pl *voterPlanner) primaryOfNode(p *peer) *peer {
	if p == nil {
		return nil
	}
	return pl.members.primaryOf(p.row.Shard)
}
