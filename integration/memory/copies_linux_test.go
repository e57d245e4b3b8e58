//go:build memory

package memory_test

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/integration/proc"
)

// tenfoldInSoak scales an amount of data.
func tenfoldInSoak(n int) int {
	if soak.Enabled() {
		return 10 * n
	}
	return n
}

// writePages writes about 120 MB in slot 0, or ten times as much, one kind of page after the other. They compress to about a fifth.
func writePages(n *proc.Node) {
	seed := uint64(1)
	if soak.Enabled() {
		seed = rand.Uint64()
	}
	n.T.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	for kind := range 60 {
		fields := make([]string, 2+r.IntN(60))
		for i := range fields {
			fields[i] = fmt.Sprintf(`</span><div class="%x">%x %x</div><span>`, r.Uint64(), r.Uint64(), r.Uint64())
		}
		for batch := range tenfoldInSoak(2) {
			write := []string{"MSET"}
			for i := range 400 {
				var page []byte
				for _, field := range fields {
					page = fmt.Append(append(page, field...), r.IntN(10_000))
				}
				write = append(write, fmt.Sprintf("{06S}%d:%d:%d", kind, batch, i), string(page))
			}
			n.Must(write)
		}
	}
}

// runTool runs a subcommand of sextant cluster, which must succeed.
func runTool(t *testing.T, timeout time.Duration, args ...string) {
	p := proc.Prepare(t, append([]string{proc.Binary(), "cluster"}, args...)...)
	p.Start()
	require.Zero(t, p.Code(timeout), args[0])
}

func TestCopiesOfCompressedDataAreNoLarger(t *testing.T) {
	c := proc.NewCluster(t, "--value-compression", "yes", "--save", "", "--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0",
		"--cluster-node-timeout", "60000")
	nodes := c.StartNodes(3)
	c.Create(0)
	first, second := nodes[0], nodes[1]
	const timeout = 10 * proc.Patience // the soak moves a gigabyte in each step
	first.Patience, second.Patience = timeout, timeout
	writePages(first)
	size := func(n *proc.Node) int { return n.Number("used_memory_dataset") + n.Number("mem_compression") }
	original, digest := size(first), first.Must("DEBUG", "DIGEST")
	require.Greater(t, first.Number("compression_saved_bytes"), 2*original)
	check := func(event string, n *proc.Node) {
		t.Logf("%s: %d KB of originally %d KB", event, size(n)>>10, original>>10)
		require.Less(t, size(n), original*11/10, event)
		require.Equal(t, digest, n.Must("DEBUG", "DIGEST"), event)
	}

	first.Must("SAVE")
	first.Restart()
	c.AwaitReady()
	check("restart", first)

	backup := filepath.Join(t.TempDir(), "backup")
	runTool(t, timeout, "backup", first.Addr(), backup)
	first.Must("FLUSHALL", "SYNC")
	first.AwaitInfo("compression_dictionaries", "0")
	runTool(t, timeout, "restore", first.Addr(), backup, "--yes")
	check("restore", first)

	runTool(t, timeout, "reshard", first.Addr(), "--from", first.ID, "--to", second.ID, "--slots", "1", "--yes")
	check("slot move", second)

	replica := c.Join(c.NewNode().Start(), second)
	replica.Patience = timeout
	replica.MustRetry("CLUSTER", "REPLICATE", second.ID)
	replica.AwaitInfo("master_link_status", "up")
	replica.AwaitCaughtUp(second)
	check("full sync", replica)
}
