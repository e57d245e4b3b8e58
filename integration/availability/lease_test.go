//go:build integration

package availability

import (
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

func TestReplacementJoinsBesideAStalledReplica(t *testing.T) {
	t.Parallel()
	proc.RequireStrace(t)
	c, primaries, replicas := sixNodes(t, shortTimeout)
	c.awaitSettled()
	defer proc.SlowDisks(proc.Forever, replicas[0])()
	c.Stop(replicas[1]) // the stalled node must save this change before it can list a new member
	entry := primaries[2]
	entry.Await("reports the stalled disk", func() bool { return entry.ClusterInfo("cluster_stalled_disks") == replicas[0].ID })
	n := c.newNode().Start()
	c.Tool("add-node", n.Addr(), entry.Addr(), "--replica-of", primaries[0].ID, "--yes")
	require.True(t, n.Replicates(primaries[0]))
}

func TestPrimariesServeWhileTheVotersDisksAreSlow(t *testing.T) {
	t.Parallel()
	proc.RequireStrace(t)
	c, primaries, replicas := sixNodes(t, 2*shortTimeout)
	c.awaitSettled()
	undo := proc.SlowDisks(c.nodeTimeout*3/2, c.Nodes[:5]...) // one fsync outlasts a lease
	c.Stop(replicas[2])                                       // starts a voter change
	proc.Throughout(2*c.nodeTimeout, func() {
		for i, primary := range primaries {
			require.Equal(t, "OK", primary.Do("SET", c.tags[i], "1"))
		}
	})
	undo()
	c.awaitSettled()
	c.requireServing()
}

func TestPrimaryThatHangsInItsFinalSaveIsReplaced(t *testing.T) {
	t.Parallel()
	proc.RequireStrace(t)
	c, primaries, replicas := sixNodes(t, shortTimeout, "--shutdown-on-sigterm", "now save")
	primary, replica := primaries[0], replicas[0]
	c.awaitSettled()
	c.awaitInSync()
	c.outliveLeases() // the saves of nodes.conf that follow the formation must end, because a hung one also ends the lease
	primary.Must("SET", c.tags[0], "kept")
	undo := proc.SlowDisks(proc.Forever, primary)
	primary.Signal(syscall.SIGTERM)
	c.Await("the replica serves", func() bool { return replica.Do("APPEND", c.tags[0], "!") == "5" })
	undo()
	primary.AwaitExit()
	primary.Start()
	c.AwaitReplicating(primary, replica)
	assert.Equal(t, "kept!", replica.Do("GET", c.tags[0]))
}

func TestReplicaWhoseDiskRecoversTakesOverDuringTheFinalSave(t *testing.T) {
	t.Parallel()
	proc.RequireStrace(t)
	c, primaries, replicas := sixNodes(t, proc.Forever, "--shutdown-on-sigterm", "save", "--shutdown-timeout", "1")
	primary, replica := primaries[0], replicas[0]
	c.awaitSettled()
	c.awaitInSync()
	primary.Must("SET", c.tags[0], "kept")
	primary.Must("CONFIG", "SET", "rdb-key-save-delay", strconv.FormatInt(proc.Forever.Microseconds(), 10))
	undo := proc.SlowDisks(proc.Forever, replica)
	primary.Signal(syscall.SIGTERM)
	primary.Await("the final save runs", func() bool { return strings.Contains(primary.ReadFile("log"), "Saving the final RDB snapshot") })
	undo()
	c.Await("the replica serves", func() bool { return replica.Do("APPEND", c.tags[0], "!") == "5" })
	assert.Equal(t, "PONG", primary.Do("PING"), "the save is still running")
}

func TestPrimaryThatReachesOnlyItsReplicaIsReplaced(t *testing.T) {
	t.Parallel()
	if !partitionable(t) {
		return
	}
	eachMode(t, func(t *testing.T, mode []string) {
		c, primaries, replicas := sixNodes(t, shortTimeout, mode...)
		c.awaitInSync()
		heal := c.cut(primaries[0], slices.Concat(primaries[1:], replicas[1:])...)
		c.Await("the replica serves", func() bool { return replicas[0].Do("SET", c.tags[0], "1") == "OK" })
		c.requireServing()
		heal()
		c.AwaitReplicating(primaries[0], replicas[0])
		c.requireServing()
	})
}

func TestStrictPrimaryWithALongerTimeoutServesNoStaleRead(t *testing.T) {
	t.Parallel()
	if !partitionable(t) {
		return
	}
	c, primaries, replicas := sixNodes(t, shortTimeout, "--cluster-consistency", "strict")
	primary, replica, key := primaries[0], replicas[0], c.tags[0]
	c.awaitInSync()
	primary.MustRetry("CONFIG", "SET", "cluster-node-timeout", strconv.FormatInt(proc.Forever.Milliseconds(), 10))
	c.outliveLeases()
	primary.MustRetry("SET", key, "old")
	c.cut(primary, c.Nodes...)
	c.Await("the replica serves", func() bool { return replica.Do("SET", key, "new") == "OK" })
	assert.Regexp(t, "^-CLUSTERDOWN", primary.Do("GET", key))
}

// The requests wait in the sockets, so they run before the agent has noticed that the lease has ended.
func TestResumedPrimaryServesNoStaleRead(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, shortTimeout, "--cluster-consistency", "strict")
	primary, replica, key := primaries[0], replicas[0], c.tags[0]
	c.awaitInSync()
	primary.MustRetry("SET", key, "old")
	readers := make([]*client.Client, 16)
	for i := range readers {
		readers[i] = primary.Dial()
		_, err := readers[i].Do("PING")
		require.NoError(t, err)
	}
	primary.Freeze()
	c.Await("the replica serves", func() bool { return replica.Do("SET", key, "new") == "OK" })
	for _, reader := range readers {
		require.NoError(t, reader.Send("GET", key))
		require.NoError(t, reader.Flush())
	}
	primary.Signal(syscall.SIGCONT)
	for _, reader := range readers {
		reply, err := reader.Receive()
		require.NoError(t, err)
		assert.Regexp(t, "^-(CLUSTERDOWN|MOVED)", proc.Text(reply))
	}
}

