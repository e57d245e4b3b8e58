package core

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReplicaThatIsCatchingUpIsNotInSync(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(4 * Second)
	primary, replica := n.nodes[0], n.nodes[3]
	inSync := func() bool { return primary.view.Rec.Has(replica.m.member()) }

	write := func(d Mono) { // 10 MB per second
		for range d / (100 * Millisecond) {
			primary.local.Offset += 1e6
			n.run(100 * Millisecond)
		}
	}
	validity := primary.m.cfg.MaxDataAge

	write(5 * Second)
	replica.behind = 50e6
	write(3 * validity)
	require.True(t, inSync(), "a member may lag by less than the validity time")
	replica.behind = primary.local.Offset
	write(2 * Second)
	require.False(t, inSync())

	replica.behind = 50e6
	write(10 * Second)
	require.True(t, replica.local.LinkUp)
	require.False(t, inSync(), "a replica joins only with a short lag")
	replica.ok(Admin{Kind: AdminFailover})
	write(2 * Second)
	require.NotZero(t, primary.pause, "the handover has paused writes")
}
