package archive

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func TestMissingSlots(t *testing.T) {
	first, second := Shard{File: shardFile(0), Slots: Ranges{{0, 99}}}, Shard{File: shardFile(1), Slots: Ranges{{100, 16383}}}
	withSecondFile := []string{second.File}
	for name, c := range map[string]struct {
		manifest Manifest
		names    []string
		missing  int
	}{
		"complete":                {Manifest{Format: 1, Shards: []Shard{first, second}, Unassigned: Ranges{}}, withSecondFile, 0},
		"shard removed":           {Manifest{Format: 1, Shards: []Shard{first}, Unassigned: Ranges{}}, nil, 16284},
		"unassigned slots":        {Manifest{Format: 1, Shards: []Shard{first}, Unassigned: second.Slots}, nil, 0},
		"0.2.0, unassigned slots": {Manifest{Format: 1, Shards: []Shard{first}}, nil, 0},
		"0.2.0, unlisted file":    {Manifest{Format: 1, Shards: []Shard{first}}, withSecondFile, 16284},
		"0.2.0, gap in the files": {Manifest{Format: 1, Shards: []Shard{second}}, nil, 100},
		"redis-cli, primary down": {Manifest{Shards: []Shard{first}}, nil, 16284},
	} {
		missing := (&Archive{Manifest: c.manifest, names: c.names}).Missing()
		require.Equal(t, c.missing, missing.Len(), name)
	}
}

func TestOnlyTheFileOfOneShardHasUnlikelyGaps(t *testing.T) {
	for _, pattern := range []string{"%d", "key:%d", "user:%08d:name", "%x", "{tenant%d}:a", "{one}%d"} {
		for _, keys := range []int{0, 1, 10, 100, 1000, 100000} {
			var all, third slot.Set
			for i := range keys {
				s := slot.OfString(fmt.Sprintf(pattern, i))
				all.Add(s)
				if s < slot.Count/3 {
					third.Add(s)
				}
			}
			gaps := unlikelyGaps(&all)
			require.True(t, gaps.Empty(), "%d keys like %s", keys, pattern)
			gaps = unlikelyGaps(&third)
			if third.Len() >= 30 {
				require.True(t, gaps.Has(slot.Count/2), "a third of %d keys like %s", keys, pattern)
			}
		}
	}
}
