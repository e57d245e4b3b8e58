//go:build integration

package oneserver

import (
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// pops are blocking commands that take a job from the key b, on one shard and across shards. push adds the job, and count replies
// 1 while the job is there.
var pops = []struct{ pop, push, count string }{
	{"BRPOP b 0", "LPUSH b job", "LLEN b"},
	{"BRPOP a b c 0", "LPUSH b job", "LLEN b"},
	{"BLMPOP 0 2 a b LEFT", "LPUSH b job", "LLEN b"},
	{"BLMOVE b a LEFT LEFT 0", "LPUSH b job", "LLEN b"},
	{"BZPOPMIN a b 0", "ZADD b 1 job", "ZCARD b"},
}

func replyTo(n *proc.Node, request string) string {
	return proc.Text(n.Send(strings.Fields(request))[0])
}

func sendRaw(t *testing.T, n *proc.Node, requests string) net.Conn {
	conn := n.Dial().Conn()
	_, err := conn.Write(encode(requests))
	require.NoError(t, err)
	return conn
}

// noticeTime is a time after which the entry node has noticed that a client has left.
const noticeTime = 700 * time.Millisecond

func TestDepartedWorkersGetNoJob(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "60000", "--event-loops", "1")
	owner, entry, endpoint := c.Nodes[0], c.Nodes[1], c.at(1)
	producer := owner.Dial()
	// leave disconnects the worker, and then runs pushAndResume.
	leave := func(worker net.Conn, count string, pushAndResume func()) {
		t.Helper()
		require.NoError(t, worker.Close())
		// The entry node keeps a client while an attempt across shards is unanswered.
		proc.Poll(100*time.Millisecond, func() bool { return entry.Number("endpoint_clients") == 0 })
		pushAndResume()
		entry.AwaitInfo("endpoint_clients", "0")
		require.Equal(t, "1", replyTo(endpoint, count))
		endpoint.Must("DEL", "a", "b")
	}
	pushBehind := func(push string, resume func()) func() {
		return func() {
			require.NoError(t, producer.Send(strings.Fields(push)...))
			require.NoError(t, producer.Flush())
			proc.Throughout(noticeTime, func() { require.Equal(t, "PONG", entry.Do("PING")) })
			resume()
			_, err := producer.Receive()
			require.NoError(t, err)
		}
	}
	unpause := func() { owner.Must("CLIENT", "UNPAUSE") }
	for _, p := range pops {
		t.Log(p.pop, "has blocked before a pause")
		worker := sendRaw(t, endpoint, p.pop)
		entry.AwaitInfo("blocked_clients", "1")
		owner.Must("CLIENT", "PAUSE", 600_000, "WRITE")
		require.NoError(t, producer.Send(strings.Fields(p.push)...))
		require.NoError(t, producer.Flush())
		c.Nodes[2].Must("SET", "a", 1) // the entry node tries a command across shards again
		c.Nodes[2].Must("DEL", "a")
		leave(worker, p.count, func() {
			unpause()
			_, err := producer.Receive()
			require.NoError(t, err)
		})
	}
	t.Log("a pause ends right after the worker has left")
	for range 3 {
		require.Equal(t, "(nil)", endpoint.Do("BRPOP", "b", 0.001)) // leaves an open link
		owner.Must("CLIENT", "PAUSE", 600_000, "WRITE")
		worker := sendRaw(t, endpoint, pops[0].pop)
		owner.AwaitInfo("blocked_clients", "1")
		leave(worker, pops[0].count, func() {
			require.NoError(t, producer.Send(strings.Fields(pops[0].push)...))
			require.NoError(t, producer.Flush())
			unpause()
			_, err := producer.Receive()
			require.NoError(t, err)
		})
	}

	for _, p := range pops[:2] {
		for _, earlier := range []string{"", "SET {b}earlier 1;"} {
			t.Log(earlier+p.pop, "arrives during a pause")
			owner.Must("CLIENT", "PAUSE", 600_000, "WRITE")
			leave(sendRaw(t, endpoint, earlier+p.pop), p.count, pushBehind(p.push, unpause))
		}

		t.Log(p.pop, "reaches an owner that does not read, behind the push")
		require.Equal(t, "(nil)", endpoint.Do("BRPOP", "b", 0.001)) // leaves an open link
		owner.Freeze()
		require.NoError(t, producer.Send(strings.Fields(p.push)...))
		require.NoError(t, producer.Flush())
		leave(sendRaw(t, endpoint, p.pop), p.count, func() {
			proc.Throughout(noticeTime, func() { require.Equal(t, "PONG", entry.Do("PING")) })
			owner.Signal(syscall.SIGCONT)
			_, err := producer.Receive()
			require.NoError(t, err)
		})
	}
	for _, p := range pops {
		t.Log(p.pop, "reaches an entry node that does not read")
		worker := endpoint.Dial()
		require.Equal(t, "(nil)", ask(t, worker, "BRPOP", "b", 0.001)) // leaves an open link
		entry.Freeze()
		_, err := worker.Conn().Write(encode(p.pop))
		require.NoError(t, err)
		require.NoError(t, worker.Close())
		require.Equal(t, "1", replyTo(owner, p.push))
		entry.Signal(syscall.SIGCONT)
		entry.AwaitInfo("endpoint_clients", "0")
		require.Equal(t, "1", replyTo(endpoint, p.count))
		endpoint.Must("DEL", "a", "b")
	}
	require.Zero(t, entry.Number("endpoint_closed_in_doubt"))
}

