//go:build integration

package recovery

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestCheckAOFRepairsWhatTheServerRefuses(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--appendonly", "yes", "--appendfsync", "always", "--save", "").Start()
	checkAOF := func(flags ...string) (string, error) {
		return proc.Run(append([]string{proc.Binary(), "check-aof", n.Path("appendonlydir")}, flags...)...)
	}
	for _, key := range []string{"first", "second", "third"} {
		n.Must("SET", key, "1")
	}
	_, err := checkAOF("--fix", "--yes")
	require.ErrorContains(t, err, "exit status 1", "the server is running")
	n.Stop()
	out, err := checkAOF()
	require.NoError(t, err, out)

	const file = "appendonlydir/appendonly.aof.1.incr.aof"
	n.WriteFile(file, strings.Replace(n.ReadFile(file), "second", "sekond", 1))
	require.NotZero(t, n.Launch().ExitCode())
	out, err = checkAOF()
	require.Error(t, err)
	require.Contains(t, out, "checksum mismatch")
	out, err = checkAOF("--fix", "--yes")
	require.NoError(t, err, out)
	require.Equal(t, []string{"first"}, n.Start().MustReply("KEYS", "*").Texts())
}

func TestRepairedPrimaryYieldsToAnIntactReplica(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t, "--appendonly", "yes", "--appendfsync", "always", "--save", "", "--repl-diskless-sync-delay", "0")
	c.StartNodes(6)
	c.Create(1)
	c.AwaitReady()
	primary := c.Nodes[0]
	replica := c.Nodes[slices.IndexFunc(c.Nodes, func(n *proc.Node) bool { return n.Replicates(primary) })]
	for _, key := range []string{"{b}first", "{b}second", "{b}third"} {
		primary.MustRetry("SET", key, "1")
	}
	replica.AwaitReply("3", "DBSIZE")
	replica.Stop()
	primary.Stop()

	const file = "appendonlydir/appendonly.aof.1.incr.aof"
	primary.WriteFile(file, strings.Replace(primary.ReadFile(file), "second", "sekond", 1))
	out, err := proc.Run(proc.Binary(), "check-aof", "--fix", "--yes", primary.Path("appendonlydir"))
	require.NoError(t, err, out)
	replica.Start()
	primary.Start()
	primary.AwaitReply("3", "DBSIZE")
}
