package tolerance

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
)

// This file finds a zone that holds so many votes that its loss would stop the cluster, and searches for a layout without one.

const (
	// minZones is the least number of zones that can survive the loss of each.
	minZones = 3
	// maxLayouts bounds the layouts that one search for failovers examines, and maxNewReplicas the number of searches.
	maxLayouts     = 2000
	maxNewReplicas = 6
)

// ZoneRisk is a zone without which the others have no quorum.
type ZoneRisk struct {
	Zone         string
	Votes, Total int
	// Pinned is true if the votes are not those of the automatic policy. Remedy assumes that they are.
	Pinned bool
	Remedy *Remedy // nil if none was found
}

// Remedy leads to a layout in which no zone holds half of the votes. It may be empty for pinned votes.
type Remedy struct {
	Add     []NewReplica // first
	Promote []string     // the addresses of existing replicas, of different shards
}

// NewReplica is a node that a Remedy adds.
type NewReplica struct {
	Zone, Primary string // Primary is an address
	Promote       bool
}

// SpansZones reports whether there are enough different zones to survive the loss of one.
func SpansZones(zones []string) bool {
	declared := slices.DeleteFunc(slices.Clone(zones), func(zone string) bool { return zone == "" })
	slices.Sort(declared)
	return len(slices.Compact(declared)) >= minZones
}

// FindZoneRisk returns the risk that c has once change, which may be nil, has edited its nodes and the votes have followed. It returns
// nil if there is none, if there are too few zones, or if a voter is down, which needs a repair first.
func FindZoneRisk(c Cluster, change func([]Node) []Node) *ZoneRisk {
	now := layout(slices.Clone(c.Nodes))
	slices.SortFunc(now, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	planned, pinned := now.withPlannedVotes(), false
	for i := range now {
		if !now[i].Up && now[i].Votes+planned[i].Votes > 0 {
			return nil
		}
		pinned = pinned || !c.VotesChanging && now[i].Votes != planned[i].Votes
	}
	if change != nil {
		now = change(now)
	}
	if !pinned {
		now = now.withPlannedVotes()
	}
	risk := now.risk()
	if risk == nil || !SpansZones(now.zones()) {
		return nil
	}
	risk.Pinned, risk.Remedy = pinned, now.remedy()
	return risk
}

// layout is a cluster in which all nodes run. Its methods do not change it.
type layout []Node

func (l layout) withPlannedVotes() layout {
	nodes, shards := make([]topology.Node, len(l)), map[string]uint32{}
	for i := range l {
		n, own := &nodes[i], &l[i]
		shard := cmp.Or(own.Primary, own.ID)
		shards[shard] = cmp.Or(shards[shard], uint32(i+1))
		binary.BigEndian.PutUint32(n.ID[:], uint32(i+1))
		binary.BigEndian.PutUint32(n.Shard[:], shards[shard])
		n.Zone, n.IP, n.Witness, n.Voter = own.Zone, own.Host, own.Witness, own.Votes > 0
		if own.OwnsSlots {
			n.SlotCount = 1
		}
	}
	next := slices.Clone(l)
	for i, votes := range core.PlannedVotes(nodes) {
		next[i].Votes = votes
	}
	return next
}

// votesByZone includes the declared zones that have no vote.
func (l layout) votesByZone() (votes map[string]int, total int) {
	votes = map[string]int{}
	for i := range l {
		total += l[i].Votes
		if l[i].Zone != "" {
			votes[l[i].Zone] += l[i].Votes
		}
	}
	return votes, total
}

// zones lists the declared zones, those with the fewest votes first.
func (l layout) zones() []string {
	votes, _ := l.votesByZone()
	return slices.SortedFunc(maps.Keys(votes), func(a, b string) int { return cmp.Or(votes[a]-votes[b], cmp.Compare(a, b)) })
}

func (l layout) risk() *ZoneRisk {
	votes, total := l.votesByZone()
	for _, zone := range slices.Backward(l.zones()) {
		if total > 0 && 2*votes[zone] >= total {
			return &ZoneRisk{Zone: zone, Votes: votes[zone], Total: total}
		}
	}
	return nil
}

// remedy prefers failovers, which need no machine.
func (l layout) remedy() *Remedy {
	grown := l.withPlannedVotes()
	for range maxNewReplicas + 1 {
		if promoted, found := grown.balancingFailovers(); found {
			return grown.describeRemedy(len(l), promoted)
		}
		grown = grown.withNewReplica()
	}
	return nil
}

// describeRemedy reads a remedy from a layout whose nodes are new from the index existing on.
func (l layout) describeRemedy(existing int, promoted []int) *Remedy {
	r := &Remedy{}
	for i := range l {
		switch promote := slices.Contains(promoted, i); {
		case i >= existing:
			r.Add = append(r.Add, NewReplica{l[i].Zone, l[l.index(l[i].Primary)].Addr, promote})
		case promote:
			r.Promote = append(r.Promote, l[i].Addr)
		}
	}
	return r
}

func (l layout) index(id string) int {
	return slices.IndexFunc(l, func(n Node) bool { return n.ID == id })
}

// balancingFailovers searches breadth first for the fewest replicas whose promotion ends the risk. A promoted replica exchanges its
// votes with its primary.
func (l layout) balancingFailovers() (promoted []int, found bool) {
	type candidate struct{ replica, primary int }
	var candidates []candidate
	for i := range l {
		if p := l.index(l[i].Primary); p >= 0 && l[p].OwnsSlots && l[p].Zone != l[i].Zone && l[i].Zone != "" && !l[i].NoFailover {
			candidates = append(candidates, candidate{i, p})
		}
	}
	queue, seen := [][]candidate{nil}, map[string]bool{}
	for ; len(queue) > 0 && len(seen) < maxLayouts; queue = queue[1:] {
		failovers, next := queue[0], slices.Clone(l)
		promoted = nil
		for _, f := range failovers {
			next[f.replica].Votes, next[f.primary].Votes = l[f.primary].Votes, l[f.replica].Votes
			promoted = append(promoted, f.replica)
		}
		if next.risk() == nil {
			return promoted, true
		}
		votes, _ := next.votesByZone()
		for _, c := range candidates {
			after, moved := maps.Clone(votes), l[c.primary].Votes-l[c.replica].Votes
			after[l[c.primary].Zone] -= moved
			after[l[c.replica].Zone] += moved
			key := fmt.Sprint(after)
			if !seen[key] && !slices.ContainsFunc(failovers, func(f candidate) bool { return f.primary == c.primary }) {
				seen[key] = true
				queue = append(queue, append(slices.Clone(failovers), c))
			}
		}
	}
	return nil, false
}

// withNewReplica adds a node to the zone with the fewest votes. It joins the smallest of the shards with the fewest copies there.
func (l layout) withNewReplica() layout {
	zone := l.zones()[0]
	best, bestCost := -1, []int(nil)
	for i := range l {
		if !l[i].OwnsSlots {
			continue
		}
		copies, inZone := 0, 0
		for _, n := range l {
			if cmp.Or(n.Primary, n.ID) == l[i].ID {
				copies++
				if n.Zone == zone {
					inZone++
				}
			}
		}
		if cost := []int{inZone, copies}; best < 0 || slices.Compare(cost, bestCost) < 0 {
			best, bestCost = i, cost
		}
	}
	if best < 0 {
		return l
	}
	added := Node{ID: fmt.Sprint("new-", len(l)), Zone: zone, Primary: l[best].ID, Up: true, InSync: true}
	return append(slices.Clone(l), added).withPlannedVotes()
}
