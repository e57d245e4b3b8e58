package arch

import (
	"go/ast"
	"go/types"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/disk/disktest"
)

// The released disk.FS does not require its readers to seek, and aof.Source then reads a file from its start for each offset. The
// compiler therefore accepts a wrapper that hides Seek. This test finds every implementation of Open, and tries it.
func TestEveryFileSystemOpensFilesThatSeek(t *testing.T) {
	fileSystems := map[string]disk.FS{
		"store/disk.OS":             disk.OS{},
		"store/disk.watchedFS":      new(disk.Watch).FS(nil),
		"store/disk/disktest.*Disk": disktest.New(),
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(fileSystems)), typesThatOpenFiles(t), "add the new file system to this test")
	for name, fs := range fileSystems {
		dir := t.TempDir()
		require.NoError(t, fs.Mkdir(dir))
		path := filepath.Join(dir, "file")
		file, err := fs.Create(path)
		require.NoError(t, err)
		_, err = io.WriteString(file, "head tail")
		require.NoError(t, err)
		require.NoError(t, file.Close())

		reader, _, err := fs.Open(path)
		require.NoError(t, err)
		seeker, ok := reader.(io.Seeker)
		require.True(t, ok, "%s hides Seek", name)
		_, err = seeker.Seek(5, io.SeekStart)
		require.NoError(t, err)
		rest, err := io.ReadAll(reader)
		require.NoError(t, err)
		assert.Equal(t, "tail", string(rest), name)
		require.NoError(t, reader.Close())
	}
}

// typesThatOpenFiles returns the types that declare the method Open of disk.FS.
func typesThatOpenFiles(t *testing.T) (found []string) {
	_, all := load(t)
	for dir, pkg := range all {
		for _, file := range pkg.files {
			for _, decl := range file.Decls {
				f, ok := decl.(*ast.FuncDecl)
				if !ok || f.Recv == nil || f.Name.Name != "Open" || f.Type.Params.NumFields() != 1 || f.Type.Results.NumFields() != 3 {
					continue
				}
				if types.ExprString(f.Type.Results.List[0].Type) == "io.ReadCloser" {
					found = append(found, dir+"."+types.ExprString(f.Recv.List[0].Type))
				}
			}
		}
	}
	return found
}
