package keygroup

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMoveCommitsOnlyAfterItsSingleCopy(t *testing.T) {
	groups, err := Add(nil, []string{"bull"})
	require.NoError(t, err)
	a, b := Offered(1, Offer{Shard: "a", Keys: 1}), Offered(1, Offer{Shard: "b", Keys: 1})
	olderRelease := func(r *Register) error {
		r.Head.Change.MoveTo, r.Offers, r.Ready = "", nil, []string{"a"}
		return nil
	}
	for name, c := range map[string]struct {
		ops              []Op
		ended, committed bool
	}{
		"all steps":                       {[]Op{a, b, BeginCopy(1), Copied(1)}, true, true},
		"an offer is missing":             {[]Op{a, a, BeginCopy(1), Copied(1)}, false, false},
		"votes instead of offers":         {[]Op{Vote(1, "a", nil), Vote(1, "b", nil)}, false, false},
		"release 0.4.0 has voted":         {[]Op{olderRelease, b, BeginCopy(1), Copied(1)}, false, false},
		"commit of a previous primary":    {[]Op{a, b, BeginCopy(1), BeginCopy(1), Copied(1)}, true, false},
		"claim after the commit":          {[]Op{a, b, BeginCopy(1), Copied(1), BeginCopy(1)}, true, true},
		"commit after the timeout":        {[]Op{a, b, BeginCopy(1), Vote(1, "", TimedOut()), Copied(1)}, true, false},
		"too many keys in all the shards": {[]Op{a, Offered(1, Offer{Shard: "b", Keys: maxMovedKeys}), BeginCopy(1), Copied(1)}, true, false},
	} {
		r := Register{Head: State{Seq: 1, Change: &Change{Groups: groups, Shards: []string{"a", "b"}, MoveTo: "bull"}}}
		for _, op := range c.ops {
			_ = op(&r) // a refused operation changes nothing
		}
		require.Equal(t, c.ended, r.Head.Change == nil, name)
		require.Equal(t, c.committed, r.Head.Groups.Equal(groups), name)
	}
}