func TestHandoverRedirectsBlockedClients(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		c, primaries, replicas := sixNodes(t, proc.Forever, mode...)
		primary, replica := primaries[0], replicas[0]
		primary.MustRetry("XGROUP", "CREATE", "{b}s", "g", "$", "MKSTREAM")
		moved := "-MOVED " + slotOf("b") + " " + replica.Addr()
		want := map[string]string{
			"BLPOP {b}l 0":                                moved,
			"BZPOPMIN {b}z 0":                             moved,
			"XREAD BLOCK 0 STREAMS {b}s $":                moved,
			"XREADGROUP GROUP g c BLOCK 0 STREAMS {b}s >": moved,
			"WAIT 2 0":                                    "-UNBLOCKED",
		}
		replies := make(chan [2]string, len(want))
		for command := range want {
			go func() { replies <- [2]string{command, primary.Do(strings.Fields(command))} }()
		}
		c.Await("the clients block", func() bool { return primary.Info("blocked_clients") == strconv.Itoa(len(want)) })
		c.Failover(primary, replica)
		for range want {
			got := <-replies
			assert.Regexp(t, "^"+want[got[0]], got[1], got[0])
		}
	})
}

func TestStoppedPrimaryIsShownAsFailed(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		c, primaries, replicas := sixNodes(t, proc.Forever, mode...)
		c.Stop(primaries[0])
		c.AwaitAll("shows master,fail", func(n *proc.Node) bool {
			return slices.Equal(n.View(primaries[0]).Flags, []string{"master", "fail"}) && n.View(replicas[0]).Slots.Has(0)
		})
		want := []string{replicas[0].ID, primaries[1].ID, primaries[2].ID}
		for _, n := range c.Running() {
			assert.ElementsMatch(t, want, onlinePrimaries(n), n.Addr())
		}
		c.AwaitReplicating(primaries[0].Start(), replicas[0])
		for _, n := range c.Running() {
			assert.ElementsMatch(t, want, onlinePrimaries(n), n.Addr())
		}
	})
}

// onlinePrimaries returns the ids that CLUSTER SHARDS lists with the role master and the health online.
func onlinePrimaries(n *proc.Node) (ids []string) {
	for _, shard := range n.Send([]string{"CLUSTER", "SHARDS"})[0].Elems {
		for _, member := range shard.Elems[3].Elems {
			fields := map[string]string{}
			for pair := range slices.Chunk(member.Elems, 2) {
				fields[pair[0].Text()] = pair[1].Text()
			}
			if fields["role"] == "master" && fields["health"] == "online" {
				ids = append(ids, fields["id"])
			}
		}
	}
	return ids
}
