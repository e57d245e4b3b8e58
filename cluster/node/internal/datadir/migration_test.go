package datadir

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestExportLogIsPrivateUnlessTheOperatorChangesItsMode(t *testing.T) {
	f := MigrationFiles{Dir: &Dir{fs: newFileSystem(nil), exports: t.TempDir() + "/nodes.conf.exports"}}
	for _, want := range []os.FileMode{0o600, 0o640} {
		require.NoError(t, f.WriteExports([]byte("text")))
		info, err := os.Stat(f.Dir.exports)
		require.NoError(t, err)
		require.Equal(t, want, info.Mode().Perm())
		require.NoError(t, os.Chmod(f.Dir.exports, 0o640))
	}
}
