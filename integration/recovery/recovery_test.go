// Package recovery tests that backups, restores and restarts bring back the data that they promise. It needs only Go.
package recovery

import (
	"testing"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestMain(m *testing.M) { proc.Main(m) }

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
