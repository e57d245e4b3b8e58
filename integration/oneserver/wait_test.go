//go:build integration

package oneserver

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// ask returns the reply to a command on an open connection, in the form of proc.Text.
func ask(t *testing.T, conn *client.Client, args ...any) string {
	t.Helper()
	require.NoError(t, conn.Send(proc.Words(args...)...))
	require.NoError(t, conn.Flush())
	reply, err := conn.Receive()
	require.NoError(t, err)
	return proc.Text(reply)
}

func TestWaitDoesNotConfirmWritesThatAFailoverLost(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "--cluster-node-timeout", "2000", "--appendonly", "yes", "--cluster-consistency", "async")
	primary, entry := c.Nodes[0], c.at(1)
	replica := c.ReplicaOf(primary)
	confirmed, unwaited, timedOut := entry.Dial(), entry.Dial(), entry.Dial()
	require.Equal(t, "OK", ask(t, confirmed, "SET", "{06S}kept", "v"))
	require.Equal(t, "1", ask(t, confirmed, "WAIT", 1, 0))

	// The replica cannot log in again, so it misses the next writes.
	replica.Must("CONFIG", "SET", "cluster-identity-login", "no", "masteruser", "unknown", "masterauth", "wrong")
	primary.Must("CLIENT", "KILL", "TYPE", "replica")
	replica.AwaitInfo("master_link_status", "down")
	require.Equal(t, "OK", ask(t, unwaited, "SET", "{06S}lost1", "v"))
	require.Equal(t, "OK", ask(t, timedOut, "SET", "{06S}lost2", "v"))
	require.Equal(t, "0", ask(t, timedOut, "WAIT", 1, 1))
	c.Kill(primary)
	replica.Must("CONFIG", "SET", "masteruser", "", "masterauth", "")
	replica.Await("is promoted", func() bool {
		replica.Do("CLUSTER", "FAILOVER", "TAKEOVER")
		return replica.Info("role") == "master"
	})
	primary.Start()
	c.AwaitReplicating(primary, replica)
	c.AwaitReady()
	require.Equal(t, "1", replica.MustRetry("EXISTS", "{06S}kept", "{06S}lost1", "{06S}lost2"))

	for _, conn := range []*client.Client{confirmed, unwaited, timedOut} {
		require.Equal(t, "OK", ask(t, conn, "SET", "{06S}later", "v"))
	}
	require.Equal(t, "1", ask(t, confirmed, "WAIT", 1, 0))
	require.Equal(t, "0", ask(t, unwaited, "WAIT", 1, 0))
	require.Equal(t, "[0 0]", ask(t, timedOut, "WAITAOF", 1, 0, 0))
	require.Regexp(t, "^-INDOUBT", ask(t, unwaited, "WAIT", 1, 0))
	require.Equal(t, "OK", ask(t, unwaited, "SET", "{06S}lost1", "v"))
	require.Equal(t, "1", ask(t, unwaited, "WAIT", 1, 0))
}

func TestWaitDoesNotConfirmWritesThatARestartLost(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "2000")
	primary, conn := c.Nodes[0], c.at(1).Dial()
	require.Equal(t, "OK", ask(t, conn, "SET", "{06S}lost", "v"))
	c.Kill(primary)
	primary.Start()
	c.at(1).AwaitReply("0", "EXISTS", "{06S}lost")
	primary.Must("CONFIG", "SET", "appendonly", "yes")
	primary.AwaitAOF()
	require.Equal(t, "OK", ask(t, conn, "SET", "{06S}later", "v"))
	require.Equal(t, "[0 0]", ask(t, conn, "WAITAOF", 1, 0, 0))
}

func TestWaitConfirmsWritesThroughHandovers(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	primary, entry := c.Nodes[0], c.at(1)
	replica := c.ReplicaOf(primary)
	idle, blocked := entry.Dial(), entry.Dial()
	for _, conn := range []*client.Client{idle, blocked} {
		require.Equal(t, "OK", ask(t, conn, "SET", "{06S}k", "v"))
	}
	id := ask(t, blocked, "CLIENT", "ID")
	require.NoError(t, blocked.Send("WAIT", "2", "0"))
	require.NoError(t, blocked.Flush())
	for range 2 {
		primary.AwaitInfo("blocked_clients", "1")
		c.Failover(primary, replica)
		primary, replica = replica, primary
	}
	require.Equal(t, "1", ask(t, idle, "WAIT", 1, 0))
	primary.AwaitInfo("blocked_clients", "1")
	require.Equal(t, "1", entry.Do("CLIENT", "UNBLOCK", id))
	reply, err := blocked.Receive()
	require.NoError(t, err)
	require.Equal(t, "1", proc.Text(reply))
}

func TestWaitConfirmsWritesAfterCommandsOnAReplicasEndpoint(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	entry := c.endpoints[c.ReplicaOf(c.Nodes[0])]
	for _, commands := range [][]string{
		{"FT.CREATE notes ON HASH PREFIX 1 note: SCHEMA body TEXT"},
		{"ACL SETUSER app"},
		{"SCRIPT FLUSH"},
		{"MULTI", "MSET a 1 b 1", "ACL WHOAMI", "EXEC"},
	} {
		conn := entry.Dial()
		for _, command := range commands {
			require.NotRegexp(t, "^-", ask(t, conn, strings.Fields(command)))
		}
		require.Equal(t, "OK", ask(t, conn, "SET", "b", "v"))
		require.Equal(t, "1", ask(t, conn, "WAIT", 1, 0), commands)
	}
}
