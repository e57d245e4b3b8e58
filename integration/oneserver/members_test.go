//go:build integration

package oneserver

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestEntryNodesActAsOne(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--notify-keyspace-events", "Egs")
	here, there := c.at(0), c.at(1)
	t.Run("CLIENT covers all entry nodes", func(t *testing.T) {
		own, other, ordinary := here.Dial(), there.Dial(), c.Nodes[1].Dial()
		ownID, otherID := ask(t, own, "CLIENT", "ID"), ask(t, other, "CLIENT", "ID")
		require.Regexp(t, "(?s)id="+ownID+" .*id="+otherID+" ", ask(t, own, "CLIENT", "LIST"))
		require.NotRegexp(t, "id="+ownID+" |endpoint:0", ask(t, own, "CLIENT", "LIST", "SKIPME", "yes"))
		require.Equal(t, "-ERR syntax error", ask(t, own, "CLIENT", "KILL", "ID", 1, "NAME"))
		require.Equal(t, "1", ask(t, own, "CLIENT", "KILL", "ID", ownID, otherID))
		_, err := other.Receive()
		require.Error(t, err)
		ask(t, own, "CLIENT", "KILL", "TYPE", "normal")
		require.Equal(t, "PONG", ask(t, ordinary, "PING"))
		require.Equal(t, "1", ask(t, own, "CLIENT", "KILL", "ID", ownID, "SKIPME", "no"))
		_, err = own.Do("PING")
		require.Error(t, err)
	})
	t.Run("PUBLISH counts all subscribers", func(t *testing.T) {
		channel, pattern := there.Dial(), c.at(2).Dial()
		ask(t, channel, "SUBSCRIBE", "room")
		ask(t, pattern, "PSUBSCRIBE", "ro*")
		here.AwaitReply("2", "PUBLISH", "room", "x")
		require.Equal(t, "2", here.Do("EVAL", "return redis.call('publish', 'room', 'x')", 2, "a", "b"))
		require.Equal(t, "0", c.Nodes[0].Do("PUBLISH", "room", "x"), "the ordinary port counts its own node")
		require.NoError(t, pattern.Close())
		here.AwaitReply("1", "PUBLISH", "room", "x")
	})
	t.Run("a script across slots has its own events, or no effect", func(t *testing.T) {
		const script = "redis.call('sadd', 'a', 1) redis.call('publish', ARGV[1], 1) return redis.pcall('rename', 'a', ARGV[1])"
		listener := there.Dial()
		ask(t, listener, "PSUBSCRIBE", "*")
		require.Regexp(t, `^-CROSSSLOT.*"c" is not one`, here.Do("EVAL", script, 2, "a", "b", "c"))
		require.Equal(t, "0", here.Do("EXISTS", "a", "c"))
		require.Equal(t, "OK", here.Do("EVAL", script, 2, "a", "b", "b"))
		var heard []string
		for len(heard) < 4 {
			m, err := listener.Receive()
			require.NoError(t, err)
			if channel := m.Elems[2].Text(); channel != "room" { // a message of the previous subtest may still arrive
				heard = append(heard, strings.TrimPrefix(channel, "__keyevent@0__:"))
			}
		}
		require.ElementsMatch(t, []string{"sadd", "b", "rename_from", "rename_to"}, heard)
		require.Contains(t, c.Tool("status", c.Nodes[0].Addr()), "without an AOF")
	})
	t.Run("a client cannot send a write-back", func(t *testing.T) {
		replies := here.Send(proc.Words("MULTI"), proc.Words("EXISTS", "a"), proc.Words("RESTORE", "b", 0, "", "EVENTS"), proc.Words("EXEC"))
		require.Equal(t, "[0 -ERR syntax error]", proc.Text(replies[3]))
	})
	t.Run("a script across slots has the caller's permissions", func(t *testing.T) {
		here.Must("ACL", "SETUSER", "reader", "on", "nopass", "~*", "+eval")
		c.AwaitAll("has the user", func(n *proc.Node) bool { return n.Do("AUTH", "reader", "x") == "OK" })
		reader := here.Dial()
		ask(t, reader, "AUTH", "reader", "x")
		require.Contains(t, ask(t, reader, "EVAL", "return redis.call('del', 'b')", 2, "a", "b"), "ACL failure")
	})
	t.Run("the size limit covers all keys of JSON.MSET, but not the list of RPOPLPUSH", func(t *testing.T) {
		c.Nodes[0].Must("CONFIG", "SET", "cluster-cross-shard-max-size", 2048)
		array, value := "["+strings.Repeat("0,", 14)+"0]", fmt.Sprintf(`"%0100d"`, 0)
		here.Must("JSON.MSET", "{a}j", "$", array, "{b}j", "$", array)
		require.Contains(t, here.Do("JSON.MSET", "{a}j", "$[*]", value, "{b}j", "$[*]", value), "max-size")
		require.Equal(t, array, here.Do("JSON.GET", "{a}j"))
		here.Must("RPUSH", "{a}l", strings.Repeat("x", 4096), "job")
		replies := here.Send(proc.Words("MULTI"), proc.Words("RPOPLPUSH", "{a}l", "{b}l"), proc.Words("LPOP", "{a}l"), proc.Words("EXEC"))
		require.Regexp(t, `^\[job x+\]$`, proc.Text(replies[3]))
	})
	t.Run("SELECT works unless a replica has one database", func(t *testing.T) {
		require.Equal(t, "OK", here.DoIn(15, "SET", "a", 1))
		c.Replicate(c.Join(c.NewNode().Start(), c.Nodes[0]), c.Nodes[0]).AwaitInfo("master_link_status", "up")
		require.Contains(t, there.DoIn(1, "SET", "b", 1), "one database")
		require.Contains(t, there.Do("MOVE", "b", 1), "one database")
	})
}

