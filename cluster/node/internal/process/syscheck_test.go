package process

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// What the machine should be told before it serves.
func TestCheckSystem(t *testing.T) {
	t.Parallel()
	check := func(files uint64, settings map[string]string) (int, string) {
		root := t.TempDir()
		for name, value := range settings {
			require.NoError(t, os.MkdirAll(filepath.Join(root, filepath.Dir(name)), 0o755))
			require.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(value+"\n"), 0o644))
		}
		var out strings.Builder
		return CheckSystem(System{root: root, files: files}, &out), out.String()
	}
	const fine = "[slow-clocksource]...OK\n[overcommit]...OK\n[tcp-backlog]...OK\n[open-files]...OK\n"
	code, out := check(1<<20, nil) // nothing is known
	require.Equal(t, 0, code)
	require.Equal(t, fine, out)
	code, out = check(1<<20, map[string]string{clocksourceFile: "tsc", somaxconnFile: "4096", overcommitFile: "1"})
	require.Equal(t, 0, code)
	require.Equal(t, fine, out)
	code, out = check(1024, map[string]string{clocksourceFile: "hpet", somaxconnFile: "128", overcommitFile: "2"})
	require.Equal(t, 1, code)
	require.Equal(t, 4, strings.Count(out, "...WARNING:\n"))
	require.Contains(t, out, "The TCP backlog setting of 511 cannot be enforced because /proc/sys/net/core/somaxconn is set to the lower value of 128.")
}
