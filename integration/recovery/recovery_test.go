// Package recovery tests that backups, restores and restarts bring back the data that they promise. It needs only Go.
package recovery

import (
	"testing"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestMain(m *testing.M) { proc.Main(m) }

// backUp runs a backup that has to succeed. With the default --max-pause, a stall fails an attempt, and the tool waits
// twenty times as long as the stall before the next one.
func backUp(c *proc.Cluster, n *proc.Node, dir string, flags ...string) {
	c.T.Helper()
	c.Tool(proc.Words("backup", n.Addr(), dir, "--max-pause", "10s", flags)...)
}

// singleShard starts a cluster of one node.
func singleShard(t *testing.T, directives ...string) (*proc.Cluster, *proc.Node) {
	c := proc.NewCluster(t)
	n := c.NewNode(directives...).Start()
	n.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	c.AwaitReady()
	c.AwaitHealthy(n)
	n.AwaitReply("0", "SHAREDSTATE", "RELEASE", "USER", "none") // the cluster has formed
	return c, n
}
