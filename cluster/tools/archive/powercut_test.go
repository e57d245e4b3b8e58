package archive

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk/disktest"
)

// memoryDisk is a localDisk that can lose its power. One goroutine uses it.
type memoryDisk struct{ *disktest.Disk }

func newMemoryDisk() memoryDisk {
	d := disktest.New()
	d.Unordered = true // as on a real disk, only the power cut shows a missing sync
	return memoryDisk{d}
}

func (d memoryDisk) renameNew(from, to string) error {
	if _, err := d.Size(to); err == nil {
		return fs.ErrExist
	}
	return d.Rename(from, to)
}

func TestStoredFileSurvivesAPowerCut(t *testing.T) {
	const path, content = "/backups/daily/file", "the content"
	contents := func() io.Reader { return strings.NewReader(content) }
	for name, write := range map[string]func(Storage) error{
		"Put":    func(s Storage) error { return s.Put(t.Context(), path, contents()) },
		"Create": func(s Storage) error { return s.Create(t.Context(), path, int64(len(content)), contents) },
	} {
		t.Run(name, func(t *testing.T) {
			d := newMemoryDisk()
			require.NoError(t, write(localStorage{d}))
			after := d.PowerCut(func(int) int { return 0 })
			require.Equal(t, []string{path}, after.Names())
			require.Equal(t, content, string(after.Content(path)))
			// The model has no directories, so only its log shows that their names are durable.
			require.Subset(t, d.Log(), []string{"syncdir /", "syncdir /backups"})
		})
	}
}

func TestLocalFilesAndNewDirectoriesArePrivate(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, Location{}.storage().Put(t.Context(), filepath.Join(root, "a/b/file"), strings.NewReader("")))
	for name, want := range map[string]fs.FileMode{"a": 0o700, "a/b": 0o700, "a/b/file": 0o600} {
		info, err := os.Stat(filepath.Join(root, name))
		require.NoError(t, err)
		require.Equal(t, want, info.Mode().Perm(), name)
	}
}
