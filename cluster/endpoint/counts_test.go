package endpoint

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

func TestCountsAreFetchedAgainForNewOwners(t *testing.T) {
	view := func(version uint64, slots int, health topology.Health) *topology.View {
		return &topology.View{SlotVer: version, Nodes: []topology.Node{{ID: bus.NodeID{1}, SlotCount: slots, Health: health}}}
	}
	owner := view(1, 5, topology.Online)
	for _, old := range []*topology.View{view(0, 5, topology.Online), view(1, 0, topology.Online), view(1, 5, topology.Failed), {SlotVer: 1}} {
		require.True(t, hasNewPublishers(old, owner))
	}
	require.False(t, hasNewPublishers(owner, view(1, 5, topology.Failed)))
}