// The entry node's loop can notice that a worker has left before its relay does.
func TestOwnerLearnsOfADepartureWithTheEntryNode(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--event-loops", "1")
	owner, entry := c.Nodes[0].Dial(), c.Nodes[1].Dial()
	awaitInfo := func(field string) {
		for deadline := time.Now().Add(10 * time.Second); !strings.Contains(ask(t, entry, "INFO", "clients", "endpoint"), field+"\r\n"); {
			require.True(t, time.Now().Before(deadline), field)
		}
	}
	for round := range 100 {
		worker := sendRaw(t, c.at(1), "BRPOP b 0")
		awaitInfo("blocked_clients:1")
		require.NoError(t, worker.Close())
		awaitInfo("endpoint_clients:0")
		require.Equal(t, "1", ask(t, owner, "LPUSH", "b", "job"))
		require.Equal(t, "job", ask(t, owner, "RPOP", "b"), "round %d", round)
	}
}

// On the endpoint, a pop takes its job only if it runs before the node sees the end of the input. Either way, no job is lost.
func testHalfClosedWorkersLoseNoJob(t *testing.T, c *cluster) {
	const rounds = 20
	for _, p := range pops {
		for _, endpoint := range []*proc.Node{c.at(0), c.at(1)} {
			for range rounds {
				endpoint.Must("DEL", "a", "b")
				require.Equal(t, "1", replyTo(endpoint, p.push))
				reply := halfClose(t, endpoint, p.pop)()
				if reply != "" {
					require.Contains(t, reply, "job", p.pop)
				}
				require.Equal(t, reply == "", replyTo(endpoint, p.count) == "1", "%s: the reply is %q", p.pop, reply)
			}
		}
		c.at(1).Must("DEL", "a", "b")
		require.Empty(t, halfClose(t, c.at(1), p.pop)(), "%s has no data", p.pop)
	}

	t.Log("a pop that cannot block gets the job, and so does a blocking pop on the owner's client port, as in Redis")
	for pop, port := range map[string]*proc.Node{"RPOP b": c.at(1), "BRPOP b 0": c.Nodes[0]} {
		require.Equal(t, "1", replyTo(port, "LPUSH b job"))
		require.Contains(t, halfClose(t, port, pop)(), "job", pop)
	}
}

func TestHalfClosedWorkerGetsAJobWhoseCommitIsSlow(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-consistency", "strict", "--cluster-node-timeout", "60000", "--cluster-strict-ack-timeout", "60000")
	owner := c.Nodes[0]
	replica := c.Replicate(c.Join(c.newNode().Start(), owner), owner)
	owner.Await("has its replica in sync", func() bool { return owner.ClusterInfo("in_sync") == "2" })
	c.at(1).Must("LPUSH", "b", "job")
	require.Equal(t, "(nil)", c.at(1).Do("BRPOP", "{b}other", 0.001)) // leaves an open link
	replica.Freeze()
	reply := halfClose(t, c.at(1), "BRPOP b 0")
	proc.Throughout(noticeTime, func() { require.Equal(t, "PONG", c.Nodes[1].Do("PING")) })
	replica.Signal(syscall.SIGCONT)
	got := reply()
	require.Equal(t, got == "", c.at(1).Do("LLEN", "b") == "1", "the reply is %q", got)
}

func testWaitsForOrderAreCounted(t *testing.T, c *cluster) {
	entry := c.Nodes[1]
	waited := func(requests string) int {
		before := entry.Number("endpoint_order_wait_usec")
		require.NotContains(t, halfClose(t, c.at(1), strings.Repeat(requests+";", 20)+"PING")(), "-")
		return entry.Number("endpoint_order_wait_usec") - before
	}
	require.Zero(t, waited("INCR a;INCR {a}2"), "one shard")
	for _, other := range []string{"b", "c"} { // on another node, and on the entry node
		require.Positive(t, waited(fmt.Sprint("INCR a;INCR ", other)), other)
	}

	t.Log("only the listed users give up the order")
	c.at(2).Must("ACL", "SETUSER", "shipper", "on", "nopass", "~*", "+@all")
	defer c.at(2).Must("ACL", "DELUSER", "shipper")
	const login, writes = "AUTH shipper any;", "INCR a;INCR b;INCR c"
	c.at(2).Must("CONFIG", "SET", "cluster-endpoint-parallel-users", "other shipper")
	require.Zero(t, waited(login+writes))
	require.Positive(t, waited(writes))
	require.Positive(t, waited(login+writes+";RESET;"+writes), "the connection has changed its user")
	c.at(2).Must("CONFIG", "SET", "cluster-endpoint-parallel-users", "")
	require.Positive(t, waited(login+writes))

	entry.Must("CONFIG", "SET", "cluster-endpoint-parallel", "yes")
	defer entry.Must("CONFIG", "SET", "cluster-endpoint-parallel", "no")
	require.Zero(t, waited("INCR a;INCR b;INCR c"), "parallel")
}
