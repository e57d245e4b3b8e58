package replay

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/split"
	"github.com/sextantdb/sextant/resp"
)

func TestMigrationRecordStopsImport(t *testing.T) {
	_, err := Translate(nil, 0, strings.Fields("REPLCONF GETACK * sextant-migration {}"))
	require.ErrorIs(t, err, ErrSlotsMoving)
}

func TestRestoreOfANewerVersionIsCopied(t *testing.T) {
	for version, copied := range map[string]bool{"\x0c": false, "\x17": true, "\x50": false, "\x5a": true} {
		e, err := Translate(split.Table{"RESTORE": {SoleKey: 1}}, 0, []string{"RESTORE", "k", "0", "\x00\x01v" + version + "\x00checksum"})
		require.NoError(t, err)
		require.Equal(t, copied, e.Steps[0].Argv == nil, "%q", version)
	}
}

func TestRoundedJSONIsCopied(t *testing.T) {
	table := split.Table{"JSON.SET": {SoleKey: 1}, "JSON.NUMINCRBY": {SoleKey: 1}}
	for line, copied := range map[string]bool{
		"JSON.SET k $ [0.1] NX fpha FP16": true, "JSON.NUMINCRBY k $.a[0] 0.1": true,
		"JSON.SET k FPHA 1": false, "JSON.NUMINCRBY k $[0].a 0.1": false, "JSON.NUMINCRBY k $['a'] 0.1": false,
	} {
		e, err := Translate(table, 0, strings.Fields(line))
		require.NoError(t, err)
		require.Len(t, e.Steps, 1)
		require.Equal(t, copied, e.Steps[0].Argv == nil, line)
	}
}

func TestIrreproducibleSketchesAreCopied(t *testing.T) {
	table := split.Table{"TOPK.ADD": {SoleKey: 1}, "TDIGEST.ADD": {SoleKey: 1}, "CMS.MERGE": {SoleKey: 1}, "CMS.INCRBY": {SoleKey: 1}}
	for line, copied := range map[string]bool{"TOPK.ADD k a": true, "TDIGEST.ADD k 1": true, "CMS.MERGE k 1 other": true, "CMS.INCRBY k a 1": false} {
		e, err := Translate(table, 0, strings.Fields(line))
		require.NoError(t, err)
		require.Len(t, e.Steps, 1)
		require.Equal(t, Key{0, "k"}, e.Steps[0].Key)
		require.Equal(t, copied, e.Steps[0].Argv == nil, line)
	}
}

func TestExceptions(t *testing.T) {
	var x Exceptions
	for i, key := range []string{"a", "b", "a"} {
		x.MarkStale(Key{1, key})
		require.True(t, x.Skips(Key{1, key}, 1000))
		x.Copied(Key{1, key}, int64(10+10*i))
	}
	require.Positive(t, x.Advance(10))
	require.True(t, x.Skips(Key{1, "a"}, 30))
	require.False(t, x.Skips(Key{1, "a"}, 31))
	x.Rewind(20)
	require.Equal(t, []Key{{1, "a"}}, x.Stale())
	require.Zero(t, x.Advance(20))
}

// FuzzStream checks the offsets of a stream that ends within a command, and that each step's command names its key.
func FuzzStream(f *testing.F) {
	for _, line := range []string{"mset a 1 b 0123456789", "LMOVE a b LEFT LEFT", "COPY a b DB 0", "HSETEX a FXX FIELDS 1 f v", "XGROUP CREATE"} {
		f.Add(line)
	}
	table := split.Table{"HSETEX": {SoleKey: 1}, "XGROUP|CREATE": {SoleKey: 2}}
	f.Fuzz(func(t *testing.T, line string) {
		one := resp.AppendCommandStrings(nil, strings.Split(line, " ")...)
		var got []Command
		src := io.LimitReader(bytes.NewReader(bytes.Repeat(one, 3)), int64(3*len(one)-1))
		require.Error(t, Read(iotest.OneByteReader(src), 7, func(batch []Command) error {
			got = append(got, batch...)
			return nil
		}))
		require.Len(t, got, 2)
		require.EqualValues(t, 7+2*len(one), got[1].End)
		effect, _ := Translate(table, 0, got[0].Argv)
		for _, step := range effect.Steps {
			if step.Argv != nil {
				require.Contains(t, step.Argv, step.Key.Name)
			}
		}
	})
}
