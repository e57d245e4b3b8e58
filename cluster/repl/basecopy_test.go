package repl

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk"
)

func TestBaseIsNotCopiedFromAnOverwrittenFile(t *testing.T) {
	dir := t.TempDir()
	o := &Options{RDBPath: filepath.Join(dir, "dump.rdb"), TempDir: dir}
	received, err := createRDB(disk.OS{}, o, "sync-from", true)
	require.NoError(t, err)
	defer received.Close()
	_, err = received.Write([]byte("the received data"))
	require.NoError(t, err)
	verified, err := received.Info()
	require.NoError(t, err)
	require.NoError(t, received.rename(o.RDBPath))

	base, err := copyForBase(t.Context(), o, received, verified)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(o.RDBPath, []byte("other data"), 0o600))
	content, err := os.ReadFile(base)
	require.NoError(t, err)
	require.Equal(t, "the received data", string(content))

	_, err = copyForBase(t.Context(), o, received, verified)
	require.ErrorContains(t, err, "overwritten")
}
