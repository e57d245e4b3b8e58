//go:build integration

package oneserver

import (
	"io"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

const inDoubt, readInDoubt = "-" + string(resp.ErrInDoubt), "-" + string(resp.ErrReadInDoubt)

// startStrictCluster returns a cluster whose primaries do not remove a frozen replica. The keys with the tag {b} are on node 0.
func startStrictCluster(t *testing.T, nodeTimeoutMs int) *cluster {
	c := startCluster(t, 1, "--cluster-consistency", "strict", "--cluster-strict-ack-timeout", "600000", "--cluster-node-timeout", strconv.Itoa(nodeTimeoutMs))
	c.Await("the replica is in sync", func() bool { return c.Nodes[0].ClusterInfo("in_sync") == "2" })
	c.at(1).AwaitReply("OK", "SET", "{b}old", "value")
	return c
}

// sendTo sends commands on a new connection, and returns when owner has run the last one.
func sendTo(t *testing.T, port, owner *proc.Node, commands ...string) *client.Client {
	last, _, _ := strings.Cut(strings.ToLower(commands[len(commands)-1]), " ")
	calls := func() int {
		count, _, _ := strings.Cut(strings.TrimPrefix(owner.Info("cmdstat_"+last), "calls="), ",")
		n, _ := strconv.Atoi(count)
		return n
	}
	conn, before := port.Dial(), calls()
	t.Cleanup(func() { conn.Close() })
	for _, command := range commands {
		require.NoError(t, conn.Send(strings.Fields(command)...))
	}
	require.NoError(t, conn.Flush())
	owner.Await("the commands have run", func() bool { return calls() > before })
	return conn
}

func requireReplies(t *testing.T, conn *client.Client, want ...string) {
	t.Helper()
	for _, text := range want {
		reply, err := conn.Receive()
		require.NoError(t, err)
		require.Equal(t, text, proc.Text(reply))
	}
}

func TestWaitingRequestsDelayOnlyTheirOwnClients(t *testing.T) {
	t.Parallel()
	c := startStrictCluster(t, 60000)
	primary, entry := c.Nodes[0], c.at(1)
	replica := c.ReplicaOf(primary)
	replica.Freeze()
	// The entry node has a link for each event loop, so each loop gets several clients of every kind.
	clients := 4 * runtime.GOMAXPROCS(0)
	var writers, readers []*client.Client
	for i := range clients {
		key := "{b}" + strconv.Itoa(i)
		writers = append(writers, sendTo(t, entry, primary, "INCR "+key, "GET {b}old", "DECRBY "+key+" 3"))
	}
	for range clients {
		readers = append(readers, sendTo(t, entry, primary, "GET {b}0"))
	}
	for range clients {
		require.Equal(t, "value", entry.Do("GET", "{b}old"))
		require.Equal(t, "1", entry.Do("EXISTS", "{b}old", "{b}absent", "a"), "a read across shards")
	}

	replica.Signal(syscall.SIGCONT)
	for i := range clients {
		requireReplies(t, writers[i], "1", "value", "-2")
		requireReplies(t, readers[i], "-2")
	}
}

func TestOvertakenWriteIsInDoubtWhenItsLinkIsLost(t *testing.T) {
	t.Parallel()
	c := startStrictCluster(t, 60000)
	primary, entry := c.Nodes[0], c.at(1)
	c.ReplicaOf(primary).Freeze()
	writer := sendTo(t, entry, primary, "INCR {b}counter")
	for range 4 * runtime.GOMAXPROCS(0) {
		require.Equal(t, "value", entry.Do("GET", "{b}old"))
	}
	c.Kill(primary)
	_, err := writer.Receive()
	require.ErrorIs(t, err, io.EOF)
}

func TestCutOffStrictPrimaryAnswersItsClients(t *testing.T) {
	t.Parallel()
	for allowed, read := range map[string]string{"no": readInDoubt, "yes": "1"} {
		t.Run("reads when down "+allowed, func(t *testing.T) {
			c := startStrictCluster(t, 4000)
			primary := c.Nodes[0]
			primary.Must("CONFIG", "SET", "cluster-allow-reads-when-down", allowed)
			c.ReplicaOf(primary).Freeze()
			direct := sendTo(t, primary, primary, "INCR {b}direct", "PING", "GET {b}direct")
			inPlace := sendTo(t, c.at(0), primary, "INCR {b}endpoint", "PING", "GET {b}endpoint")
			for _, n := range c.Nodes[1:] {
				n.Freeze()
			}

			requireReplies(t, direct, inDoubt, "PONG", read)
			requireReplies(t, inPlace, inDoubt, "PONG", read)
			require.Equal(t, "2", primary.Info("strict_replies_in_doubt"))
			require.Contains(t, primary.Do("INCR", "{b}direct"), "-CLUSTERDOWN")
			if allowed == "yes" {
				require.Equal(t, "1", primary.Do("GET", "{b}direct"))
				require.Equal(t, "3", primary.Do("DBSIZE"))
			} else {
				require.Contains(t, primary.Do("GET", "{b}direct"), "-CLUSTERDOWN")
				require.Equal(t, readInDoubt, primary.Do("DBSIZE"))
			}
		})
	}
}

func TestCutOffStrictPrimaryEndsItsSearches(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t, "--save", "", "--cluster-consistency", "strict", "--cluster-strict-ack-timeout", "600000", "--cluster-node-timeout", "4000")
	primary := c.NewNode().Start()
	primary.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	for range 2 {
		c.Replicate(c.Join(c.NewNode().Start(), primary), primary)
	}
	primary.Await("three copies", func() bool { return primary.ClusterInfo("in_sync") == "3" })
	clustertest.AwaitSettled(c)
	primary.MustRetry("FT.CREATE", "index", "SCHEMA", "color", "TAG")
	primary.AwaitReply("OK", "SET", "ready", 1)
	for _, replica := range c.Nodes[1:] {
		replica.Freeze()
	}
	sendTo(t, primary, primary, "HSET item color red")
	require.Contains(t, primary.Do("FT.SEARCH", "index", "@color:{red}", "TIMEOUT", 0), "-CLUSTERDOWN")
}

func TestForwardedWriteIsInDoubtWhenItsOwnerLosesTheLease(t *testing.T) {
	t.Parallel()
	c := startStrictCluster(t, 4000)
	primary, entry := c.Nodes[0], c.ReplicaOf(c.Nodes[1])
	c.ReplicaOf(primary).Freeze()
	writer := sendTo(t, c.endpoints[entry], primary, "INCR {b}counter", "GET {b}counter", "DECR {b}counter")
	for _, n := range c.Nodes {
		if n != primary && n != entry {
			n.Freeze()
		}
	}
	requireReplies(t, writer, inDoubt, readInDoubt, inDoubt)
}
