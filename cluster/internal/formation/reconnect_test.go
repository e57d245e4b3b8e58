package formation

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
)

func TestNodesThatWereForgottenTogetherRejoin(t *testing.T) {
	for _, quorum := range []bool{false, true} {
		v := &topology.View{HasQuorum: quorum, Nodes: []topology.Node{{ID: bus.NodeID{1}, Myself: true}, {ID: bus.NodeID{2}, Linked: true, PongMs: 1}}}
		member := Seed{Host: "10.0.0.3", Report: Report{ID: bus.NodeID{3}, Cluster: v.Cluster.String(), Formed: true, Serving: true}}
		s := &step{Input: Input{View: v, NodeTimeout: core.Second, Survey: &Survey{Seeds: []Seed{member}}}, me: &v.Nodes[0]}
		var m Machine
		for _, s.Now = range []core.Mono{0, core.Second} {
			m.reconnect(s)
		}
		assert.Equal(t, !quorum, len(s.commands) == 1, "with a quorum: %v", quorum)
	}
}
