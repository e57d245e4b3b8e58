//go:build integration

package oneserver

import (
	"bytes"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client/tlstest"
	"github.com/sextantdb/sextant/store/slot"
)

// The keys b, c and a belong to the shards of nodes 0, 1 and 2.

const droppedReply = "-CLUSTERDOWN The client's input ended during an outage or a blocking command, so its remaining requests were dropped\r\n"

// encode returns the requests, which are separated by semicolons.
func encode(requests string) (raw []byte) {
	for request := range strings.SplitSeq(requests, ";") {
		raw = resp.AppendCommandStrings(raw, strings.Fields(request)...)
	}
	return raw
}

// halfClose sends requests and closes the sending side. The returned function waits for all replies.
func halfClose(t *testing.T, endpoint *proc.Node, requests string) (replies func() string) {
	conn := endpoint.Dial().Conn()
	_, err := conn.Write(encode(requests))
	require.NoError(t, err)
	require.NoError(t, conn.(interface{ CloseWrite() error }).CloseWrite())
	return func() string {
		require.NoError(t, conn.SetReadDeadline(time.Now().Add(proc.Patience)))
		got, err := io.ReadAll(conn)
		require.NoError(t, err, requests)
		return string(got)
	}
}

// flood sends a request, and then writes until the socket buffers are full. It returns the rest of the interrupted write.
func flood(t *testing.T, endpoint *proc.Node, first string) (conn net.Conn, rest []byte) {
	conn, rest = endpoint.Dial().Conn(), encode(first)
	for filler := encode("SET {b}filler " + strings.Repeat("x", 30_000)); ; rest = filler {
		require.NoError(t, conn.SetWriteDeadline(time.Now().Add(300*time.Millisecond)))
		if n, err := conn.Write(rest); err != nil {
			require.ErrorIs(t, err, os.ErrDeadlineExceeded)
			require.NoError(t, conn.SetDeadline(time.Now().Add(3*proc.Patience)))
			return conn, rest[n:]
		}
	}
}

func TestDepartedClientsDoNotWaitOutACrash(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "3000", "--appendonly", "yes", "--cluster-endpoint-retry-timeout", "600000")
	authority, port := tlstest.New(t), proc.FreePort(t)
	files := authority.Files(t.TempDir(), "node")
	c.Join(c.NewNode("--cluster-endpoint-tls-port", strconv.Itoa(port), "--tls-cert-file", files.Cert, "--tls-key-file", files.Key,
		"--tls-ca-cert-file", files.CA).Start(), c.Nodes[1])
	secure := proc.NewNodeAt(t, port)
	secure.Client.TLS = authority.Config("node")
	secure.AwaitReply("(nil)", "GET", "c")
	entry, endpoint := c.Nodes[1], c.at(1)
	c.Kill(c.Nodes[0])

	cases := []struct{ requests, earlier string }{
		{"PING;INCR b;INCR c", "+PONG\r\n"},
		{"GET b;GET c;GET a;INCR c", ""},
		{"MULTI;INCR b;EXEC;INCR c", "+OK\r\n+QUEUED\r\n"},
		{"MULTI;INCR b;INCR a;EXEC;INCR c", "+OK\r\n+QUEUED\r\n+QUEUED\r\n"},
		{"WATCH b;INCR c", ""},
		{"EVAL redis.call('INCR',KEYS[1]) 1 b", ""},
		{"MSET a 1 b 1 c 1", ""},
		{"FLUSHALL;INCR c", ""},
		{"INCR b" + strings.Repeat(";INCR c", 3500), ""},
	}
	var replies []func() string
	for _, tc := range cases {
		replies = append(replies, halfClose(t, endpoint, tc.requests))
	}
	require.Equal(t, droppedReply, halfClose(t, secure, "INCR b")())
	for i, tc := range cases {
		require.Equal(t, tc.earlier+droppedReply, replies[i](), "%.50s", tc.requests)
	}
	entry.Await("the cluster is down", func() bool { return entry.ClusterInfo("cluster_state") == "fail" })
	require.Equal(t, droppedReply, halfClose(t, endpoint, "INCR c")(), "on a healthy shard")

	for _, first := range []string{"INCR b", "MSET a 1 b 1"} { // the end of their input cannot reach the entry node
		conn, _ := flood(t, endpoint, first)
		require.NoError(t, conn.Close())
	}
	present, rest := flood(t, endpoint, "INCR {b}present")
	c.Nodes[0].Start()
	_, err := present.Write(append(rest, encode("QUIT")...))
	require.NoError(t, err)
	got, err := io.ReadAll(present)
	require.NoError(t, err)
	require.Equal(t, ":1\r\n", string(bytes.ReplaceAll(got, []byte("+OK\r\n"), nil)))
	entry.AwaitInfo("endpoint_clients", "0")
	require.Equal(t, "[(nil) (nil) (nil)]", endpoint.Do("MGET", "a", "b", "c"))
	require.Equal(t, len(cases)+3, entry.Number("endpoint_dropped_clients"))
}

