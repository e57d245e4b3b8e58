package archive

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestABaseWithoutItsFilesReplacesNoOther(t *testing.T) {
	for contents, want := range map[string]Tick{"": 105, "who": 105, "whole": 115} {
		l := newTestLog(t, "bwbw")
		at := l.NewBase(Tick(115).End())
		m, err := readManifest(t.Context(), at)
		require.NoError(t, err)
		m.Shards, m.Unassigned = []Shard{{File: "a.rdb", Slots: allSlots, Bytes: 5}}, Ranges{}
		text, err := json.Marshal(m)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(at.join(manifestName), text, 0o600))
		if contents != "" {
			require.NoError(t, os.WriteFile(at.join("a.rdb"), []byte(contents), 0o600))
		}
		bases, err := l.Bases(t.Context())
		require.NoError(t, err)
		require.NoError(t, l.Prune(t.Context(), bases, l.head.Tick, l.head.Seq))
		_, timeline := l.windows()
		require.Equal(t, want, TickBefore(timeline.Restorable[0].From), contents)
		current, err := l.Current(t.Context(), bases, &l.head)
		require.NoError(t, err)
		require.Equal(t, want, current.Tick, contents)
	}
}
