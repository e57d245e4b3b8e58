package api

import (
	"context"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/peers"
)

// The context's callback runs in its own goroutine, where a panic would stop the node.
func TestAContextMayEndDuringTheLogin(t *testing.T) {
	node, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = node.Close() }()
	for range 500 {
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			defer cancel()
			if c, err := node.Accept(); err == nil {
				_, _ = c.Read(make([]byte, 1))
				cancel()
				_, _ = io.Copy(io.Discard, c)
				_ = c.Close()
			}
		}()
		_, _, err := new(server).connect(ctx, peers.Endpoint{Network: "tcp", Addr: node.Addr().String()}, credentials{User: "a", Password: "b"})
		require.Error(t, err)
	}
}
