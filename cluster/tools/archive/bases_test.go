package archive

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// addShard adds a file with the text "whole" to the manifest of a base. It stores contents in that file, unless they are empty.
func addShard(t *testing.T, at Location, contents string) {
	m, err := readManifest(t.Context(), at)
	require.NoError(t, err)
	m.Shards, m.Unassigned = []Shard{{File: "a.rdb", Slots: allSlots, Bytes: 5, SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte("whole")))}}, Ranges{}
	text, err := json.Marshal(m)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(at.join(manifestName), text, 0o600))
	if contents != "" {
		require.NoError(t, os.WriteFile(at.join("a.rdb"), []byte(contents), 0o600))
	}
}

func TestADamagedBaseReplacesNoOther(t *testing.T) {
	for contents, want := range map[string]Tick{"": 105, "who": 105, "whale": 105, "whole": 115} {
		l := newTestLog(t, "bwbw")
		addShard(t, l.NewBase(Tick(115).End()), contents)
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

func TestAReaderNamesTheDeletionOfItsBase(t *testing.T) {
	l := newTestLog(t, "bw")
	at := l.NewBase(Tick(105).End())
	addShard(t, at, "whole")
	a, err := Open(t.Context(), at)
	require.NoError(t, err)
	require.NoError(t, os.Remove(at.join("a.rdb")))
	_, err = a.Verify(t.Context())
	require.NotContains(t, err.Error(), "--keep-for")
	require.NoError(t, deleteBackup(t.Context(), at))
	_, err = a.Verify(t.Context())
	require.ErrorContains(t, err, "--keep-for")
	require.ErrorIs(t, err, os.ErrNotExist)
}

func TestANewFileSystemCountsAsEmpty(t *testing.T) {
	at := Location{Path: t.TempDir()}
	require.NoError(t, os.Mkdir(at.join("lost+found"), 0o700))
	_, err := Create(t.Context(), at)
	require.NoError(t, err)
	require.Error(t, at.CheckEmpty(t.Context()))
}
