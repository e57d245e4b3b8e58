package archive

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func TestMissingSlots(t *testing.T) {
	first, second := Shard{File: shardFile(0), Slots: Ranges{{0, 99}}}, Shard{File: shardFile(1), Slots: Ranges{{100, 16383}}}
	withSecondFile := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(withSecondFile, second.File), nil, 0o600))
	for name, c := range map[string]struct {
		manifest Manifest
		dir      string
		missing  int
	}{
		"complete":                {Manifest{Format: 1, Shards: []Shard{first, second}, Unassigned: Ranges{}}, withSecondFile, 0},
		"shard removed":           {Manifest{Format: 1, Shards: []Shard{first}, Unassigned: Ranges{}}, t.TempDir(), 16284},
		"unassigned slots":        {Manifest{Format: 1, Shards: []Shard{first}, Unassigned: second.Slots}, t.TempDir(), 0},
		"0.2.0, unassigned slots": {Manifest{Format: 1, Shards: []Shard{first}}, t.TempDir(), 0},
		"0.2.0, unlisted file":    {Manifest{Format: 1, Shards: []Shard{first}}, withSecondFile, 16284},
		"0.2.0, gap in the files": {Manifest{Format: 1, Shards: []Shard{second}}, t.TempDir(), 100},
		"redis-cli, primary down": {Manifest{Shards: []Shard{first}}, t.TempDir(), 16284},
	} {
		missing := (&Archive{Manifest: c.manifest, dir: c.dir}).Missing()
		require.Equal(t, c.missing, missing.Len(), name)
	}
}

func TestOnlyTheFileOfOneShardHasUnlikelyGaps(t *testing.T) {
	for _, pattern := range []string{"%d", "key:%d", "user:%08d:name", "%x", "{tenant%d}:a", "{one}%d"} {
		for _, keys := range []int{0, 1, 10, 100, 1000, 100000} {
			var all, third slot.Set
			for i := range keys {
				s := slot.OfString(fmt.Sprintf(pattern, i))
				if all.Add(s); s < slot.Count/3 {
					third.Add(s)
				}
			}
			gaps := unlikelyGaps(&all)
			require.True(t, gaps.Empty(), "%d keys like %s", keys, pattern)
			if gaps = unlikelyGaps(&third); third.Len() >= 30 {
				require.True(t, gaps.Has(slot.Count/2), "a third of %d keys like %s", keys, pattern)
			}
		}
	}
}
