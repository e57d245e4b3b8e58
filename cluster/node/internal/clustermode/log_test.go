package clustermode

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.uber.org/zap"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Who reads one node's log learns which other node an event is about, and who serves what.
func TestClusterLogNamesNodes(t *testing.T) {
	a, b, c := bus.NodeID{0xa}, bus.NodeID{0xb}, bus.NodeID{0xc}
	slots := []slot.Range{{First: 0, Last: 99}, {First: 200, Last: 200}}
	old := &topology.View{Self: a, Nodes: []topology.Node{
		{ID: a, IP: "10.0.0.1", Port: 7000, Myself: true},
		{ID: b, IP: "10.0.0.2", Port: 7001, Ranges: slots},
		{ID: c, IP: "10.0.0.3", Port: 7002, Role: topology.RoleReplica, Primary: b},
	}}
	now := &topology.View{Self: a, Nodes: []topology.Node{
		{ID: a, IP: "10.0.0.1", Port: 7000, Myself: true},
		{ID: b, IP: "10.0.0.2", Port: 7001, Role: topology.RoleReplica, Primary: c},
		{ID: c, IP: "10.0.0.3", Port: 7002, Epoch: 9, Ranges: slots},
	}}
	var out strings.Builder
	log := logging.New(&out, "", "notice", true)
	logRoleChanges(log, now, now)
	logRoleChanges(log, now, &topology.View{Nodes: []topology.Node{{ID: b, Health: topology.Failed}}}) // exited after its handover
	assert.Empty(t, out.String())
	logRoleChanges(log, old, now)
	assert.Contains(t, out.String(), "Node 10.0.0.2:7001 (0b000000) is now a replica of 10.0.0.3:7002 (0c000000)")
	assert.Contains(t, out.String(), "Node 10.0.0.3:7002 (0c000000) is now a primary: epoch 9, slots 0-99 200")
	assert.Contains(t, out.String(), `"peer_addr":"10.0.0.3:7002","epoch":9`)

	assert.Contains(t, clusterMessage(now, core.Event{Kind: core.EvNodeFailed, Node: b, Text: "why"}), "10.0.0.2:7001 (0b000000) is down: why")
	assert.Equal(t, "Added node 0d000000: {id}", clusterMessage(nil, core.Event{Kind: core.EvNodeAdded, Node: bus.NodeID{0xd}, Text: "{id}"}))
	assert.Equal(t, "Cluster state changed: fail. No quorum", clusterMessage(now, core.Event{Kind: core.EvClusterState, State: topology.StateFail, StateReason: "no quorum"}))
}

// Behind an id stands what people call the node, in Redis' words for what happens between nodes.
func TestClusterLogKnowsHumanNames(t *testing.T) {
	a, b := bus.NodeID{0xa}, bus.NodeID{0xb}
	v := &topology.View{Nodes: []topology.Node{{ID: a, Name: "blue"}, {ID: b}}}
	said := func(e core.Event) string {
		first := strings.SplitAfter(clusterMessage(v, e), ".")[0]
		return strings.NewReplacer(a.String(), "A", b.String(), "B").Replace(first)
	}
	assert.Equal(t, "Marking node A (blue) as failing (quorum reached).", said(core.Event{Kind: core.EvNodeFailed, Node: a}))
	assert.Equal(t, "Marking node B as failing (quorum reached).", said(core.Event{Kind: core.EvNodeFailed, Node: b}))
	assert.Equal(t, "Node B reported node A (blue) as not reachable.", said(core.Event{Kind: core.EvNodeReported, Node: a, By: b}))
}

func TestClusterLogDecidesByFields(t *testing.T) {
	v := &topology.View{Self: bus.NodeID{0xa}}
	down := core.Event{Kind: core.EvClusterState, State: topology.StateFail, Text: "planned failover"}
	assert.Equal(t, logging.Warning, clusterLevel(v, down))
	down.Planned = true
	assert.Equal(t, logging.Notice, clusterLevel(v, down))

	role := core.Event{Kind: core.EvRole, Node: bus.NodeID{0xb}, Text: "replica"}
	assert.Equal(t, "Role of this node: replica", clusterMessage(v, role))
	role.Follows = true
	assert.Contains(t, clusterMessage(v, role), "Reconfiguring myself as a replica of 0b00")

	refused := core.Event{Kind: core.EvVoteRefused, Reason: bus.VoteForce, Refusal: "lease-runs", Text: "lease-runs"}
	assert.True(t, strings.HasSuffix(clusterMessage(v, refused), ": lease-runs"), "the text is not rewritten")
	assert.Subset(t, clusterFields(v, refused), []zap.Field{zap.Stringer("reason", bus.VoteForce), zap.String("refusal", "lease-runs")})
}
