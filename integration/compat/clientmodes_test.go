//go:build integration

package compat

import (
	"bufio"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestBuiltInClientModes(t *testing.T) {
	t.Parallel()
	n, ours := proc.NewNode(t, "--repl-diskless-sync-delay", "0").Start(), linkAs(t, "redis-cli")
	n.Must("MSET", "a", "1", "b c", "12345")
	n.Must("RPUSH", "list", "x", "y")
	n.Must("ACL", "SETUSER", "weak", "on", ">p", "+ping")
	port := fmt.Sprintf("-p %d ", n.Port)

	t.Run("key summaries match redis-cli", func(t *testing.T) {
		summary := func(program, mode string) []string {
			_, text, found := strings.Cut(runClient(t, program, port+mode, "").Stdout, "- summary -")
			require.True(t, found)
			return strings.Split(text, "\n")
		}
		for _, mode := range []string{"--bigkeys", "--memkeys"} {
			require.ElementsMatch(t, summary(proc.Peers(t, "redis-cli")[0], mode), summary(ours, mode))
		}
	})
	t.Run("latency", func(t *testing.T) {
		require.Regexp(t, `^\d+,\d+,\d+\.\d\d,[1-9]\d*\n$`, runClient(t, ours, port+"--latency --csv -i 0.05", "").Stdout)
	})
	t.Run("stat reconnects", func(t *testing.T) {
		cmd := exec.Command(ours, strings.Fields(port+"--stat -i 0.01")...)
		out, err := cmd.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, proc.Start(cmd))
		defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
		lines := bufio.NewScanner(out)
		await := func(keys string) {
			for !strings.HasPrefix(lines.Text(), keys) {
				require.True(t, lines.Scan())
			}
		}
		await("3 ")
		n.Must("CLIENT", "KILL", "TYPE", "normal")
		n.Must("SET", "d", "1")
		await("4 ")
	})
	t.Run("a snapshot loads, and a failure keeps it", func(t *testing.T) {
		dir := t.TempDir()
		save := port + "--rdb " + filepath.Join(dir, "dump.rdb")
		require.Zero(t, runClient(t, ours, save, "").Status)
		require.Equal(t, 1, runClient(t, ours, save+" --user weak -a p", "").Status)
		files, _ := filepath.Glob(filepath.Join(dir, "*"))
		require.Len(t, files, 1)
		require.Equal(t, "12345", proc.NewNode(t, "--dir", dir).Start().Do("GET", "b c"))
	})
}
