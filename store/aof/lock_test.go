package aof

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLockReportsThatItIsNotHeld(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, ".d.f.lock"), 0o700)) // not even root can open it for writing
	var warning error
	require.NoError(t, new(Lock).AcquireOrWarn(dir, "d", "f", func(err error) { warning = err }))
	require.ErrorContains(t, warning, ".d.f.lock")
}

func TestLockFileBelongsToTheOwnerOfTheAOF(t *testing.T) {
	dir, owner := t.TempDir(), os.Getuid()
	if owner == 0 {
		owner = 65532
	}
	require.NoError(t, os.Mkdir(filepath.Join(dir, "d"), 0o700))
	require.NoError(t, os.Chown(filepath.Join(dir, "d"), owner, -1))
	var l Lock
	require.NoError(t, l.Acquire(dir, "d", "f"))
	defer l.Release()
	var file syscall.Stat_t
	require.NoError(t, syscall.Stat(filepath.Join(dir, ".d.f.lock"), &file))
	require.EqualValues(t, owner, file.Uid)
}
