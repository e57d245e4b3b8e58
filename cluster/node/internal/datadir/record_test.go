package datadir

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/shard"
)

func TestRetractingAProofKeepsAPendingRestore(t *testing.T) {
	v := Settings{Dir: t.TempDir(), Cluster: true, StateFile: t.TempDir() + "/nodes.conf", DBFilename: "dump.rdb"}
	d := &Dir{settings: func() Settings { return v }}
	d.lastRun = shutdownRecord{fs: newFileSystem(nil), record: shard.Record{Proof: "stamp", Departure: &shard.Departure{Fingerprint: "f", Led: 3}}}
	require.NoError(t, d.DropProof())
	text, err := os.ReadFile(recordPath(v))
	require.NoError(t, err)
	require.JSONEq(t, `{"appendonly":false,"fingerprint":"f","led":3,"unchanged":0,"offset":0}`, string(text))
	require.NoError(t, d.DropDeparture())
	require.NoFileExists(t, recordPath(v))
}
