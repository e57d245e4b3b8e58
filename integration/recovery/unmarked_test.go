//go:build integration

package recovery

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// removeMarker makes the RDB file of a stopped node look like one of release 0.3.0.
func removeMarker(t *testing.T, n *proc.Node) {
	const checksumBytes = 8 // zeros mean that the file has no checksum
	file := n.ReadFile("dump.rdb")
	require.Contains(t, file, "sextant-marker")
	file = strings.Replace(file, "sextant-marker", "unknown-field-", 1)
	n.WriteFile("dump.rdb", file[:len(file)-checksumBytes]+strings.Repeat("\x00", checksumBytes))
}

func TestUnmarkedFileOfASuccessorLosesToANewerOne(t *testing.T) {
	t.Parallel()
	for name, savePoints := range map[string]string{"with save points": "3600 1", "without save points": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := proc.NewCluster(t, "--cluster-node-timeout", "1000", "--save", savePoints, "--appendonly", "no",
				"--cluster-consistency", "async", "--repl-diskless-sync-delay", "0")
			first := c.StartNodes(3)[0]
			c.Create(0)
			second := c.NewNode().Start()
			c.Join(second, first)
			c.Replicate(second, first)
			c.AwaitReady()
			first.AwaitReply("OK", "SET", "{b}k", "old")
			second.AwaitCaughtUp(first)
			second.Shutdown("SAVE")
			first.Shutdown("SAVE") // the restart begins a replication history that the replica's file does not have
			removeMarker(t, second)
			unmarked := second.ReadFile("dump.rdb")
			c.Start(first, second)
			second.AwaitCaughtUp(first)
			second.Await("the in-sync set", func() bool { return second.ClusterInfo("in_sync_member") == "1" })

			first.AwaitReply("OK", "SET", "{b}k", "new")
			second.AwaitCaughtUp(first)
			first.AwaitReply("OK", "SAVE")
			second.Must("CONFIG", "SET", "rdb-key-save-delay", 1_000_000_000)
			c.Kill(first)
			second.AwaitReply("new", "GET", "{b}k")
			c.Kill(c.Running()...) // the voters forget the floor too
			require.Equal(t, unmarked, second.ReadFile("dump.rdb"))

			c.Start(c.Nodes...)
			var value string
			c.Await("a primary", func() bool {
				for _, n := range []*proc.Node{first, second} {
					value = n.Do("GET", "{b}k")
					if !strings.HasPrefix(value, "-") {
						return true
					}
				}
				return false
			})
			require.Equal(t, "new", value)
		})
	}
}

func TestPrimaryWithoutSavePointsReplacesAnUnmarkedFile(t *testing.T) {
	t.Parallel()
	c, n := singleShard(t, "--save", "")
	n.MustRetry("SET", "k", "v")
	n.Shutdown("SAVE")
	removeMarker(t, n)
	c.Start(n)
	n.Await("a marked file", func() bool { return strings.Contains(n.ReadFile("dump.rdb"), "sextant-marker") })
}
