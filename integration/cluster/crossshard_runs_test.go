//go:build integration

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/slot"
)

func TestHeldSlotDelaysOnlyItsOwnRequests(t *testing.T) {
	t.Parallel()
	c, _ := newUndecidedShards(t)
	owner := c.Nodes[1]
	var readers []dialogue
	for i, key := range []string{"c", "g"} {
		mustStep(owner, prepareRequest(i+1, key, "default", "INCR "+key))
		readers = append(readers, dialogueWith(t, c.endpoint))
		readers[i].send("GET " + key)
		owner.AwaitInfo("blocked_clients", fmt.Sprint(i+1))
	}
	writer := dialogueWith(t, c.endpoint)
	writer.send("MSET b 1 k 1 {c}other 1")
	c.Nodes[0].Await("has given up an attempt", func() bool { return c.Nodes[0].Number("cross_shard_retries") > 0 })
	other, retries := dialogueWith(t, c.endpoint), c.Nodes[0].Number("cross_shard_retries")
	const writes = 30
	for range writes {
		require.Equal(t, "OK", other.do("MSET b 2 k 2"))
	}
	require.Less(t, c.Nodes[0].Number("cross_shard_retries")-retries, writes/4, "each write has waited for an attempt to time out")
	for _, i := range []int{1, 0} {
		owner.MustRetry("CLUSTER", "RESOLVE", fmt.Sprint("0000000000000000-", i+1), "COMMIT")
		require.Equal(t, "1", proc.Text(readers[i].value()))
	}
	require.Equal(t, "OK", proc.Text(writer.value()))
}

func TestRequestsWithoutATransaction(t *testing.T) {
	t.Parallel()
	c := newShards(t, "--notify-keyspace-events", "Eg")
	entry, owner, s := c.Nodes[0], c.Nodes[1], dialogueWith(t, c.endpoint)
	events := dialogueWith(t, owner.Addr())
	events.do("SUBSCRIBE __keyevent@0__:rename_to")
	require.Equal(t, "OK", s.do("SET c 1;RENAME c k"))
	require.Equal(t, "[message __keyevent@0__:rename_to k]", proc.Text(events.value()))
	require.Equal(t, "[OK 2]", s.do("WATCH c k;MULTI;RENAME k c;INCR c;EXEC"))
	require.Equal(t, "[(nil) 2 (nil) 2]", s.do("MGET a c b c"))
	entry.Must("CONFIG", "SET", "cluster-cross-shard-split", "yes")
	require.Equal(t, "3", s.do("MSET a 1 b 1 c 1;EXISTS a b c k"))
	require.Zero(t, entry.Number("cross_shard_completed"))

	// Only the shard that has declined its part repeats it.
	owner.MustRetry("CLUSTER", "SETSLOT", slot.OfString("c"), "MIGRATING", c.Nodes[2].ID)
	s.send("DEL a b c k")
	entry.Await("retries", func() bool { return entry.Number("cross_shard_retries") > 0 })
	entry.AwaitReply("0", "EXISTS", "b") // the parts run concurrently
	entry.Must("SET", "b", "later")
	owner.MustRetry("CLUSTER", "SETSLOT", slot.OfString("c"), "STABLE")
	require.Equal(t, "3", proc.Text(s.value()))
	require.Equal(t, "[(nil) later (nil)]", s.do("MGET a b c"))
}

// A writer increments counters from first to last, and a reader reads them from last to first, so its values never fall.
func testPipelinesKeepTheirOrderAcrossShards(t *testing.T, c *shards) {
	var writes, reads [][]string
	for i, tag := range strings.Repeat("abc", 5) {
		key := fmt.Sprintf("{%c}%d", tag, i)
		writes, reads = append(writes, []string{"INCR", key}), append(reads, []string{"GET", key})
	}
	slices.Reverse(reads)
	numbers := func(c *client.Client, commands [][]string) (all []int64) {
		replies, _ := c.Pipeline(commands)
		for _, reply := range replies {
			n, _ := reply.Number()
			all = append(all, n)
		}
		return all
	}
	writer, reader := dialogueWith(t, c.endpoint), dialogueWith(t, c.endpoint)
	for round := range int64(300) {
		written := make(chan []int64, 1)
		go func() { written <- numbers(writer.Client, writes) }()
		for round > 0 && len(written) == 0 {
			seen := numbers(reader.Client, reads)
			require.Len(t, seen, len(reads))
			require.IsNonDecreasing(t, seen)
		}
		require.Equal(t, slices.Repeat([]int64{round + 1}, len(writes)), <-written)
	}
}

func TestPipelinedWritesDoNotOvertakeAStalledShard(t *testing.T) {
	t.Parallel()
	c := newShards(t, "--cluster-node-timeout", "15000")
	first, second, s := c.Nodes[2], c.Nodes[1], dialogueWith(t, c.endpoint)
	second.Freeze()
	for i, tag := range strings.Repeat("ac", 10) {
		require.NoError(t, s.Send("SET", fmt.Sprintf("{%c}%d", tag, i), "x"))
	}
	require.NoError(t, s.Flush())
	first.Await("has the pipeline", func() bool { return first.Number("cross_shard_held") > 0 || first.Info("db0") != "" })
	first.Must("PING") // its reply to the entry node has left
	first.Freeze()
	defer first.Signal(syscall.SIGCONT)
	second.Signal(syscall.SIGCONT)
	second.AwaitReply("x", "GET", "{c}1")
	require.Equal(t, "1", second.Do("DBSIZE"))
}
