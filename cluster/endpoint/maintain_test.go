package endpoint

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/liveness"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/server"
)

func TestMaintainClosesOnlyUnusedLinks(t *testing.T) {
	view := &topology.View{Nodes: []topology.Node{{ID: bus.NodeID{1}}}}
	l := newLoop(New(Deps{View: func() *topology.View { return view }, Settings: func() Settings { return Settings{} }}), new(server.Loop))
	l.refresh()
	add := func(shared bool) *link {
		k := &link{peer: l.self, shared: shared}
		l.self.links[k] = struct{}{}
		return k
	}
	lane, busy, pooled, dedicated := add(true), add(true), add(false), add(false)
	busy.sent.push(new(request))
	overtaken := add(true)
	overtaken.overtaken.push(new(request))
	pooled.release()
	closed := func() []bool {
		return []bool{lane.closed, busy.closed, pooled.closed, dedicated.closed, overtaken.closed}
	}

	l.events.Mono = int64(liveness.IdleLimit)
	l.maintain()
	require.NotContains(t, closed(), true)
	l.events.Mono++
	l.maintain()
	require.Equal(t, []bool{true, false, true, false, false}, closed())
}
