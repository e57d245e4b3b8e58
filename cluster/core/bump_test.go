package core

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// Who has been given a greater epoch holds a lease when it hears so, though one of three voters does not answer: redis-cli --cluster fix
// goes on at once, and was told that the cluster is down.
func TestBumpedPrimaryServes(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	x := n.nodes[0]
	n.cut[[2]int{0, 2}], n.cut[[2]int{2, 0}] = true, true
	r := x.admin(Admin{Kind: AdminBumpEpoch})
	require.Regexp(t, "^BUMPED ", r.Text)
	require.True(t, x.view.Serving, x.view.NotServing)
	require.Greater(t, x.lease, n.now)
}

// The voters have promised a higher epoch to a primary that then gave up its round. They renew its lease, but accept no record.
func TestAbandonedBumpDoesNotFreezeTheInSyncSet(t *testing.T) {
	n := newNet(t, 6, 2*Second)
	n.create(3, 1)
	n.run(4 * Second)
	primary, replica := n.nodes[0], n.nodes[3]
	rec := primary.view.Rec
	require.Equal(t, rec.Shard, replica.view.Shard)
	primary.m.candidate.election.epoch = primary.m.epoch + 1
	for _, x := range n.nodes {
		if slices.Contains(primary.m.voters, x.id) {
			r := x.m.voter.register(rec.Shard)
			r.Promised, r.bumpFrom = primary.m.candidate.election.epoch, rec.Epoch
		}
	}
	replica.kill()
	replica.start(false)
	n.until(10*Second, "the restarted replica is in the set", func() bool {
		require.True(t, primary.serves())
		return primary.view.Rec.Has(replica.m.member())
	})
}

// The voters have accepted a higher epoch after the primary gave up its round. Once they restart, they refuse to renew the old one.
func TestPrimaryRepeatsABumpThatWasAcceptedTooLate(t *testing.T) {
	n := newNet(t, 3, 2*Second)
	n.create(3, 0)
	n.run(4 * Second)
	primary := n.nodes[0]
	late := primary.view.Rec
	late.Epoch, late.Seq = primary.m.epoch+1, 0
	for _, x := range n.nodes {
		r := x.m.voter.register(late.Shard)
		r.Promised, r.Rec, r.bumpFrom = late.Epoch, late, primary.view.Rec.Epoch
	}
	n.nodes[1].m.voter.register(late.Shard).bumpFrom = 0 // as after a restart
	n.until(10*Second, "every voter can renew the lease", func() bool {
		require.True(t, primary.serves())
		return primary.view.Rec.Epoch > late.Epoch
	})
}
