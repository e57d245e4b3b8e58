//go:build integration

package system

import (
	"bytes"
	"io"
	"maps"
	"os"
	"path/filepath"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
)

// backupFormat is the encoding of a backup's files.
type backupFormat struct {
	compressed bool
	key        *age.X25519Identity // nil without encryption
}

func (w *world) newBackupFormat(compress, encrypt bool) (f backupFormat, flags []string) {
	f.compressed = compress
	if compress {
		flags = append(flags, "--compress")
	}
	if encrypt {
		var err error
		f.key, err = age.GenerateX25519Identity()
		require.NoError(w.t, err)
		flags = append(flags, "--encrypt-to", f.key.Recipient().String())
	}
	return f, flags
}

// readBackup decodes the shards without the tool's code, and returns their keys.
func (w *world) readBackup(b *takenBackup) keySet {
	files, err := filepath.Glob(filepath.Join(b.dir, "shard-*"))
	require.NoError(w.t, err)
	saved := keySet{}
	for _, file := range files {
		data, err := os.ReadFile(file)
		require.NoError(w.t, err)
		if b.format.key != nil {
			r, err := age.Decrypt(bytes.NewReader(data), b.format.key)
			require.NoError(w.t, err)
			data, err = io.ReadAll(r)
			require.NoError(w.t, err)
		}
		if b.format.compressed {
			data, err = zstd.DecodeTo(nil, data)
			require.NoError(w.t, err)
		}
		require.NoError(w.t, os.WriteFile(filepath.Join(b.dir, "decoded.rdb"), data, 0o600))
		maps.Copy(saved, w.readFiles(b.dir, "--dbfilename", "decoded.rdb", "--appendonly", "no"))
	}
	return saved
}
