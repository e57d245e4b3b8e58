//go:build integration

package cluster

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// An import stands for a restore, because it keeps running until the test interrupts it.
func TestAnInterruptedToolLeavesThePreviousData(t *testing.T) {
	t.Parallel()
	g, source := newGrid(t, 3), startPeer(t, proc.Redis(t))
	g.formOurs(0)
	g.writeKeys("old", 20, 1)
	source.Must("SET", "new", "1")
	before, undoDir := contentsOf(t, g.Nodes...), filepath.Join(t.TempDir(), "it's here")
	require.NoError(t, os.Mkdir(undoDir, 0o700))
	// start returns once the keys are replaced and the tool's output is closed. It also returns the printed undo command.
	start := func(wrapper ...string) (_ *exec.Cmd, undo string) {
		argv := proc.Words(wrapper, proc.Binary(), "cluster", "import", g.Nodes[0].Addr(), "--from", source.Addr(), "--flush", "--yes",
			"--undo-dir", undoDir, "--max-pause", "20s")
		tool := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
		output, err := tool.StderrPipe()
		require.NoError(t, err)
		require.NoError(t, proc.Start(tool))
		for lines := bufio.NewScanner(output); !strings.Contains(lines.Text(), "Ready"); {
			require.True(t, lines.Scan(), "the import has ended")
			if _, command, ok := strings.Cut(lines.Text(), "load the previous data with: sextant "); ok {
				undo = command
			}
		}
		require.NoError(t, output.Close())
		return tool, undo
	}

	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGHUP} {
		tool, _ := start("env", "--default-signal=HUP")
		require.NoError(t, tool.Process.Signal(sig))
		require.NoError(t, tool.Process.Signal(syscall.SIGHUP))
		require.Error(t, tool.Wait())
		require.Equal(t, before, contentsOf(t, g.Nodes...), sig)
		g.awaitNoImport()
	}

	tool, undo := start()
	require.NoError(t, tool.Process.Kill())
	require.Error(t, tool.Wait())
	require.Regexp(t, `Delete 1 key and restore the backup of 2\S+\?`, g.MustRun("sh", "-c", `yes | "$0" `+undo, proc.Binary()))
	require.Equal(t, before, contentsOf(t, g.Nodes...))
	g.awaitNoImport()

	tool, _ = start("nohup")
	require.NoError(t, tool.Process.Signal(syscall.SIGHUP))
	require.NoError(t, tool.Process.Signal(syscall.SIGUSR1))
	require.NoError(t, tool.Wait())
	require.Equal(t, contentsOf(t, source), contentsOf(t, g.Nodes...))
}

func TestAnInterruptedMoveSaysWhereTheSlotsAre(t *testing.T) {
	t.Parallel()
	for _, verb := range []string{"reshard", "rebalance"} {
		t.Run(verb, func(t *testing.T) {
			t.Parallel()
			m := newSlotMove(t, 0, "--save", "")
			m.fillSlot(0, 3000, 10_000) // takes 30 seconds to move
			args := m.reshard(1)
			if verb == "rebalance" {
				args = []string{verb, m.source.Addr(), "--weight", m.source.ID + "=0"}
			}
			tool := proc.Prepare(t, proc.Words(proc.Binary(), "cluster", args, "--rate", "1", "--yes")...)
			tool.Start()
			m.source.AwaitInfo("slot_migrations_active", "1")
			tool.Signal(syscall.SIGINT)
			require.Equal(t, 1, tool.Code(proc.Patience))
			require.Contains(t, tool.Out.String(), "Every slot is whole on one shard")
		})
	}
}
