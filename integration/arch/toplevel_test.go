package arch

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestTopLevelIsFixed ignores directories without Go or Markdown files, which hold the output of builds and local clusters.
func TestTopLevelIsFixed(t *testing.T) {
	root := filepath.Join("..", "..")
	entries, err := os.ReadDir(root)
	require.NoError(t, err)
	var trees []string
	for _, entry := range entries {
		name := entry.Name()
		assert.NotEqual(t, ".go", filepath.Ext(name), "%s: the root is not a package", name)
		if entry.IsDir() && !strings.HasPrefix(name, ".") && hasSources(t, filepath.Join(root, name)) {
			trees = append(trees, name)
		}
	}
	assert.ElementsMatch(t, strings.Fields("cmd cluster store resp bus scripts integration docs"), trees,
		"put a new package in one of these trees, by its job")
}

func hasSources(t *testing.T, dir string) bool {
	found := false
	err := filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
		if ext := filepath.Ext(path); ext == ".go" || ext == ".md" {
			found = true
			return filepath.SkipAll
		}
		return err
	})
	require.NoError(t, err)
	return found
}
