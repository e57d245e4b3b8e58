package datadir

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk"
)

// readOnlyMount fails a removal before it looks for the file, as Linux does.
type readOnlyMount struct{ disk.OS }

func (readOnlyMount) Remove(string) error { return syscall.EROFS }

func TestOnlyAnExistingFileFailsToBeRemovedFromAReadOnlyMount(t *testing.T) {
	f, path := newFileSystem(readOnlyMount{}), filepath.Join(t.TempDir(), "record")
	require.NoError(t, f.removeDurably(path))
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	require.ErrorIs(t, f.removeDurably(path), syscall.EROFS)
}
