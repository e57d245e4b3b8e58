package datadir

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A forced shutdown saves after a full sync, before the AOF has its new base.
func TestSnapshotThatSupersedesTheAOFIsNoRestore(t *testing.T) {
	v := Settings{
		Dir: "/data", DBFilename: "dump.rdb", AppendDirname: "aof", AppendFilename: "log", StateFile: "/nodes.conf", Cluster: true, AppendOnly: true,
	}
	disk, p := newCrashDisk(), &promises{kept: []generation{{}}, exports: []string{""}}
	require.NoError(t, disk.Mkdir(v.Dir))
	s, _ := start(t, disk, v, p)
	s.write()
	s.fullSync()
	s.must(s.files.Save(t.Context()))
	s.shutDown()

	s, recovery := start(t, disk, v, p)
	defer s.close()
	require.EqualValues(t, 2, s.store.TotalKeys())
	require.Zero(t, recovery.RestoredFrom)
}
