package aofcheck

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/aof"
)

const manifest = "file a.1.incr.aof seq 1 type i\nfile a.2.incr.aof seq 2 type i\n"

// sealed returns a file with checksums, and the offsets behind its writes.
func sealed() (file []byte, ends []int) {
	var sum aof.Summer
	file = sum.Begin(nil, 7, 0)
	for _, write := range [][][]string{{{"SET", "a", "#CRCKEY:1"}}, {{"MULTI"}, {"INCR", "b"}, {"EXEC"}}, {{"FLUSHALL"}}} {
		start := len(file)
		for _, command := range write {
			file = resp.AppendCommandStrings(file, command...)
		}
		sum.Add(file[start:])
		file = sum.Seal(file)
		ends = append(ends, len(file))
	}
	return file, ends
}

func create(t *testing.T, first, second []byte) *AOF {
	dir := t.TempDir()
	for name, content := range map[string][]byte{"a.manifest": []byte(manifest), "a.1.incr.aof": first, "a.2.incr.aof": second} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	a, err := Open(filepath.Join(dir, "a.1.incr.aof"))
	require.NoError(t, err)
	require.Len(t, a.Files, 2, "one file stands for all")
	return a
}

func read(t *testing.T, dir, name string) []byte {
	content, err := os.ReadFile(filepath.Join(dir, name))
	require.NoError(t, err)
	return content
}

func check(t *testing.T, a *AOF, skipChecksums bool) Report {
	report, err := a.Check(skipChecksums)
	require.NoError(t, err)
	return report
}

func TestCheckKeepsTheWritesBeforeAFlippedBit(t *testing.T) {
	file, ends := sealed()
	a := create(t, file, file)
	require.Empty(t, check(t, a, false).Damaged())
	const checksumLine = 28
	for write := 1; write < len(ends); write++ {
		for at := ends[write-1]; at < ends[write]-checksumLine; at++ {
			flipped := bytes.Clone(file)
			flipped[at] ^= 4
			require.NoError(t, os.WriteFile(a.path(a.Files[0]), flipped, 0o600))
			damaged := check(t, a, false).Damaged()
			require.Len(t, damaged, 2, at)
			require.EqualValues(t, ends[write-1], damaged[0].Keep, at)
		}
	}
}

func TestRepairKeepsACopyAndLeavesNoGap(t *testing.T) {
	file, ends := sealed()
	torn := file[:bytes.Index(file, []byte("*1\r\n$4\r\nEXEC"))]
	a := create(t, torn, file)
	copied, err := a.Copy()
	require.NoError(t, err)
	require.NoError(t, a.Repair(check(t, a, false)))
	require.Equal(t, file[:ends[0]], read(t, a.Dir, a.Files[0]))
	require.Empty(t, read(t, a.Dir, a.Files[1]))
	require.Equal(t, torn, read(t, copied, a.Files[0]))
	require.Equal(t, file, read(t, copied, a.Files[1]))
	require.Equal(t, manifest, string(read(t, copied, a.Manifest)))
}

func TestAcceptedEditKeepsLaterWritesAndValues(t *testing.T) {
	file, _ := sealed()
	a := create(t, bytes.Replace(file, resp.AppendCommandStrings(nil, "FLUSHALL"), nil, 1), file)
	require.NotEmpty(t, check(t, a, false).Damaged())
	require.NoError(t, a.Repair(check(t, a, true)))
	report := check(t, a, false)
	require.Empty(t, report.Damaged())
	require.Equal(t, []int64{4, 5}, []int64{report[0].Commands, report[1].Commands})
	require.Contains(t, string(read(t, a.Dir, a.Files[0])), "\n#CRCKEY:1\r")
}

func FuzzRepair(f *testing.F) {
	file, _ := sealed()
	f.Add(file[:len(file)-40], false)
	f.Add(append(file, 0, 0), true)
	f.Fuzz(func(t *testing.T, content []byte, skipChecksums bool) {
		a := create(t, content, nil)
		if report, err := a.Check(skipChecksums); err == nil {
			require.NoError(t, a.Repair(report))
			require.Empty(t, check(t, a, false).Damaged())
		}
	})
}
