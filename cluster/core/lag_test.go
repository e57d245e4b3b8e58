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

	primary.local.Offset, replica.behind = 1<<30, 1<<29
	n.run(primary.m.cfg.MaxDataAge)
	require.True(t, inSync(), "a member may lag for the validity time")
	n.until(10*Second, "the member is removed", func() bool { return !inSync() })

	replica.kill()
	replica.start(false)
	n.run(10 * Second)
	require.True(t, replica.local.LinkUp)
	require.False(t, inSync())
	replica.behind = 0
	n.until(3*Second, "the replica joins", inSync)
}