func TestMembersNeedNoCommonPassword(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "--repl-diskless-sync-delay", "0", "--cluster-node-timeout", "10000", "--cluster-bus-secret", "0123456789abcdef",
		"--user", "ops", "on", ">ops", "~*", "&*", "+@all")
	primary, replica := c.Nodes[0], c.ReplicaOf(c.Nodes[0])
	for _, n := range c.Nodes {
		n.Client.Username, n.Client.Password = "ops", "ops"
		c.endpoints[n].Client = n.Client
		n.Must("CONFIG", "SET", "requirepass", n.ID, "masterauth", "outdated")
	}
	primary.Must("CLIENT", "KILL", "TYPE", "replica")
	c.at(1).Must("MSET", "a", 1, "b", 2, "c", 3)
	replica.AwaitReply("1", "DBSIZE")
	c.Nodes[1].MustRetry("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 7365, 7365, "NODE", primary.ID)
	replica.AwaitReply("2", "DBSIZE")
	require.Contains(t, primary.Do("AUTH", "cluster member", "guess"), "WRONGPASS")
}

func TestScriptOnCopiesPublishesOnlyInHeldSlots(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-key-group", "jobs", "job:")
	c.AwaitAll("has the group", func(n *proc.Node) bool {
		return n.Do("CLUSTER", "KEYSLOT", "job:1") == n.Do("CLUSTER", "KEYSLOT", "job:2")
	})
	script := proc.Words("EVAL", "return redis.call('spublish', KEYS[1], 1)", 1, "job:1")
	replies := c.at(0).Send(proc.Words("MULTI"), script, proc.Words("RENAME", "job:1", "a"), proc.Words("EXEC"))
	require.Regexp(t, "^-EXECABORT.*CROSSSLOT", proc.Text(replies[3]))
}

func TestProtectedModeAdmitsOnlyMembers(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	c := startCluster(t, 1, "--repl-diskless-sync-delay", "0", "--cluster-node-timeout", "10000", "--protected-mode", "no", "--masterauth", "bus",
		"--bind", "127.0.0.1", proc.IsolatedAddress, "--bind-source-addr", proc.IsolatedAddress, "--cluster-announce-ip", "127.0.0.1")
	primary, replica := c.Nodes[0], c.ReplicaOf(c.Nodes[0])
	for _, n := range c.Nodes {
		n.Must("CONFIG", "SET", "protected-mode", "yes", "masterauth", "")
	}
	primary.Must("CLIENT", "KILL", "TYPE", "replica")
	c.at(1).Must("MSET", "a", 1, "b", 2, "c", 3)
	replica.AwaitReply("1", "DBSIZE")
	c.Nodes[1].MustRetry("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 7365, 7365, "NODE", primary.ID)
	replica.AwaitReply("2", "DBSIZE")

	for _, port := range []int{primary.Port, c.at(0).Port} {
		remote := proc.NewNodeAt(t, port)
		remote.Host = proc.IsolatedAddress
		for _, first := range [][]string{{"PING"}, {"RESET"}, {"GET", "a"}, {"AUTH", "default", "x"}, {"AUTH", "cluster member", "guess"}} {
			for _, reply := range remote.Send(first, proc.Words("DEL", "b")) {
				require.Regexp(t, "^-(DENIED|WRONGPASS|IOERR)", proc.Text(reply), first)
			}
		}
	}
	require.Equal(t, "2", primary.Do("GET", "b"))
}
