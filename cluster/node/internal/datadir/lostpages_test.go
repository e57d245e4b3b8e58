package datadir

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// forgetfulFile has pages that are clean in the cache, but not on the disk. A sync writes only what was written since.
type forgetfulFile struct {
	cache, disk []byte
	dirty       [][2]int64
	firstCached int64
	diskReads   int
	syncErr     error
}

func (f *forgetfulFile) ReadAt(p []byte, offset int64) (int, error) {
	return copy(p, f.cache[offset:]), nil
}

func (f *forgetfulFile) WriteAt(p []byte, offset int64) (int, error) {
	f.dirty = append(f.dirty, [2]int64{offset, offset + int64(len(p))})
	return copy(f.cache[offset:], p), nil
}

func (f *forgetfulFile) Sync() error {
	for _, r := range f.dirty {
		if f.syncErr == nil {
			copy(f.disk[r[0]:r[1]], f.cache[r[0]:])
		}
	}
	f.dirty = nil
	return f.syncErr
}

func (f *forgetfulFile) cached(offset int64, length int) bool {
	return offset+int64(length) > f.firstCached
}

func (f *forgetfulFile) readDisk(offset int64) ([]byte, error) {
	f.diskReads++
	return f.disk[offset:min(offset+compareBytes, int64(len(f.disk)))], nil
}

func withHole(size, at int) *forgetfulFile {
	f := &forgetfulFile{cache: bytes.Repeat([]byte("x"), size), firstCached: 2 * compareBytes}
	f.disk = slices.Clone(f.cache)
	clear(f.disk[at : at+4096])
	return f
}

func TestLostPagesReachTheDisk(t *testing.T) {
	const size = 4*compareBytes + 5000
	for at, want := range map[int]int64{2 * compareBytes: compareBytes, size - 4096: 5000} {
		f := withHole(size, at)
		rewritten, err := rewriteLostPages(f, size)
		require.NoError(t, err)
		assert.Equal(t, want, rewritten)
		assert.True(t, bytes.Equal(f.cache, f.disk))
		assert.Equal(t, 3, f.diskReads, "what is not cached cannot differ")
	}
}

func TestLostPagesThatCannotBeWrittenAreAnError(t *testing.T) {
	f := withHole(3*compareBytes, 2*compareBytes)
	f.syncErr = syscall.EIO
	_, err := rewriteLostPages(f, 3*compareBytes)
	require.ErrorIs(t, err, syscall.EIO)
}

func TestIntactFileIsNotWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.1.incr.aof")
	require.NoError(t, os.WriteFile(path, bytes.Repeat([]byte("abc"), compareBytes/2+1), 0o600))
	rewritten, err := withCachedFile(path, rewriteLostPages)
	require.NoError(t, err)
	assert.Zero(t, rewritten)
}

func TestIncrementalFilesAreComparedOnlyAfterAnUncleanExit(t *testing.T) {
	for _, always := range []bool{false, true} {
		v := Settings{
			Dir: "/", DBFilename: "dump.rdb", AppendDirname: "aofdir", AppendFilename: "a.aof", StateFile: "/nodes.conf",
			AppendOnly: true, FsyncAlways: always,
		}
		s, _ := start(t, newCrashDisk(), v, &promises{kept: []generation{{}}, exports: []string{""}})
		compared := func() (paths []string) {
			s.must(s.repairIncrementalFiles(func(path string) (int64, error) {
				paths = append(paths, path)
				return 0, nil
			}))
			return paths
		}
		s.write()
		assert.Equal(t, []string{"/aofdir/a.aof.1.incr.aof"}, compared())
		s.shutDown()
		assert.Empty(t, compared())
	}
}
