//go:build integration

package cluster

import (
	"testing"

	"github.com/sextantdb/sextant/integration/proc"
)

// Without masterauth and a ticket, the replica offers its own password.
func TestAReplicaWithAPasswordFollowsAPrimaryWithoutOne(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t, "--cluster-identity-login", "no")
	c.StartNodes(2)
	primary, replica := c.Nodes[0], c.Nodes[1]
	primary.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	c.Replicate(c.Join(replica, primary), primary)

	replica.Must("CONFIG", "SET", "requirepass", "secret")
	replica.Client.Password = "secret"
	primary.Must("CLIENT", "KILL", "TYPE", "replica")
	primary.AwaitInfo("sync_partial_ok", "1")
	replica.AwaitInfo("master_link_status", "up")
}
