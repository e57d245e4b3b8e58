//go:build !portable

package server

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

// The handler must not be asked about a connection that it has not opened, so the connection moves only after its header.
func TestProxiedConnectionMovesBetweenLoops(t *testing.T) {
	h, _, _ := locator(t)
	t.Setenv(shuffleVariable, "1")
	s := serve(t, h, func(o *Options) {
		adaptive(o)
		o.Port, o.EndpointPort, o.TrustedProxies = 0, -1, []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	})
	c := dial(t, s)
	for i := range len(proxyV2) {
		require.Zero(t, s.Stats.Moved.Load())
		c.send(proxyV2[i : i+1])
		eventually(t, "read", func() bool { return s.Stats.NetInput.Load() == int64(i+1) })
	}
	first := c.loopOf("WHERE")
	eventually(t, "moved", func() bool { return c.loopOf("WHERE") != first })
	require.Equal(t, proxiedAddr, s.Conns()[0].Addr())
}
