package importer

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

func TestAlteredDocumentsOfASnapshotAreNamed(t *testing.T) {
	document := func(key, text string) string {
		return "\x07\x01" + key + "\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03\x05" + string(rune(len(text))) + text + "\x00"
	}
	snapshot := "VALKEY080\xfe\x00" + document("a", "[1.50]") + document("b", "[25000000000000000001]") + "\xff" + strings.Repeat("\x00", 8)
	f := newFollower(&sourceShard{primary: new(session.Remote)}, new(targetWriter), new(ImportOptions), nil)
	f.target.Add(new(session.Remote), new(slot.SetOf(slot.Range{Last: slot.Count - 1})), 0)
	rec := new(rdb.Record)
	file := rdb.NewReader(strings.NewReader(snapshot), rdb.ReaderOptions{Databases: 1})
	for range 2 {
		require.NoError(t, file.Next(rec))
		f.store(replay.Key{Name: string(rec.Key)}, rec)
	}
	require.Equal(t, []string{`key "b" in database 0 is not copied exactly: at "/0", 25000000000000000001 becomes 2.5e19`}, f.altered.describeAll())

	rename, err := replay.Translate(nil, 0, []string{"RENAME", "b", "c"})
	require.NoError(t, err)
	require.Equal(t, []replay.Step{{Key: replay.Key{Name: "b"}}, {Key: replay.Key{Name: "c"}}}, f.withCopies(rename.Steps))
	f.store(replay.Key{Name: "b"}, nil)
	require.Empty(t, f.altered)
}

func TestTheLimitOfAlteredKeysAppliesToEachShard(t *testing.T) {
	shards := []ShardStatus{{Addr: "a", Altered: 1}, {Addr: "b", Altered: 2}, {Addr: "c"}}
	require.NoError(t, checkAltered(shards, 2))
	require.ErrorIs(t, checkAltered(shards, 1), errAltered)
}
