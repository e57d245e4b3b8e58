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
	primary := &process{t: t, port: proc.FreePort(t)}
	proc.Prepare(t, proc.Redis(t), "--port", strconv.Itoa(primary.port), "--bind", "127.0.0.1", "--dir", t.TempDir(), "--repl-diskless-sync-delay", "0").
		Serve(patience, func() bool { return primary.try("PING") == "PONG" })
	replica := start(t, t.TempDir(), proc.FreePort(t), "--databases", "2", "--replicaof", "127.0.0.1", strconv.Itoa(primary.port))
	replica.eventually(patience, "the link is up", func() bool { return replica.info("master_link_status") == "up" })

	primary.try("SET", "k", "database 0")
	primary.tryIn(5, "SET", "k", "database 5")
	replica.eventually(patience, "the repair fails, because the primary still has the key", func() bool {
		return strings.Contains(replica.Out.String(), "Internal error in RDB") || strings.Contains(replica.Out.String(), "receiving the RDB from MASTER")
	})
	primary.try("SET", "later", "1")
	replica.eventually(patience, "the stream continues", func() bool { return replica.try("GET", "later") == "1" })
	require.Equal(t, "database 0", replica.try("GET", "k"))
	require.Equal(t, "1", replica.info("slave_diverged"))

	primary.tryIn(5, "DEL", "k")
	primary.try("SET", "later", "2")
	replica.eventually(patience, "the repair succeeds", func() bool { return replica.info("slave_diverged") == "" && replica.info("master_link_status") == "up" })
	require.Equal(t, "2", replica.try("GET", "later"))
}

func TestDivergedReplicaIsNotElected(t *testing.T) {
	for _, mode := range []string{"async", "strict"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			g := newGrid(t, 6, "--cluster-consistency", mode, "--cluster-node-timeout", "2000", "--repl-diskless-sync-delay", "0")
			g.formOurs(1)
			var primary *process
			for _, p := range g.nodes {
				if p.info("role") == "master" && p.try("RPUSH", "k", "first") == "1" {
					primary = p
				}
			}
			replica := g.replicaOf(primary)
			replica.caughtUp(primary)
			require.Equal(t, "OK", primary.try("CONFIG", "SET", "rdb-key-save-delay", 600_000_000), "the repair must not finish")

			require.Equal(t, "OK", replica.try("CONFIG", "SET", "replica-read-only", "no"))
			require.Equal(t, "OK", replica.try("FLUSHALL"))
			require.Equal(t, "OK", replica.try("CONFIG", "SET", "replica-read-only", "yes"))
			// The script's writes arrive as one transaction, in which LSET fails.
			require.Equal(t, "2", primary.try("EVAL", "redis.call('LSET', KEYS[1], 0, 'x') return redis.call('RPUSH', KEYS[1], 'y')", 1, "k"))
			replica.eventually(patience, "the replica reports the failure", func() bool { return replica.info("slave_diverged") == "1" })
			if mode == "strict" {
				primary.eventually(patience, "the replica leaves the in-sync set", func() bool { return primary.cluster("in_sync") == "1" })
			}

			primary.kill()
			replica.eventually(patience, "the replica declines to stand", func() bool {
				return strings.Contains(replica.Out.String(), "not starting an election")
			})
			require.Equal(t, "slave", replica.info("role"))
		})
	}
}
