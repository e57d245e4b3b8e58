package archive

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

// twoKeys is an RDB file without a CRC: b=1 in slot 3300 and a=2 in slot 15495.
const twoKeys = "REDIS0009\xfe\x00" + "\x00\x01b\x011" + "\x00\x01a\x012" + "\xff\x00\x00\x00\x00\x00\x00\x00\x00"

func writeBackup(t testing.TB) (dir string, manifest []byte) {
	dir = t.TempDir()
	w, err := Create(t.Context(), Location{Path: dir})
	require.NoError(t, err)
	w.Shards = []Shard{{Slots: Ranges{{0, 9999}}}}
	require.NoError(t, w.Store(t.Context(), 0, bytes.NewBufferString(twoKeys)))
	require.NoError(t, w.StoreShared(t.Context(), []Item{{Value: "on"}}))
	_, err = Open(t.Context(), Location{Path: dir})
	require.ErrorContains(t, err, "did not finish")
	_, err = w.Commit(t.Context())
	require.NoError(t, err)
	manifest, err = os.ReadFile(filepath.Join(dir, manifestName))
	require.NoError(t, err)
	return dir, manifest
}

func readKeys(t *testing.T, path string) (keys string, err error) {
	a, err := Open(t.Context(), Location{Path: path})
	if err != nil {
		return "", err
	}
	c, err := a.Verify(t.Context())
	if err != nil {
		return "", err
	}
	require.NoError(t, c.EachKey(t.Context(), func(_ slot.Slot, rec *rdb.Record) error {
		keys += string(rec.Key)
		return nil
	}), "a verified backup can be read")
	return keys, nil
}

func TestOnlyOwnedKeysAreRestored(t *testing.T) {
	dir, _ := writeBackup(t)
	for path, want := range map[string]string{dir: "b", filepath.Join(dir, "shard-000.rdb"): "ba"} {
		keys, err := readKeys(t, path)
		require.NoError(t, err)
		require.Equal(t, want, keys)
	}
}

func TestKeysOfVisitsAKeyInTransitOnce(t *testing.T) {
	w, err := Create(t.Context(), Location{Path: t.TempDir()})
	require.NoError(t, err)
	w.Shards = []Shard{{Slots: Ranges{{10000, 16383}}, Importing: Ranges{{3300, 3300}}}, {Slots: Ranges{{0, 9999}}}}
	require.NoError(t, w.Store(t.Context(), 0, bytes.NewBufferString(twoKeys)))
	require.NoError(t, w.Store(t.Context(), 1, bytes.NewBufferString(twoKeys)))
	all, err := w.Commit(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 1, all.InTransit)
	part, err := all.KeysOf(t.Context(), slot.SetOf(slot.Range{Last: 9999}), nil)
	require.NoError(t, err)
	require.EqualValues(t, 1, part.Keys)
}

func TestAnyDamageIsDetected(t *testing.T) {
	dir, _ := writeBackup(t)
	for i := range len(twoKeys) {
		flipped := []byte(twoKeys)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{flipped, flipped[:i], []byte(twoKeys + "x")} {
			require.NoError(t, os.WriteFile(filepath.Join(dir, "shard-000.rdb"), damaged, 0o600))
			_, err := readKeys(t, dir)
			require.ErrorContains(t, err, "shard-000.rdb")
		}
	}
}

func TestBadManifests(t *testing.T) {
	dir, manifest := writeBackup(t)
	for _, c := range [][3]string{
		{`"format": 1`, `"format": 3`, "reads formats 1 and 2"},
		{`"format": 1`, `"format": 2`, "no codec"},
		{sharedName, "../" + sharedName, "outside the backup"},
		{"shard-000", "../shard-000", "outside the backup"},
		{"shard-000", "gone", "no such file"},
		{" 9999", " 16384", "invalid slot ranges"},
		{" 9999", " 999", "the manifest says 1"},
		{`"shards": [`, `"shards": [{"file": "x", "slots": [[5, 5]]},`, "overlap"},
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, manifestName), bytes.Replace(manifest, []byte(c[0]), []byte(c[1]), 1), 0o600))
		_, err := readKeys(t, dir)
		require.ErrorContains(t, err, c[2])
	}
}

func FuzzManifest(f *testing.F) {
	dir, manifest := writeBackup(f)
	f.Add(manifest)
	f.Fuzz(func(t *testing.T, manifest []byte) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, manifestName), manifest, 0o600))
		_, _ = readKeys(t, dir)
	})
}

func FuzzSharedFile(f *testing.F) {
	dir, _ := writeBackup(f)
	path := filepath.Join(dir, sharedName)
	intact, err := os.ReadFile(path)
	require.NoError(f, err)
	f.Add(intact)
	f.Add([]byte("[]"))
	f.Fuzz(func(t *testing.T, text []byte) {
		require.NoError(t, os.WriteFile(path, text, 0o600))
		_, err := readKeys(t, dir)
		require.Equal(t, bytes.Equal(text, intact), err == nil)
	})
}

func TestAChangeAfterTheVerificationIsDetected(t *testing.T) {
	dir, _ := writeBackup(t)
	a, err := Open(t.Context(), Location{Path: dir})
	require.NoError(t, err)
	c, err := a.Verify(t.Context())
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "shard-000.rdb"), []byte(strings.Replace(twoKeys, "b\x011", "b\x017", 1)), 0o600))
	require.ErrorContains(t, c.EachKey(t.Context(), func(slot.Slot, *rdb.Record) error { return nil }), "has changed")
}
