//go:build !portable

package server

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// strictMover fails if it is asked about a connection that it has not opened.
type strictMover struct {
	*toy
	t *testing.T
}

func (h strictMover) Movable(c *Conn) bool {
	assert.Positive(h.t, h.live.Load(), "Movable precedes Opened")
	return h.toy.Movable(c)
}

func TestProxiedConnectionMovesBetweenLoops(t *testing.T) {
	h, _, _ := locator(t)
	t.Setenv(shuffleVariable, "1")
	s := serve(t, strictMover{h, t}, func(o *Options) {
		adaptive(o)
		o.Port, o.EndpointPort, o.TrustedProxies = 0, -1, []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	})
	c := dial(t, s)
	for i := range len(proxyV2) {
		c.send(proxyV2[i : i+1])
		eventually(t, "read", func() bool { return s.Stats.NetInput.Load() == int64(i+1) })
	}
	first := c.loopOf("WHERE")
	eventually(t, "moved", func() bool { return c.loopOf("WHERE") != first })
	require.Equal(t, proxiedAddr, s.Conns()[0].Addr())
}
