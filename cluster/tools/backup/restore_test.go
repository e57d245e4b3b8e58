package backup

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/writer/writertest"
)

func TestARestoreFailsAfterEveryFault(t *testing.T) {
	const keys, size = 10, 60 << 10
	file := []byte("REDIS0009\xfe\x00")
	for i := range keys {
		file = append(file, 0, 1, byte('a'+i), 0x80)
		file = append(binary.BigEndian.AppendUint32(file, size), make([]byte, size)...)
	}
	path := filepath.Join(t.TempDir(), "dump.rdb")
	require.NoError(t, os.WriteFile(path, append(append(file, 0xff), make([]byte, 8)...), 0o600))
	s := new(session.Session)
	contents, _, err := openBackup(t.Context(), s, path, true)
	require.NoError(t, err)
	require.NoError(t, writertest.EachFault(func(c *writertest.Cluster, fault writertest.Fault) {
		result, err := restoreKeys(t.Context(), s, c.Cluster, contents, nil, RestoreOptions{}, new(Restorer))
		require.Equal(t, c.Failed(), err != nil, "%s: %v", fault, err)
		if err == nil {
			require.EqualValues(t, keys, result.Keys)
			require.Len(t, c.Data(), keys)
		}
	}))
}
