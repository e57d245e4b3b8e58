//go:build integration

package monitoring

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/integration/proc"
)

// startEndpoints starts six nodes with endpoints, and returns them with the two that hold the key "b".
func startEndpoints(t *testing.T) (nodes []*node, primary, replica *node) {
	cluster := proc.NewCluster(t, "--save", "", "--repl-diskless-sync-delay", "0", "--cluster-node-timeout", "3000")
	for range 6 {
		nodes = append(nodes, withHTTP(cluster.NewNode("--cluster-endpoint-port", strconv.Itoa(proc.FreePort(t)))))
	}
	cluster.Create(1)
	for _, n := range nodes {
		n.await("/readyz", 200, "ok")
		if n.Replicates(nodes[0].Node) {
			replica = n
		}
	}
	return nodes, nodes[0], replica
}

func lockOut(primary, replica *node) {
	replica.Must("CONFIG", "SET", "cluster-identity-login", "no", "masteruser", "retired", "masterauth", "outdated")
	primary.Must("CLIENT", "KILL", "TYPE", "replica")
}

func TestReplicaIsReadyWithoutALinkOnlyDuringAFailover(t *testing.T) {
	t.Parallel()
	nodes, primary, replica := startEndpoints(t)
	lockOut(primary, replica)
	replica.await("/readyz", 503, "link to the primary")
	replica.await("/metrics", 200, `sextant_cluster_survives_failure{domain="node"} 0`)
	replica.Must("CONFIG", "SET", "masteruser", "", "masterauth", "")
	replica.await("/readyz", 200, "ok")

	primary.Kill()
	replica.AwaitInfo("master_link_status", "down")
	replica.await("/readyz", 200, "ok")
	require.Equal(t, "slave", replica.Info("role"))
	replica.Await("takes over", func() bool {
		require.True(t, slices.ContainsFunc(nodes[1:], func(n *node) bool {
			status, _ := get(t, n.http+"/readyz")
			return status == 200
		}), "no endpoint is ready")
		return replica.ClusterInfo("cluster_serving") == "1"
	})
}

func TestEveryViewNamesTheNodeThatAShardWaitsFor(t *testing.T) {
	t.Parallel()
	nodes, primary, replica := startEndpoints(t)
	primary.Must("CONFIG", "SET", "save", "3600 1") // a shard does not wait for a primary without files
	lockOut(primary, replica)
	port, err := strconv.Atoi(primary.MustReply("CONFIG", "GET", "cluster-endpoint-port").Elems[1].Text())
	require.NoError(t, err)
	proc.NewNodeAt(t, port).Must("MSET", "a", 1, "b", 1)
	replica.await("/readyz", 503, "in-sync set")
	primary.Kill()

	replica.Await("waits", func() bool { return replica.ClusterInfo("cluster_election_waits_for") == primary.ID })
	replica.await("/metrics", 200, `code="election-waiting",severity="degraded"} 1`)
	for _, entry := range []*node{nodes[1], replica} {
		eventually(t, func(c *assert.CollectT) {
			wait := replica.ClusterInfo("cluster_election_wait")
			require.Contains(c, wait, primary.Addr())
			out, _ := exec.Command(proc.Binary(), "cluster", "status", entry.Addr(), "--json").Output()
			var status members.ClusterStatus
			require.NoError(c, json.Unmarshal(out, &status))
			require.Equal(c, "down", status.State)
			require.Contains(c, fmt.Sprint(status.Findings), wait)
			require.Len(c, status.Advice, 2)
			require.Equal(c, "Start "+primary.Addr()+". "+replica.Addr()+" is "+wait+".", status.Advice[0])
			require.Contains(c, status.Advice[1], "appendonly yes") // for the MSET
			require.Contains(c, fmt.Sprint(entry.overview(c).Findings), wait)
		})
	}
	text, err := proc.Run(proc.Binary(), "cluster", "check", nodes[1].Addr())
	require.Error(t, err)
	require.Contains(t, text, "does not take over its shard")
}
