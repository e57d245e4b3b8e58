package api

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// acceptLogins returns the address of a server that accepts one login on each connection.
func acceptLogins(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				_, _ = io.WriteString(c, "+OK\r\n-ERR unknown command\r\n")
				_, _ = io.Copy(io.Discard, c)
				_ = c.Close()
			}()
		}
	}()
	return listener.Addr().String()
}

func TestKeyspaceEventsLeaveConnectionsForTheProfiler(t *testing.T) {
	settings, view := Settings{Network: "tcp", Addr: acceptLogins(t)}, &topology.View{}
	var ids []string
	for i := range byte(maxLiveConns - 1) {
		n := topology.Node{ID: bus.NodeID{i}, Shard: bus.ShardID{i}, Myself: true} // so that each has the same address
		view.Nodes, ids = append(view.Nodes, n), append(ids, n.ID.String())
	}
	s := &server{Backend: Backend{Settings: func() Settings { return settings }}, view: func() *topology.View { return view }}
	messages, err := s.planSubscription(t.Context(), guest, subscribeRequest{Name: []byte("*"), Kind: "pattern"})
	require.NoError(t, err)
	require.Len(t, messages, len(ids)+1)
	commands, err := s.planProfile(t.Context(), guest, profileRequest{Nodes: ids})
	require.NoError(t, err)
	for _, source := range append(messages, commands...) {
		c, _, err := source.Dial(t.Context())
		require.NoError(t, err, source.Name)
		t.Cleanup(func() { _ = c.Close() })
	}
	_, _, err = commands[0].Dial(t.Context())
	require.ErrorIs(t, err, errLiveConns)
}
