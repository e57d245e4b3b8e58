//go:build integration

package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// A prepared transaction blocks a slot of a healthy shard while its home is down.
func TestDepartedClientsDoNotWaitForACrashedHome(t *testing.T) {
	t.Parallel()
	c, decide := newUndecidedShards(t, "--event-loops", "1")
	entry, owner, home := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	mustStep(owner, prepareRequest(1, "c", "default", "INCR c"))
	present := dialogueWith(t, c.endpoint)
	present.send("INCRBY c 10")
	owner.AwaitInfo("blocked_clients", "1")
	c.Kill(home)
	for _, command := range []string{"INCRBY c 100", "MSET b 100 c 100"} {
		departed := dialogueWith(t, c.endpoint)
		departed.send(command)
		require.NoError(t, departed.Close())
	}
	entry.AwaitInfo("endpoint_dropped_clients", "2")

	// Two transactions of present clients keep a third in the entry node's queue.
	for range 2 {
		dialogueWith(t, c.endpoint).send("MSET {b}x 1 {c}x 1")
	}
	owner.AwaitInfo("cross_shard_waiting", "2")
	queued := dialogueWith(t, c.endpoint)
	queued.send("MSET b 100 c 100")
	require.NoError(t, queued.Close())
	proc.Throughout(6*time.Second, func() { require.Equal(t, "1", owner.Info("cross_shard_prepared")) })
	home.Start()
	home.AwaitReply("(nil)", "GET", "d")
	decide(1, "c")
	require.Equal(t, "11", proc.Text(present.value()))
	entry.AwaitInfo("endpoint_dropped_clients", "3")
	require.Equal(t, "[(nil) 11]", present.do("MGET b c"))
}
