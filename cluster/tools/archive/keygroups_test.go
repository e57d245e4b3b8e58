package archive

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/rdb"
)

func TestKeysOfProposedGroupAreRestored(t *testing.T) {
	const record = `{"key_groups":{"seq":1,"change":{"groups":"b a"}}}`
	short := func(s string) string { return string(rune(len(s))) + s }
	dir := t.TempDir()
	w, err := Create(t.Context(), Location{Path: dir})
	require.NoError(t, err)
	w.Shards = []Shard{{Slots: Ranges{{0, 9999}}}}
	require.NoError(t, w.Store(t.Context(), 0, bytes.NewBufferString(twoKeys[:9]+"\xfa"+short(rdb.AuxMigration)+short(record)+twoKeys[9:])))
	_, err = w.Commit(t.Context())
	require.NoError(t, err)
	keys, err := readKeys(t, dir)
	require.NoError(t, err)
	require.Equal(t, "ba", keys)
}
