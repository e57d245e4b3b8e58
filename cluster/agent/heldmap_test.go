package agent

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
)

// fiveVoters returns the first voter's view, in which the given others have stalled disks.
func fiveVoters(stalled ...int) *topology.View {
	v := &topology.View{}
	for i := range 5 {
		id := bus.NodeID{byte(i + 1)}
		v.Nodes = append(v.Nodes, topology.Node{ID: id})
		v.Voters = append(v.Voters, id)
		v.VoterWeights = append(v.VoterWeights, 1)
	}
	for _, i := range stalled {
		v.Nodes[i].DiskStalled = true
	}
	return v
}

func TestMapIsOverdueOnlyWhileAQuorumsDisksWork(t *testing.T) {
	const timeout = 5
	first, second, newer := fiveVoters(), fiveVoters(), fiveVoters(1)
	var h heldMap
	for _, step := range []struct {
		now            core.Mono
		inForce, newer *topology.View
		overdue        bool
		what           string
	}{
		{100, first, nil, false, "no map waits"},
		{200, first, newer, false, "a map begins to wait"},
		{205, first, newer, false, "it has not waited longer than a node timeout"},
		{206, first, newer, true, "it has"},
		{207, first, fiveVoters(1, 2), false, "no quorum has working disks"},
		{208, second, newer, false, "a save has ended, so the disk is only slow"},
		{214, second, newer, true, "the next map waits too"},
		{215, second, nil, false, "the node has caught up"},
		{216, second, newer, false, "a later map has its own time"},
	} {
		h.observe(step.now, timeout, step.inForce, step.newer)
		assert.Equal(t, step.overdue, h.overdue.Load(), step.what)
	}
}
