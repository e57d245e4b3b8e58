//go:build integration

package cluster

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// A Redis primary with more databases than the replica sends commands that the replica cannot apply.
func TestReplicaOfRedisRepairsAFailedCommand(t *testing.T) {
	t.Parallel()
	primary := proc.NewNodeOf(t, proc.Redis(t), "--repl-diskless-sync-delay", "0").Start()
	replica := proc.NewNode(t, "--databases", "2", "--replicaof", "127.0.0.1", strconv.Itoa(primary.Port)).Start()
	replica.Await("the link is up", func() bool { return replica.Info("master_link_status") == "up" })

	primary.Do("SET", "k", "database 0")
	primary.DoIn(5, "SET", "k", "database 5")
	replica.Await("the repair fails, because the primary still has the key", func() bool {
		return strings.Contains(replica.Out.String(), "Internal error in RDB") || strings.Contains(replica.Out.String(), "receiving the RDB from MASTER")
	})
	primary.Do("SET", "later", "1")
	replica.Await("the stream continues", func() bool { return replica.Do("GET", "later") == "1" })
	require.Equal(t, "database 0", replica.Do("GET", "k"))
	require.Equal(t, "1", replica.Info("slave_diverged"))

	primary.DoIn(5, "DEL", "k")
	primary.Do("SET", "later", "2")
	replica.Await("the repair succeeds", func() bool { return replica.Info("slave_diverged") == "" && replica.Info("master_link_status") == "up" })
	require.Equal(t, "2", replica.Do("GET", "later"))
}

func TestDivergedReplicaIsNotElected(t *testing.T) {
	for _, mode := range []string{"async", "strict"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			g := newGrid(t, 6, "--cluster-consistency", mode, "--cluster-node-timeout", "2000", "--repl-diskless-sync-delay", "0")
			g.formOurs(1)
			var primary *proc.Node
			for _, p := range g.Nodes {
				if p.Info("role") == "master" && p.Do("RPUSH", "k", "first") == "1" {
					primary = p
				}
			}
			replica := g.ReplicaOf(primary)
			replica.AwaitCaughtUp(primary)
			require.Equal(t, "OK", primary.Do("CONFIG", "SET", "rdb-key-save-delay", 600_000_000), "the repair must not finish")

			require.Equal(t, "OK", replica.Do("CONFIG", "SET", "replica-read-only", "no"))
			require.Equal(t, "OK", replica.Do("FLUSHALL"))
			require.Equal(t, "OK", replica.Do("CONFIG", "SET", "replica-read-only", "yes"))
			// The script's writes arrive as one transaction, in which LSET fails.
			require.Equal(t, "2", primary.Do("EVAL", "redis.call('LSET', KEYS[1], 0, 'x') return redis.call('RPUSH', KEYS[1], 'y')", 1, "k"))
			replica.Await("the replica reports the failure", func() bool { return replica.Info("slave_diverged") == "1" })
			if mode == "strict" {
				primary.Await("the replica leaves the in-sync set", func() bool { return primary.ClusterInfo("in_sync") == "1" })
			}

			primary.Kill()
			replica.Await("the replica declines to stand", func() bool {
				return replica.ClusterInfo("cluster_election_waits_for") == primary.ID
			})
			require.Equal(t, "slave", replica.Info("role"))
		})
	}
}
