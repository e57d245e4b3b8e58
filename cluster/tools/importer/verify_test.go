package importer

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

func TestReplayEndsForKeysThatDiffer(t *testing.T) {
	f := newFollower(&sourceShard{primary: new(session.Remote)}, new(targetWriter), new(ImportOptions), nil)
	replayedAfterRepair := func(name string, r *recheck) bool {
		key := replay.Key{Name: name}
		f.verification = &verification{recheck: r}
		require.NoError(t, f.repair(expectation{key: key}))
		return f.withCopies([]replay.Step{{Key: key, Argv: []string{"INCR", name}}})[0].Argv != nil
	}
	require.True(t, replayedAfterRepair("a", nil))
	require.False(t, replayedAfterRepair("a", nil))
	require.False(t, replayedAfterRepair("b", new(recheck)))
	require.ErrorContains(t, f.repair(expectation{key: replay.Key{Name: "b"}, repaired: true}), "still differs")
}

func TestAVectorSetThatIsDeletedDuringItsComparisonNeedsNoRepair(t *testing.T) {
	f := newFollower(&sourceShard{primary: new(session.Remote)}, new(targetWriter), new(ImportOptions), nil)
	f.verification = new(verification)
	key := replay.Key{Name: "v"}
	f.vectors.observe(replay.Step{Key: key, Argv: []string{"VADD"}}, false)
	want := expectation{key: key, vectorSet: true}
	f.vectors.observe(replay.Step{Key: key, Argv: []string{"UNLINK"}}, false)

	other := rdb.Dumper{}.AppendDump(nil, &value.Value{Type: value.String, Encoding: value.Raw})
	require.NoError(t, f.compare(want, []resp.Value{{Kind: resp.KindBulk, Str: other}, {Kind: resp.KindInt, Int: -1}}, 0))
	require.Zero(t, f.status.Repaired)
	require.Equal(t, []replay.Key{key}, f.exceptions.Stale())
}

func TestRecheckStartsWithTheRecordedKeys(t *testing.T) {
	var f follower
	for db, name := 0, strings.Repeat("k", 1<<20); f.changes.Overflow == nil; db++ {
		f.changes.Add(replay.Key{DB: db, Name: name})
	}
	recorded := f.changes.Len()
	require.NoError(t, f.startPass(t.Context(), new(recheck)))
	require.Len(t, f.verification.keys, recorded)
	f.abandonVerification()
	require.Equal(t, recorded, f.changes.Len())
	require.NotNil(t, f.changes.Overflow)
}
