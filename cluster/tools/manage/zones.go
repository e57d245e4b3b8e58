package manage

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
)

// CreateInZones is Create for nodes in availability zones: zones[i] is the zone of places[i], or
// "". It spreads the primaries over the zones, and separates the copies of a shard first by zone,
// then by host. A host without a zone counts as a zone of its own.
func CreateInZones(places []Place, zones []string, replicas int) (*Plan, error) {
	if len(slices.Compact(slices.Clone(zones))) <= 1 {
		return Create(places, replicas)
	}
	// Plan with zones in place of hosts. The order makes hosts alternate within each zone.
	order := interleave(places)
	domains, ordered := make([]Place, len(places)), make([]Place, len(places))
	for at, i := range order {
		domains[i].Host = cmp.Or(zones[i], places[i].Host)
		ordered[at] = domains[i]
	}
	p, err := Create(ordered, replicas)
	if err != nil {
		return nil, err
	}
	for i, at := range p.Primaries {
		p.Primaries[i] = order[at]
	}
	for i, a := range p.Replicas {
		p.Replicas[i] = Assignment{order[a.Replica], order[a.Primary], a.Extra}
	}
	p.improve(domains, places)
	return p, nil
}

// HomeInZone chooses the primary for a new replica on host in zone, which may be "". It returns nil
// if no working primary outside except has slots. In order, it prefers a shard without a replica,
// a shard without a copy in the zone, the fewest replicas, and a primary on another host.
func HomeInZone(nodes []nodelist.Node, host, zone string, except ...string) *nodelist.Node {
	replicas, inZone := map[string]int{}, map[string]int{}
	var candidates []*nodelist.Node
	for i := range nodes {
		n := &nodes[i]
		if n.Has("fail") || n.Has("noaddr") || n.Has("handshake") {
			continue
		}
		if n.Replica() {
			replicas[n.Primary]++
		} else if !n.Slots.Empty() && !slices.Contains(except, n.ID) {
			candidates = append(candidates, n)
		}
		if zone != "" && n.Zone == zone {
			inZone[cmp.Or(n.Primary, n.ID)]++
		}
	}
	if len(candidates) == 0 {
		return nil
	}
	rank := func(n *nodelist.Node) []int {
		return []int{penalty(replicas[n.ID] > 0), inZone[n.ID], replicas[n.ID], penalty(n.Host == host), penalty(n.Zone <= zone)}
	}
	// Ties go to the next zone in cyclic order. If two zones replicated each other instead, the
	// replica added in a third zone would find only the primary of its own zone left.
	return slices.MinFunc(candidates, func(a, b *nodelist.Node) int {
		return cmp.Or(slices.Compare(rank(a), rank(b)), cmp.Compare(a.Zone, b.Zone))
	})
}

func penalty(applies bool) int {
	if applies {
		return 1
	}
	return 0
}
