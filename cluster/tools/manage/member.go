package manage

import (
	"fmt"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
)

// Home is the primary that a new replica on host should follow: of those with slots one with fewest replicas, and of those
// one on another host. nil when there is none.
func Home(nodes []nodelist.Node, host string, not ...string) *nodelist.Node {
	return HomeInZone(nodes, host, "", not...)
}

// Find returns the node with an id or an address, or nil.
func Find(nodes []nodelist.Node, name string) *nodelist.Node {
	for i := range nodes {
		if n := &nodes[i]; n.ID == name || n.Addr() == name {
			return n
		}
	}
	return nil
}

// Leader returns who leads now the shard that a node belonged to before, or nil while nobody does.
func Leader(before, now []nodelist.Node, id string) *nodelist.Node {
	leads := func(n *nodelist.Node) bool { return n != nil && !n.Replica() && !n.Has("fail") }
	n := Find(now, id)
	if n != nil && n.Replica() {
		n = Find(now, n.Primary)
	}
	if leads(n) {
		return n
	}
	home := func(id string) string {
		if n := Find(before, id); n != nil && n.Replica() {
			return n.Primary
		}
		return id
	}
	for i := range before {
		if n := Find(now, before[i].ID); home(before[i].ID) == home(id) && leads(n) {
			return n
		}
	}
	return nil
}

// Removal is how a node leaves a cluster.
type Removal struct {
	Node *nodelist.Node
	// Follow is whom its replicas follow instead, by their ids, in the order of Orphans.
	Orphans []*nodelist.Node
	Follow  map[string]*nodelist.Node
}

// Remove plans to take a node out: it must serve nothing. Its replicas are given to other primaries.
func Remove(nodes []nodelist.Node, name string) (*Removal, error) {
	gone := Find(nodes, name)
	switch {
	case gone == nil:
		return nil, fmt.Errorf("no node of this cluster has the id or address %q", name)
	case !gone.Slots.Empty() && gone.Has("fail"):
		return nil, fmt.Errorf("%s has failed and its slots %s have no other owner", gone.Addr(), gone.Slots.Brief())
	case !gone.Slots.Empty():
		return nil, fmt.Errorf("%s serves %d slots", gone.Addr(), gone.Slots.Len())
	}
	r := &Removal{Node: gone, Follow: map[string]*nodelist.Node{}}
	left := append([]nodelist.Node(nil), nodes...)
	for i := range nodes {
		n := &nodes[i]
		if !n.Replica() || n.Primary != gone.ID {
			continue
		}
		home := HomeInZone(left, n.Host, n.Zone, gone.ID)
		if home == nil {
			return nil, fmt.Errorf("there is no other primary for its replica %s", n.Addr())
		}
		r.Orphans, r.Follow[n.ID] = append(r.Orphans, n), Find(nodes, home.ID)
		left[i].Primary = home.ID
	}
	return r, nil
}
