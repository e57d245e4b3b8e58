package core

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHandoverTimeoutIsConfigurable(t *testing.T) {
	for _, timeout := range []Mono{Second, 8 * Second} {
		n := newNet(t, 6, 15*Second)
		n.create(3, 1)
		replica := n.nodes[3]
		replica.m.cfg.HandoverTimeout = timeout
		n.byID(replica.m.me.row.Primary).stop()
		replica.ok(Admin{Kind: AdminFailover})
		took := n.until(10*Second, "the abort", func() bool { return replica.m.departure.hand.role == handNone })
		require.InDelta(t, int64(timeout), int64(took), float64(300*Millisecond))
	}
}

func TestBanTimeIsConfigurable(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	for _, x := range n.nodes {
		x.m.cfg.BanTime = 5 * Second
	}
	x, removed := n.nodes[0], n.nodes[5]
	x.ok(Admin{Kind: AdminForget, Node: removed.id.String()})
	meet := func() bool {
		row := removed.m.me.row
		x.ok(Admin{Kind: AdminMeet, IP: row.IP, Port: row.Port, CPort: row.CPort})
		n.run(3 * Second)
		return x.m.members.find(removed.id) != nil
	}
	n.run(3 * Second)
	require.Nil(t, x.m.members.find(removed.id))
	require.NotEmpty(t, x.m.members.bans)
	n.run(4 * Second)
	require.Empty(t, x.m.members.bans)
	require.True(t, meet())
}
