//go:build integration

package datatypes

import (
	"bufio"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/slot"
)

// blessedKeys returns the sorted result of a whole BLESS SCAN.
func blessedKeys(n *proc.Node) (keys []string) {
	for cursor, first := "0", true; first || cursor != "0"; first = false {
		page := n.MustReply("BLESS", "SCAN", cursor, "NO-EVICT", "COUNT", 100)
		cursor, keys = page.Elems[0].Text(), append(keys, page.Elems[1].Texts()...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func TestBlessedKeysSurviveEvictionFilesAndSyncs(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--save", "", "--appendonly", "yes", "--repl-diskless-sync-delay", "0", "--maxmemory-cache-databases", "0").Start()
	kept := []string{"hash", "text"}
	n.Must("HSET", "hash", "f", "v")
	n.Must("SET", "text", "v")
	n.Must("SET", "plain", "v")
	for _, key := range kept {
		n.Must("BLESS", "SET", key, "NO-EVICT")
	}
	n.Must("CONFIG", "SET", "maxmemory", 1)
	require.Regexp(t, "^-OOM", n.Do("SET", "more", "v"))
	n.AwaitReply("2", "DBSIZE")
	n.Must("CONFIG", "SET", "maxmemory", 0)

	replica := proc.NewNode(t, "--save", "", "--replicaof", n.Host+" "+strconv.Itoa(n.Port)).Start()
	replica.AwaitInfo("blessed_keys", "2")
	n.Restart()
	require.Equal(t, kept, blessedKeys(n))
	for _, preamble := range []string{"yes", "no"} {
		n.Must("CONFIG", "SET", "aof-use-rdb-preamble", preamble)
		n.MustRetry("BGREWRITEAOF")
		n.AwaitAOF()
		n.Restart()
		require.Equal(t, kept, blessedKeys(n), preamble)
	}
}

// startEndpoints returns three shards and the endpoint of the first. The tags b, c and a are on the first, second and third shard.
func startEndpoints(t *testing.T) (*proc.Cluster, *proc.Node) {
	c := proc.NewCluster(t, "--save", "", "--cluster-node-timeout", fmt.Sprint(proc.Patience.Milliseconds()))
	ports := proc.FreePorts(t, 3)
	for _, port := range ports {
		c.NewNode("--cluster-endpoint-port", strconv.Itoa(port)).Start()
	}
	c.Create(0)
	c.AwaitReady()
	return c, proc.NewNodeAt(t, ports[0])
}

func TestBlessingsCrossShards(t *testing.T) {
	t.Parallel()
	c, e := startEndpoints(t)
	for _, key := range []string{"{a}1", "{b}1", "{c}1", "{c}2"} {
		e.MustRetry("SADD", key, "m")
	}
	e.Must("BLESS", "SET", "{a}1", "NO-EVICT")
	e.Must("COPY", "{a}1", "{b}copy")
	e.Must("RENAME", "{a}1", "{c}1")
	e.Must("SUNIONSTORE", "{c}1", "{b}1", "{a}missing")
	require.Equal(t, []string{"{b}copy", "{c}1"}, blessedKeys(e))
	e.Must("COPY", "{c}1", "{a}replaced")
	e.Must("COPY", "{b}1", "{a}replaced", "REPLACE")
	require.Equal(t, []string{"{b}copy", "{c}1"}, blessedKeys(e))

	source, target := c.Nodes[0], c.Nodes[2]
	open := slot.OfString("b")
	target.MustRetry("CLUSTER", "SETSLOT", open, "IMPORTING", source.ID)
	source.MustRetry("CLUSTER", "SETSLOT", open, "MIGRATING", target.ID)
	source.Must("MIGRATE", target.Host, target.Port, "", 0, proc.Patience.Milliseconds(), "KEYS", "{b}1", "{b}copy")
	for _, n := range []*proc.Node{target, source} {
		n.MustRetry("CLUSTER", "SETSLOT", open, "NODE", target.ID)
	}
	c.AwaitHealthy(source)

	whole := slot.OfString("c")
	export := func(password string) {
		c.Nodes[1].MustRetry("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", whole, whole, "NODE", target.ID, "AUTH", "mover", password)
	}
	target.Must("ACL", "SETUSER", "mover", "on", ">secret", "~*", "&*", "+@all")
	export("wrong")
	c.Await("the job has failed", func() bool { return strings.Contains(c.Nodes[1].Do("CLUSTER", "GETSLOTMIGRATIONS"), "WRONGPASS") })
	export("secret")
	target.AwaitReply("[NO-EVICT]", "BLESS", "GET", "{c}1")
	require.Equal(t, []string{"{b}copy", "{c}1"}, blessedKeys(e))
}

func TestConditionsOfExecOnTheEndpoint(t *testing.T) {
	t.Parallel()
	c, e := startEndpoints(t)
	e.MustRetry("SET", "{a}version", 7)
	e.MustRetry("SADD", "{a}set", "m")
	exec := func(n *proc.Node, key, conditions string) string {
		return proc.Text(n.Send([]string{"MULTI"}, []string{"INCR", key}, strings.Fields("EXEC "+conditions))[2])
	}
	null := proc.Text(e.Reply("BLPOP", "{a}missing", 0.001))
	for _, key := range []string{"{a}n", "{b}n"} {
		require.Equal(t, "[1]", exec(e, key, "IFEQ {a}version 7 NX {a}missing"))
		require.Equal(t, null, exec(e, key, "IFNE {a}version 7"))
		require.Equal(t, null, exec(e, key, "XX {a}set XX {c}missing"))
		require.Regexp(t, "^-EXECABORT.*WRONGTYPE", exec(e, key, "IFEQ {a}set m"))
		require.Regexp(t, "^-EXECABORT.*syntax", exec(e, key, "XX {a}set IFEQ {a}version"))
		require.Equal(t, "1", e.Do("GET", key))
	}
	require.Regexp(t, "^-CROSSSLOT", exec(c.Nodes[0], "{b}n", "XX {a}version"))

	e.Must("ACL", "SETUSER", "app", "on", ">app", "~{b}*", "+@all")
	e.Client.Username, e.Client.Password = "app", "app"
	require.Regexp(t, "^-EXECABORT.*NOPERM", exec(e, "{b}n", "IFEQ {a}version 7"))
	require.Equal(t, "[2]", exec(e, "{b}n", "XX {b}n"))
}

func TestValkeyReplicaGetsTheVersionThatHoldsTheData(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--save", "", "--repl-diskless-sync-delay", "0").Start()
	header := func() string {
		conn, err := net.Dial("tcp", n.Addr())
		require.NoError(t, err)
		defer conn.Close()
		require.NoError(t, conn.SetDeadline(time.Now().Add(proc.Patience)))
		in := bufio.NewReader(conn)
		for _, step := range [][2]string{{"REPLCONF capa eof version 9.2.0", "+OK"}, {"PSYNC ? -1", "$"}} {
			_, err = fmt.Fprintf(conn, "%s\r\n", step[0])
			for line := ""; err == nil && !strings.HasPrefix(line, step[1]); {
				line, err = in.ReadString('\n')
			}
			require.NoError(t, err)
		}
		magic, err := in.Peek(len("REDIS0017"))
		require.NoError(t, err)
		return string(magic)
	}
	n.Must("SADD", "set", "m")
	n.Must("BLESS", "SET", "set", "NO-EVICT")
	require.Equal(t, "REDIS0017", header())
	n.Must("BLESS", "CLEAR", "set", "NO-EVICT")
	require.Equal(t, "VALKEY080", header())
	n.Must("SEXPIRE", "set", 9999, "MEMBERS", 1, "m")
	require.Equal(t, "REDIS0017", header())
}
