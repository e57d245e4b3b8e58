package filesys

import (
	"io/fs"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSpaceIsCountedInFragments(t *testing.T) {
	virtiofs := syscall.Statfs_t{Bsize: 1 << 20, Frsize: 4096, Blocks: 1000, Bfree: 300, Bavail: 200}
	require.Equal(t, Space{Total: 1000 * 4096, Free: 200 * 4096}, spaceOf(&virtiofs))

	space, err := Measure(t.TempDir())
	require.NoError(t, err)
	require.Positive(t, space.Total)
	_, err = Measure(t.TempDir() + "/missing")
	require.ErrorIs(t, err, fs.ErrNotExist)
}

func TestSyncDirSucceedsWhereDirectoriesCannotBeSynced(t *testing.T) {
	require.NoError(t, SyncDir("/proc")) // fsync returns EINVAL there
	require.ErrorIs(t, SyncUnsupported(t.Context().Done()), syscall.EINVAL)
	require.ErrorIs(t, SyncDir(t.TempDir()+"/missing"), fs.ErrNotExist)
}

func TestOnlyTwoSyncErrorsAreIgnored(t *testing.T) {
	ignored, closed := newIgnoredError(), make(chan struct{})
	close(closed)
	for _, errno := range []syscall.Errno{syscall.EIO, syscall.ENOSPC, syscall.EROFS, syscall.EDQUOT, syscall.ENOTSUP} {
		require.ErrorIs(t, ignored.filter(&fs.PathError{Err: errno}), errno)
	}
	require.NoError(t, ignored.wait(closed))
	require.NoError(t, ignored.filter(&fs.PathError{Err: syscall.EBADF}))
	require.NoError(t, ignored.filter(&fs.PathError{Err: syscall.EINVAL}))
	require.ErrorIs(t, ignored.wait(nil), syscall.EBADF)
}
