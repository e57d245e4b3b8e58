package migrate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

func TestOnlyAStrictTargetOfAStrictSourceNeedsNoWait(t *testing.T) {
	strictTarget, asyncTarget, unknown := bus.NodeID{1}, bus.NodeID{2}, bus.NodeID{3}
	view := &topology.View{Strict: true, Nodes: []topology.Node{{ID: strictTarget, Strict: true}, {ID: asyncTarget}}}
	c := Cluster{View: func() *topology.View { return view }}
	require.True(t, c.bothStrict(strictTarget))
	require.False(t, c.bothStrict(asyncTarget))
	require.False(t, c.bothStrict(unknown))
	view.Strict = false
	require.False(t, c.bothStrict(strictTarget))
}