func TestDepartedClientsDoNotWaitForACrashedReplica(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-consistency", "strict", "--cluster-node-timeout", "60000")
	owner := c.Nodes[0]
	replica := c.Replicate(c.Join(c.newNode().Start(), owner), owner)
	c.AwaitReady()
	owner.Must("CONFIG", "SET", "min-replicas-to-write", 1)
	c.Kill(replica)
	owner.AwaitInfo("connected_slaves", "0")
	single, across := halfClose(t, c.at(1), "INCR b"), halfClose(t, c.at(1), "MSET b 1 c 1")
	require.Equal(t, droppedReply, single())
	require.Equal(t, droppedReply, across())
}

func TestDepartedClientsAndAFrozenOwner(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "60000", "--event-loops", "1")
	c.at(1).Must("SET", "b", 0)
	c.Nodes[0].Freeze()
	delivered := halfClose(t, c.at(1), "INCR b;INCR c")
	late := c.at(2).Dial().Conn()
	_, err := late.Write(encode("INCR b"))
	require.NoError(t, err)
	require.Equal(t, droppedReply, halfClose(t, c.at(2), "INCR b")(), "it waits for a new link")
	c.Nodes[2].Await("opens another link", func() bool { return c.Nodes[2].Number("endpoint_links") > 0 })
	require.NoError(t, late.Close()) // just before its link opens
	c.Nodes[0].Signal(syscall.SIGCONT)
	require.Equal(t, ":1\r\n:1\r\n", delivered())
	c.Nodes[2].AwaitInfo("endpoint_clients", "0")
	require.Equal(t, "1", c.at(2).Do("GET", "b"))
}

func TestDepartedClientsOutlastPlannedWork(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--appendonly", "yes", "--cluster-consistency", "strict")
	owner, entry := c.Nodes[0], c.Nodes[1]
	const writes = 200
	total := 0
	during := func(work func()) {
		t.Helper()
		replies := halfClose(t, c.at(1), strings.Repeat("INCR b;INCR c;", writes)+"MSET {a}x 1 {b}x 1")
		require.NoError(t, func() error {
			conn := c.at(1).Dial().Conn()
			defer conn.Close()
			_, err := conn.Write(encode("INCR b;INCR c"))
			return err
		}())
		work()
		require.NotContains(t, replies(), "-")
		total += writes + 1
		c.at(1).AwaitReply("["+strconv.Itoa(total)+" "+strconv.Itoa(total)+"]", "MGET", "b", "c")
	}
	during(func() {})
	owner.Stop()
	during(func() {
		proc.Throughout(2500*time.Millisecond, func() { require.Zero(t, entry.Number("endpoint_dropped_clients")) })
		owner.Start()
	})
	clustertest.AwaitSettled(c.Cluster)
	replica := c.Replicate(c.Join(c.newNode().Start(), owner), owner)
	c.AwaitReady()
	owner.Must("CLIENT", "PAUSE", 1000, "WRITE")
	during(func() { c.Failover(owner, replica) })
	during(func() {
		s := slot.OfString("b")
		replica.MustRetry("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", s, s, "NODE", c.Nodes[2].ID)
	})
}

func TestDepartedClientsOutlastAPauseBesideACrash(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "60000")
	owner, entry := c.Nodes[0], c.Nodes[1]
	c.Kill(c.Nodes[2])
	require.Equal(t, droppedReply, halfClose(t, c.at(1), "INCR a")())
	owner.Must("CLIENT", "PAUSE", 600_000, "WRITE")
	single, across := halfClose(t, c.at(1), "INCR b;INCR b"), halfClose(t, c.at(1), "MSET f 1 c 1;INCR c")
	proc.Throughout(1500*time.Millisecond, func() { require.Equal(t, 1, entry.Number("endpoint_dropped_clients")) })
	owner.Must("CLIENT", "UNPAUSE")
	require.Equal(t, ":1\r\n:2\r\n", single())
	require.Equal(t, "+OK\r\n:2\r\n", across())
}
