package timeline

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
)

// history is the log of node c, which watches the shard of a and its replica b.
type history struct {
	Log
	view topology.View
}

var a, b, c = bus.NodeID{1}, bus.NodeID{2}, bus.NodeID{3}

func newHistory() *history {
	h := &history{view: topology.View{Owner: new(topology.SlotTable), Nodes: []topology.Node{
		{ID: a, Shard: a, IP: "a", Port: 1, SlotCount: 9, PongMs: 100_000},
		{ID: b, Shard: a, IP: "b", Port: 1, Role: topology.RoleReplica, Primary: a},
		{ID: c, Shard: c, IP: "c", Port: 1, SlotCount: 9, Myself: true},
	}}}
	h.publish(0)
	return h
}

func (h *history) publish(second int64, events ...core.Event) {
	v, owner := h.view, *h.view.Owner
	v.Nodes, v.Owner = slices.Clone(v.Nodes), &owner
	h.Observe(time.Unix(second, 0), &v, events, 5*time.Second)
}

func (h *history) promote(second int64) Entry {
	h.view.Nodes[0].SlotCount = 0
	h.publish(second)
	h.view.Nodes[1].SlotCount, h.view.Nodes[1].Role = 9, topology.RolePrimary
	h.publish(second)
	return h.Entries()[0]
}

func TestFailoverAfterATimeout(t *testing.T) {
	h := newHistory()
	h.publish(50, core.Event{Kind: core.EvNodeSuspect, Node: a}) // an earlier incident
	h.publish(105, core.Event{Kind: core.EvNodeFailed, Node: a}, core.Event{Kind: core.EvVoteGranted, Node: b})
	e := h.promote(106)
	require.Equal(t, "Failover: b:1 replaced a:1", e.Title)
	require.Contains(t, e.Detail, "6.0 s after the last contact")
	var steps []string
	for _, s := range e.Steps {
		steps = append(steps, s.Title)
	}
	require.Equal(t, []string{"Last message from a:1", "a:1 was marked as failed", "This node voted for b:1", "b:1 became the primary"}, steps)

	for i := range int64(3 * maxEntries) {
		h.view.Nodes[0].Health = topology.Health(i % 2)
		h.publish(200 + i)
	}
	require.Equal(t, []Entry{e}, h.Entries()[maxEntries:], "a flapping node does not evict the failover")
}

func TestPlannedAndForcedFailovers(t *testing.T) {
	require.Contains(t, newHistory().promote(101).Detail, "had not timed out")
	h := newHistory()
	h.publish(101, core.Event{Kind: core.EvHandover, Node: b})
	require.Contains(t, h.promote(101).Detail, "planned handover")
	h = newHistory()
	h.view.Rec = bus.Rec{Forced: true, Primary: bus.Member{ID: b}}
	require.Contains(t, h.promote(101).Detail, "may be lost")
}

func TestSlotMovesShareAnEntry(t *testing.T) {
	h := newHistory()
	for s := range int64(3) {
		h.view.Owner[s] = 2
		h.publish(s)
	}
	require.Equal(t, []Entry{{At: 2000, Kind: "slots", Level: "info", Title: "3 slots moved", Detail: "From a:1 to c:1", slots: 3}}, h.Entries())
}
