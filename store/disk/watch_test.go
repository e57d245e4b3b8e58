package disk

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWatchReportsTheOldestUnfinishedCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w Watch
		expect := func(wantDir string, wantAge time.Duration) {
			dir, age := w.Oldest()
			assert.Equal(t, wantDir, dir)
			assert.Equal(t, wantAge, age)
		}
		first := w.begin("first")
		time.Sleep(time.Second)
		require.NoError(t, w.Do("second", func() error {
			time.Sleep(2 * time.Second)
			w.end(w.begin("short"))
			expect("first", 3*time.Second)
			w.end(first)
			expect("second", 2*time.Second)
			return nil
		}))
		expect("", 0)
	})
}

func TestWatchedFileKeepsTheOptimizationsOfItsBase(t *testing.T) {
	var w Watch
	f, err := w.FS(nil).Create(filepath.Join(t.TempDir(), "file"))
	require.NoError(t, err)
	f = Uncached(f)
	defer f.Close()
	var base File
	switch watched := f.(type) {
	case watchedVectorFile:
		base = watched.base
	case watchedFile:
		base = watched.base
		assert.NotImplements(t, (*VectorWriter)(nil), base)
	}
	assert.IsType(t, &uncachedFile{}, base)
	assert.Zero(t, w.LastSync())
	require.NoError(t, f.Sync())
	assert.NotZero(t, w.LastSync())
}

// listingFS replaces ReadDir.
type listingFS struct{ OS }

func (listingFS) ReadDir(string) ([]os.DirEntry, error) { return nil, errors.ErrUnsupported }

func TestWatchedFSListsTheDirectoriesOfItsBase(t *testing.T) {
	var w Watch
	_, err := w.FS(listingFS{}).ReadDir(t.TempDir())
	require.ErrorIs(t, err, errors.ErrUnsupported)
	_, err = w.FS(nil).ReadDir(t.TempDir())
	require.NoError(t, err)
}
