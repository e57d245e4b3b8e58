package config

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command/admin"
)

func TestNodeSpecificDirectivesExistAndAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/shared-state.md")
	require.NoError(t, err)
	for _, pattern := range nodeSpecific {
		require.True(t, slices.ContainsFunc(directives(), func(d *directive) bool { return matchesDirective(pattern, d.name) }), pattern)
		require.Contains(t, string(page), "`"+pattern+"`")
	}
}

// The shared state stores what CONFIG GET shows.
func TestSharedValuesCanBeSetAgain(t *testing.T) {
	c := newConfig(t.TempDir())
	for _, d := range c.table {
		if name, shared := c.Shared(d.name); shared {
			scratch := c.Scratch()
			require.Empty(t, SetShared(scratch, []admin.Param{{Name: name, Value: c.Value(name)}}, false), name)
			require.Equal(t, c.Value(name), scratch.Value(name))
		}
	}
}
