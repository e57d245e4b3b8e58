//go:build integration

package cluster

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// The standby has keys, a field and a member whose time has passed, and the part of the log that it lacks extends their lives.
func TestAStandbyKeepsExpiredKeysUntilTheLogDecides(t *testing.T) {
	t.Parallel()
	a, b := newSites(t, 1)
	source, owner := a.Nodes[0], b.Nodes[2]            // of the slot of "a"
	source.Must("CONFIG", "SET", "import-mode", "yes") // it lets the test extend a life late, without a race against the clock
	extend := func(at time.Time) {
		ms := strconv.FormatInt(at.UnixMilli(), 10)
		for _, reply := range source.Send([]string{"CLIENT", "IMPORT-STREAM"}, []string{"PEXPIREAT", "a", ms}, []string{"HPEXPIREAT", "{a}h", ms, "FIELDS", "1", "f"},
			[]string{"SPEXPIREAT", "{a}s", ms, "MEMBERS", "1", "m"}) {
			require.NoError(t, reply.Err())
		}
	}
	a.must("SET a 1;HSET {a}h f 1;SADD {a}s m")
	extend(time.Now().Add(-time.Minute))
	a.follow()
	b.startFollower()
	owner.AwaitReply("3", "DBSIZE")

	owner.Must("SAVE")
	b.Kill(owner)
	b.Start(owner)
	require.Equal(t, "3", owner.Do("DBSIZE"), "after a restart")

	b.AwaitHealthy(b.Nodes[0])
	b.Tool("reshard", b.entry(), "--from", owner.Addr(), "--to", b.Nodes[1].Addr(), "--slots", "5000", "--yes")
	owner = b.Nodes[1]
	require.Equal(t, "3", owner.Do("DBSIZE"), "after a slot move")

	replica := b.Replicate(b.Join(b.NewNode().Start(), b.Nodes[0]), owner)
	require.Equal(t, "3", replica.Do("DBSIZE"), "after a full sync")
	b.Tool("failover", replica.Addr(), "--yes")

	extend(time.Now().Add(time.Hour))
	replica.AwaitReply("1", "GET", "a")
	replica.AwaitReply("1", "HGET", "{a}h", "f")
	replica.AwaitReply("1", "SISMEMBER", "{a}s", "m")

	restored := proc.NewCluster(t, "--cluster-databases", "2")
	restored.StartNodes(1)
	restored.Nodes[0].Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	restored.AwaitReady()
	restored.Tool("restore", restored.Nodes[0].Addr(), a.dir, "--time", "latest", "--yes")
	require.Equal(t, "1", restored.Nodes[0].Do("GET", "a"))
	require.Equal(t, "1", restored.Nodes[0].Do("HGET", "{a}h", "f"))
	require.Equal(t, "1", restored.Nodes[0].Do("SISMEMBER", "{a}s", "m"))
}
