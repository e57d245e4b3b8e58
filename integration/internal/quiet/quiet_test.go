package quiet

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyShortTimeoutsOnACrowdedMachineArePostponed(t *testing.T) {
	for _, c := range []struct {
		words              string
		crowded, postponed bool
	}{
		{"sextant --cluster-node-timeout 4999", true, true},
		{"--port 7000 --cluster-node-timeout 500 --save 1", true, true},
		{"sextant --cluster-node-timeout 5000", true, false},
		{"sextant --cluster-node-timeout", true, false},
		{"sextant --repl-timeout 1", true, false},
		{"sextant --cluster-node-timeout 4999", false, false},
	} {
		list := filepath.Join(t.TempDir(), "list")
		require.NoError(t, os.WriteFile(list, nil, 0o600))
		t.Setenv(listVariable, "")
		if c.crowded {
			t.Setenv(listVariable, list)
		}
		subtest := &recorder{TB: t}
		RequireFor(subtest, strings.Fields(c.words))
		require.Equal(t, c.postponed, subtest.skipped, c)

		want := ""
		if c.postponed {
			want = "TestParent " + packageDir + "\n"
		}
		lines, err := os.ReadFile(list)
		require.NoError(t, err)
		require.Equal(t, want, string(lines), c)
	}
}

// recorder is a subtest that only records a skip.
type recorder struct {
	testing.TB
	skipped bool
}

func (r *recorder) Name() string { return "TestParent/child" }

func (r *recorder) Skip(...any) { r.skipped = true }
