package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
)

// readingShard has a write that its replica has acknowledged, but cannot apply for 3 T.
func readingShard(t *testing.T) *idleShard {
	s := newIdleShard(t, func(p *Params) { p.persistence = savePoints })
	s.primary.saveNow()
	s.replica.data.beginSlowRead(3 * s.w.p.T)
	s.write()
	require.Equal(t, 2, s.copies())
	require.Less(t, s.replica.data.kv[0], s.value)
	return s
}

// The primary's files reach all that the replica has applied, and the voters' floor.
func TestElectionCountsWhatAReplicaHasOnlyReceived(t *testing.T) {
	s := readingShard(t)
	s.primary.kill(false)
	s.primary.start(false)
	s.awaitServing(s.replica)
}

func TestReplicaStandsOnlyAfterItHasAppliedItsPromise(t *testing.T) {
	s := readingShard(t)
	until := s.replica.data.slowRead.until
	s.primary.kill(true)
	s.awaitServing(s.replica)
	require.GreaterOrEqual(t, s.replica.claimedAt, until)
}

func TestForcedPromotionAppliesThePromise(t *testing.T) {
	s := readingShard(t)
	s.primary.kill(true)
	s.replica.admin(core.Admin{Kind: core.AdminFailover, Mode: core.FailoverForce})
	s.awaitServing(s.replica)
}

// The replica would report the write under the earlier marker, and so rank below files that end at the new one.
func TestPromiseDoesNotCommitAWriteAfterAnUnappliedMarker(t *testing.T) {
	s := readingShard(t)
	marker := s.primary.data.marker
	s.call(s.w.procs[1], core.Admin{Kind: core.AdminBumpEpoch})
	s.w.run(s.w.p.T / 10)
	s.call(s.primary, core.Admin{Kind: core.AdminBumpEpoch})
	s.await("the primary appends a marker", func() bool { return s.primary.data.marker != marker })
	s.write()
	require.Equal(t, 1, s.copies())
}
