//go:build integration

package system

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/testclock"
	"github.com/sextantdb/sextant/integration/proc"
)

func TestWrongClocks(t *testing.T) {
	t.Parallel()
	program := testclock.Binary(t)
	for name, play := range map[string]func(*testing.T, string){
		"archive and standby": stepClocksUnderAnArchive,
		"standby is skewed":   promoteASkewedStandby,
		"timeouts":            stepClockUnderTimeouts,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, program)
		})
	}
}

func startClusterTool(t *testing.T, program string, c *testclock.Clock, args ...string) *proc.Process {
	p := proc.Prepare(t, proc.Words(program, "cluster", args)...)
	p.Env = []string{c.Env()}
	p.Start()
	return p
}

func awaitOutput(t *testing.T, p *proc.Process, text string, count int) {
	proc.Await(t, text, func() bool { return strings.Count(p.Out.String(), text) >= count })
}

// stepClocksUnderAnArchive sets a primary back to 1970 and the archiver a month ahead. Then all nodes run ten minutes ahead, and are
// lost. The clients must notice nothing until then, and both a restore and the standby must have the right transfers.
func stepClocksUnderAnArchive(t *testing.T, program string) {
	var clocks []*testclock.Clock
	w := newWorld(t, setup{shape: sixNodes, disk: snapshots, endpoint: true, loops: 2, timeout: 2 * time.Second, prepare: func(n *proc.Node) {
		clocks = append(clocks, testclock.New(t))
		n.Program, n.Env = program, append(n.Env, clocks[len(clocks)-1].Env())
	}})
	step := func(offset time.Duration, nodes ...*node) {
		w.log(fmt.Sprint("set the clocks of ", nodes, " off by ", offset))
		for i, n := range w.nodes {
			if len(except(nodes, n)) < len(nodes) {
				clocks[i].Set(offset)
			}
		}
	}
	b, dir, archiverClock := w.startBank(), t.TempDir(), testclock.New(t)
	standby, endpoint := newTarget(t, 2)
	archiver := startClusterTool(t, program, archiverClock, "backup", w.nodes[0].announced, dir, "--follow", "--keep-for", "60d", "--max-pause", "5s")
	awaitOutput(t, archiver, "saved the base", 1)
	follower := startClusterTool(t, program, testclock.New(t), "restore", standby.Nodes[0].Addr(), dir, "--follow", "--yes")
	awaitCopy := func(mark string) {
		w.read(w.nodes[0].entry, "SET", "mark", mark)
		proc.Await(t, "the standby has "+mark, func() bool { return proc.Send(endpoint, standby.Client, []string{"GET", "mark"})[0].Text() == mark })
	}
	awaitCopy("first")
	early := time.Now().Truncate(100 * time.Millisecond)
	time.Sleep(500 * time.Millisecond) // the bank makes transfers that a restore must leave out
	awaitCopy("second")

	replica := w.groups[0][1]
	step(time.Hour, replica)
	for _, words := range [][]string{{"status"}, {"check"}, {"failover", "--dry-run"}, {"rebalance", "--dry-run"}} {
		out, err := proc.Run(w.tool(append(words, w.groups[0][0].announced)...)...)
		require.NoError(t, err, out)
		require.Regexp(t, `\[WARNING\] the clock of `+replica.announced+` is (1h0m0s|59m5\ds) ahead`, out)
	}
	step(0, replica)

	step(-time.Since(time.Unix(3600, 0)), w.nodes...)
	awaitOutput(t, archiver, "saved the base", 2)
	step(0, w.nodes...)
	archiverClock.Set(30 * 24 * time.Hour)
	awaitOutput(t, follower, "needs a new copy", 1)
	step(10*time.Minute, w.nodes...)
	w.endRound()

	w.traffic.running.Lock()
	defer w.traffic.running.Unlock()
	surviving := b.audit(w, w.nodes[0].entry, "the source")
	awaitCopy("last")
	archiver.Kill()
	w.crash(w.nodes...)
	out := standby.Tool("promote", standby.Nodes[0].Addr(), dir, "--force", "--yes", "--timeout", "1m")
	require.Contains(t, out, "will live that much longer")
	w.read(endpoint, "SET", "mark", "promoted")
	require.Equal(t, surviving, b.audit(w, endpoint, "the promoted standby"))

	archiver = startClusterTool(t, program, testclock.New(t), "backup", standby.Nodes[0].Addr(), dir, "--follow", "--max-pause", "5s")
	awaitOutput(t, archiver, "saved the base", 1)
	target, restored := newTarget(t, 1)
	restore := func(at string) (string, error) {
		return proc.Run(w.tool("restore", target.Nodes[0].Addr(), dir, "--time", at, "--flush", "--no-undo", "--yes")...)
	}
	out, err := restore(early.Format(time.RFC3339Nano))
	require.NoError(t, err, out)
	b.judgeTime(w, early, b.audit(w, restored, "the restore"), surviving)
	out, err = restore(early.Add(-time.Hour).Format(time.RFC3339Nano))
	require.Error(t, err, out)
	require.Contains(t, out, "clock was behind")
	proc.Await(t, "the new generation can be restored", func() bool {
		_, err := restore("latest")
		return err == nil
	})
	require.Equal(t, "promoted", w.read(restored, "GET", "mark").Text())
}

// promoteASkewedStandby promotes a standby whose primaries are an hour apart. The archive continues once they agree.
func promoteASkewedStandby(t *testing.T, program string) {
	active, _ := newTarget(t, 1)
	dir, fast, right := t.TempDir(), testclock.New(t), testclock.New(t)
	standby, _ := newTarget(t, 2)
	n := standby.Nodes[1]
	standby.Kill(n)
	n.Program, n.Env = program, append(n.Env, fast.Env())
	fast.Set(time.Hour)
	standby.Start(n)
	standby.AwaitReady()
	active.Nodes[0].Must("SET", "a", 1)
	awaitOutput(t, startClusterTool(t, program, right, "backup", active.Nodes[0].Addr(), dir, "--follow", "--max-pause", "5s"), "saved the base", 1)
	startClusterTool(t, program, right, "restore", standby.Nodes[0].Addr(), dir, "--follow", "--yes")
	n.AwaitReply("1", "GET", "a")
	require.Contains(t, standby.Tool("promote", n.Addr(), dir, "--force", "--yes", "--timeout", "1m"), "the clock of "+n.Addr())
	n.AwaitReply("2", "INCR", "a")
	active.Nodes[0].AwaitInfo("standby_role", "fenced")

	fast.Set(0)
	n.Must("INCR", "a")
	startClusterTool(t, program, right, "backup", n.Addr(), dir, "--follow", "--max-pause", "5s")
	startClusterTool(t, program, right, "restore", active.Nodes[0].Addr(), dir, "--follow", "--yes")
	active.Nodes[0].AwaitReply("3", "GET", "a")
}

func stepClockUnderTimeouts(t *testing.T, program string) {
	c, n := testclock.New(t), proc.NewNodeOf(t, program, "--save", "1 1", "--appendonly", "no")
	n.Env = append(n.Env, c.Env())
	n.Start()
	c.Set(-24 * time.Hour)
	n.Must("SET", "a", 1)
	n.AwaitInfo("rdb_changes_since_last_save", "0")
	require.InDelta(t, time.Now().Add(-24*time.Hour).Unix(), n.Number("rdb_last_save_time"), 600, "it is shown as a Unix time")
}
