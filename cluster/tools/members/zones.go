package members

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/membership/tolerance"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// This file describes plans as changes of a layout, for Plan.WarnOfZoneRisk.

// afterJoin adds a node. primary is nil unless it becomes a replica.
func afterJoin(added *session.Node, host string, primary *nodelist.Node) func([]tolerance.Node) []tolerance.Node {
	n := tolerance.Node{ID: added.ID, Addr: added.Addr, Host: host, Zone: added.Zone, Witness: added.Witness, Up: true, InSync: true}
	if primary != nil {
		n.Primary = primary.ID
	}
	return func(nodes []tolerance.Node) []tolerance.Node {
		listed := func(old tolerance.Node) bool { return old.ID == n.ID } // by an interrupted run
		return append(slices.DeleteFunc(nodes, listed), n)
	}
}

// afterMoves changes which primaries own slots.
func afterMoves(c *session.Cluster, batches []manage.Transfers) func([]tolerance.Node) []tolerance.Node {
	slots := map[string]int{}
	for i := range c.Nodes {
		slots[c.Nodes[i].ID] = c.Nodes[i].Slots.Len()
	}
	for i := range batches {
		slots[batches[i].From] -= batches[i].Slots.Len()
		slots[batches[i].To] += batches[i].Slots.Len()
	}
	return func(nodes []tolerance.Node) []tolerance.Node {
		for i := range nodes {
			nodes[i].OwnsSlots = slots[nodes[i].ID] > 0
		}
		return nodes
	}
}
