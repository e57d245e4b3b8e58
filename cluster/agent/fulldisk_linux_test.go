package agent

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
)

func TestWholeStateIsAppendedWhenTheDiskIsFull(t *testing.T) {
	path := saved(t, 0)
	saveOnFullDisk := func(records ...topology.Record) error {
		require.NoError(t, os.Symlink("/dev/full", path+".new"))
		s, _, err := openState(path, true)
		require.NoError(t, err)
		defer s.close()
		return s.save(&core.Save{All: true, Records: records})
	}
	for _, self := range []string{"me 2", "me 3"} {
		require.NoError(t, saveOnFullDisk(topology.Record{Key: "self", Value: self}, topology.Record{Key: "voter", Value: "v"}))
		got, loaded, err := reopen(path, true)
		require.NoError(t, err)
		require.Equal(t, map[string]string{"self": self, "voter": "v"}, got)
		require.Equal(t, uint64(1), loaded.Generation)
	}
	for i, protocol := range []string{"2", ""} {
		require.NoError(t, saveOnFullDisk(topology.Record{Key: "self", Value: "me 4"}, topology.Record{Key: topology.ProtocolKey, Value: protocol}))
		got, _, err := reopen(path, true)
		require.NoError(t, err)
		require.Equal(t, protocol, got[topology.ProtocolKey])
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Contains(t, string(text), fmt.Sprintf(" sextant-cluster %d 1\n", 2-i))
	}
}

// A prefix of the whole state could name a new voter set without its registers, or a new identity with the old votes.
func TestTornWholeStateOnAFullDiskIsDropped(t *testing.T) {
	path := saved(t, 1)
	require.NoError(t, os.Symlink("/dev/full", path+".new"))
	s, old, err := openState(path, true)
	require.NoError(t, err)
	var unsynced []byte
	s.wrote = func(int, bool) {
		unsynced, err = os.ReadFile(path)
		require.NoError(t, err)
	}
	require.NoError(t, s.save(&core.Save{All: true, Records: []topology.Record{{Key: "self", Value: "other"}, {Key: "voter", Value: "v"}}}))
	s.close()
	require.Greater(t, len(unsynced), old.Keep)
	for cut := old.Keep; cut <= len(unsynced); cut++ {
		loaded, err := topology.Decode(unsynced[:cut], true)
		require.NoError(t, err)
		require.Equal(t, old.Records, loaded.Records, "cut at %d", cut)
		require.Equal(t, old.Keep, loaded.Keep)
	}
}
