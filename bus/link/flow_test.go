package link

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

func TestMessagesReachMembersWithoutAControlConnection(t *testing.T) {
	addrs := map[bus.NodeID][]string{}
	locate := func(o *Options) { o.Locate = func(id bus.NodeID) []string { return addrs[id] } }
	a, b := start(t, 1, locate), start(t, 2, locate)
	addrs[a.id], addrs[b.id] = []string{a.addr}, []string{b.addr}
	queue := func(from, to *testNode, text string) {
		queued, _ := from.Queue(to.id, [][]byte{[]byte(text)})
		require.True(t, queued)
	}
	queue(a, b, "first")
	queue(b, a, "first")
	soon(t, "both messages arrive", func() bool { return len(b.recorder.got(a.id)) == 1 && len(a.recorder.got(b.id)) == 1 })

	serial := a.Serial(b.id, ForPubSub)
	a.SetPeers(nil)
	b.SetPeers(nil)
	queue(a, b, "second")
	soon(t, "the next one arrives", func() bool { return slices.Equal(b.recorder.got(a.id), []string{"first", "second"}) })
	require.Equal(t, serial, a.Serial(b.id, ForPubSub))

	queued, _ := a.Queue(nodeID(3), [][]byte{[]byte("lost")})
	require.False(t, queued)
	a.recorder.mu.Lock()
	defer a.recorder.mu.Unlock()
	require.Contains(t, a.recorder.events, Event{Kind: MessagesDropped, Node: nodeID(3), Err: errUnreachable})
}
