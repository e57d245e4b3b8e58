package replay

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

func TestProbes(t *testing.T) {
	x := new(Expiries)
	for _, c := range [][2]string{
		{"INCR k", ""},
		{"SET k 1 PXAT 5", ""},
		{"INCR k", "PEXPIRETIME k"},
		{"SET k 1 KEEPTTL", "PEXPIRETIME k"},
		{"SET k 1", ""},
		{"HPEXPIREAT k 5 FIELDS 1 f", "PEXPIRETIME k"},
		{"HINCRBY k f 1", "PEXPIRETIME k;HPEXPIRETIME k FIELDS 1 f"},
		{"HSETEX k KEEPTTL FIELDS 2 f 1 g 2", "PEXPIRETIME k;HPEXPIRETIME k FIELDS 2 f g"},
		{"HSETEX k PXAT 5 FIELDS 1 f 1", "PEXPIRETIME k"},
	} {
		var got []string
		for _, probe := range x.Probes(Step{Key: Key{Name: "k"}, Argv: strings.Fields(c[0])}) {
			got = append(got, strings.Join(probe, " "))
		}
		require.Equal(t, c[1], strings.Join(got, ";"), c[0])
	}
}

func TestMigrationRecordStopsImport(t *testing.T) {
	_, err := Table{}.Translate(0, strings.Fields("REPLCONF GETACK * sextant-migration {}"))
	require.ErrorIs(t, err, ErrSlotsMoving)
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
	table, x := Table{"HSETEX": 1, "XGROUP|CREATE": 2}, new(Expiries)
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
		effect, _ := table.Translate(0, got[0].Argv)
		for _, step := range effect.Steps {
			if step.Argv != nil {
				require.Contains(t, step.Argv, step.Key.Name)
				x.Probes(step)
			}
		}
	})
}
