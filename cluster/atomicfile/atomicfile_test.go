package atomicfile

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/disk/disktest"
)

const path = "/dir/file"

func writeNew[F disk.File](f F) error {
	_, err := io.WriteString(f, "new")
	return err
}

// replace replaces the content "old" on a disk on which the operation failing, if any, fails.
func replace(failing string, unsynced bool) (*disktest.Disk, error) {
	d := disktest.New()
	d.Unordered = true
	d.Put(path, []byte("old"))
	d.Fail(failing, syscall.EIO)
	return d, Write(Target{FS: d, Path: path, Temp: path + ".temp", Unsynced: unsynced}, d.Create, writeNew)
}

func TestNewContentSurvivesAPowerCut(t *testing.T) {
	d, err := replace("", false)
	require.NoError(t, err)
	require.Equal(t, "new", string(d.PowerCut(func(int) int { return 0 }).Content(path)))
}

func TestFailureLeavesOneWholeFile(t *testing.T) {
	for failing, want := range map[string]string{"create": "old", "write": "old", "sync": "old", "close": "old", "rename": "old", "syncdir": "new"} {
		d, err := replace(failing, false)
		require.ErrorIs(t, err, syscall.EIO, failing)
		require.Equal(t, []string{path}, d.Names(), failing)
		require.Equal(t, want, string(d.Content(path)), failing)
	}
}

func TestUnsyncedWriteDoesNotWaitForTheDisk(t *testing.T) {
	d, err := replace("", true)
	require.NoError(t, err)
	require.Equal(t, "new", string(d.Content(path)))
	require.Zero(t, d.Count("sync")+d.Count("syncdir"))
}

func TestTemporaryFileOfAnotherWriterIsKept(t *testing.T) {
	dir := t.TempDir()
	target := Target{FS: disk.OS{}, Path: filepath.Join(dir, "file"), Temp: filepath.Join(dir, "temp")}
	require.NoError(t, os.WriteFile(target.Temp, nil, 0o600))
	require.ErrorIs(t, Write(target, CreatePrivate, writeNew), fs.ErrExist)
	require.FileExists(t, target.Temp)
	require.NoFileExists(t, target.Path)
}
