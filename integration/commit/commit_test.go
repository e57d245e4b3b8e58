//go:build integration

// Package commit tests the operations that must wait until their effects survive a failover. Each test stalls the replication link
// of a member of the in-sync set, and requires that the operation completes only after the stall.
package commit

import (
	"encoding/json"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/slot"
)

func TestMain(m *testing.M) { proc.Main(m) }

// window is how long a test watches an operation that must not complete. A busy machine can only hide a missing wait.
const window = time.Second

// With three shards, the first owns firstKey and the second owns secondKey.
const firstKey, secondKey = "b", "c"

type node struct {
	*proc.Node
	announced, endpoint string
}

type shard struct {
	primary  *node
	replicas []*node
}

type cluster struct {
	*proc.Cluster
	network *proc.Network
	shards  []shard
}

// newCluster forms a cluster without files, in which no timeout removes a replica from the in-sync set.
func newCluster(t *testing.T, shards, replicas int, directives ...string) *cluster {
	t.Parallel()
	forever := proc.Forever.Milliseconds()
	c := &cluster{network: proc.NewNetwork(t), Cluster: proc.NewCluster(t, proc.Words(directives, "--save", "",
		"--cluster-node-timeout", 30000, "--cluster-strict-ack-timeout", forever, "--cluster-manual-failover-timeout", forever)...)}
	var nodes []*node
	var addrs []string
	for range shards * (1 + replicas) {
		port := strconv.Itoa(proc.FreePort(t))
		n := &node{Node: c.NewNode("--cluster-endpoint-port", port)}
		n.announced = c.network.Attach(n.Node)
		n.endpoint = net.JoinHostPort(n.Start().Host, port)
		nodes, addrs = append(nodes, n), append(addrs, n.announced)
	}
	c.Tool(proc.Words("create", "--yes", "--replicas", replicas, addrs)...)
	c.AwaitReady()
	for _, primary := range nodes[:shards] {
		s := shard{primary: primary}
		for _, n := range nodes[shards:] {
			if n.View(n.Node).Primary == primary.ID {
				s.replicas = append(s.replicas, n)
			}
		}
		require.Len(t, s.replicas, replicas)
		c.shards = append(c.shards, s)
	}
	return c
}

// requireWait stalls the link of a replica, and repeats attempt on another goroutine until that reports success.
// The success must come after the stall, which lasts for window.
func (c *cluster) requireWait(replica *node, attempt func() bool) {
	c.T.Helper()
	var succeeded, abandoned atomic.Bool
	defer abandoned.Store(true)
	c.network.DelayReplication(replica.Node, proc.Forever)
	go proc.Poll(proc.Forever, func() bool {
		succeeded.Store(!abandoned.Load() && attempt())
		return succeeded.Load() || abandoned.Load()
	})
	proc.Throughout(window, func() { require.False(c.T, succeeded.Load(), "the operation did not wait for the replica") })
	c.network.DelayReplication(replica.Node, 0)
	c.Await("the operation succeeds after the stall", succeeded.Load)
}

func TestSlotMoveWaitsForTheReplicasOfBothShards(t *testing.T) {
	c := newCluster(t, 3, 1)
	c.shards[0].primary.MustRetry("SET", firstKey, "moved")
	at := slot.OfString(firstKey)
	for i := range 2 { // the slot moves to the second shard, and then from it
		source, target := c.shards[i].primary, c.shards[i+1].primary
		c.requireWait(c.shards[1].replicas[0], func() bool {
			source.Do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", at, at, "NODE", target.ID) // refused while a move runs
			return target.Do("GET", firstKey) == "moved"
		})
	}
}

// The source's replica must know that the key may be on the target before the key is sent.
func TestMigrateWaitsForTheReplicaOfTheSource(t *testing.T) {
	c := newCluster(t, 3, 1)
	source, target, at := c.shards[0].primary, c.shards[1].primary, slot.OfString(firstKey)
	source.MustRetry("SET", firstKey, "moved")
	target.MustRetry("CLUSTER", "SETSLOT", at, "IMPORTING", source.ID)
	source.MustRetry("CLUSTER", "SETSLOT", at, "MIGRATING", target.ID)
	c.requireWait(c.shards[0].replicas[0], func() bool {
		source.Do("MIGRATE", target.Host, target.Port, firstKey, 0, proc.Patience.Milliseconds())
		return target.Do("CLUSTER", "COUNTKEYSINSLOT", at) == "1"
	})
}

func TestTransactionWaitsForTheReplicasOfEachShard(t *testing.T) {
	c := newCluster(t, 3, 1)
	entry := c.shards[0].primary
	for _, s := range c.shards[:2] {
		c.requireWait(s.replicas[0], func() bool {
			return proc.Text(proc.Send(entry.endpoint, client.Options{}, []string{"MSET", firstKey, "1", secondKey, "1"})[0]) == "OK"
		})
	}
}

func TestArchiveFeedSendsOnlyCommittedWrites(t *testing.T) {
	c := newCluster(t, 1, 2)
	primary := c.shards[0].primary
	primary.MustRetry("CLUSTER", "ARCHIVE", "REGISTER", "test")
	shardID := primary.Must("CLUSTER", "MYSHARDID")
	var status struct {
		Archive string
		End     struct {
			History string
			Offset  int64
		}
	}
	read := func() (data string, ok bool) {
		reply := primary.Reply("CLUSTER", "ARCHIVE", "READ", status.Archive, status.End.History, status.End.Offset, 1<<20, shardID)
		if reply.Err() != nil {
			return "", false
		}
		data = reply.Elems[3].Text()
		status.End.Offset += int64(len(data))
		return data, true
	}
	primary.Await("serves the feed", func() bool {
		require.NoError(t, json.Unmarshal([]byte(primary.Must("CLUSTER", "ARCHIVE", "STATUS")), &status))
		_, ok := read()
		return ok
	})
	c.requireWait(c.shards[0].replicas[0], func() bool {
		primary.Do("SET", firstKey, "archived")
		data, _ := read()
		return strings.Contains(data, "archived")
	})
}

func TestStandbyConfirmsOnlyCommittedBatches(t *testing.T) {
	c := newCluster(t, 1, 2)
	primary := c.shards[0].primary
	role := fmt.Sprintf(`{"cluster":%q,"epoch":1,"state":"standby"}`, primary.ClusterInfo("cluster_id"))
	require.JSONEq(t, role, primary.MustRetry("CLUSTER", "STANDBY", "ROLE", role))
	const payload = "\x00\x00\x03" + "\x03SET\x01k\x01v" // step 0, database 0 and three words
	c.requireWait(c.shards[0].replicas[0], func() bool {
		return primary.Reply("CLUSTER", "STANDBY", "APPLY", `{"role":`+role+`,"slots":"0-16383"}`, payload).Err() == nil
	})
	require.Equal(t, "1", c.shards[0].replicas[0].Do("DBSIZE"))
}

// A change that moves keys between shards also waits in the steps of that move, so this one has a single shard.
func TestKeyGroupChangeWaitsForTheReplicas(t *testing.T) {
	c := newCluster(t, 1, 2)
	primary := c.shards[0].primary
	c.requireWait(c.shards[0].replicas[0], func() bool { return primary.Reply("KEYGROUP", "ADD", "mail", "mail:").Err() == nil })
}

// The dispatcher holds a reply for the writes that precede the request, so the write must arrive while the query runs. The test
// repeats the query until that has happened.
func TestStrictSearchWaitsForAConcurrentWrite(t *testing.T) {
	const documents = 30000
	c := newCluster(t, 1, 2, "--cluster-consistency", "strict")
	primary, entry, behind := c.shards[0].primary, c.shards[0].replicas[0], c.shards[0].replicas[1]
	primary.MustRetry("FT.CREATE", "index", "SCHEMA", "tag", "TAG")
	primary.MustRetry("EVAL", "for i = 1, ARGV[1] do redis.call('HSET', KEYS[1]..i, 'tag', 't', 'n', 0) end", 1, "{k}", documents)
	sum := func() string {
		return entry.Do("FT.AGGREGATE", "index", "*", "LOAD", 1, "@n", "GROUPBY", 0, "REDUCE", "SUM", 1, "@n", "TIMEOUT", proc.Patience.Milliseconds())
	}
	c.Await("a query sees a concurrent write", func() bool {
		before, reply, written := sum(), make(chan string, 1), make(chan string, 1)
		if strings.HasPrefix(before, "-") { // the index is not ready
			return false
		}
		c.network.DelayReplication(behind.Node, proc.Forever)
		go func() { reply <- sum() }()
		primary.Await("runs the query", func() bool { return len(reply) > 0 || primary.Info("blocked_clients") == "1" })
		go func() { // one of the two documents is loaded late
			written <- primary.Do("EVAL", "for _, key in ipairs(KEYS) do redis.call('HINCRBY', key, 'n', 1) end", 2, "{k}1", fmt.Sprint("{k}", documents))
		}()
		early := proc.Poll(window, func() bool { return len(reply) > 0 })
		c.network.DelayReplication(behind.Node, 0)
		require.Equal(t, "(nil)", <-written)
		after := <-reply
		sawWrite := after != before && !strings.HasPrefix(after, "-")
		require.False(t, early && sawWrite, "the query returned %s before the replica had the write", after)
		return sawWrite
	})
}

// The successor has the write, but its reply waits for another replica. An early demotion would leave the write in doubt.
func TestHandoverWaitsForHeldReplies(t *testing.T) {
	c := newCluster(t, 1, 2, "--cluster-consistency", "strict")
	primary, successor, behind := c.shards[0].primary, c.shards[0].replicas[0], c.shards[0].replicas[1]
	primary.MustRetry("SET", firstKey, "1")
	c.network.DelayReplication(behind.Node, proc.Forever)
	reply := make(chan string, 1)
	go func() { reply <- primary.Do("SET", secondKey, "1") }()
	successor.AwaitReply("2", "DBSIZE")
	successor.MustRetry("CLUSTER", "FAILOVER")
	c.requireWait(behind, func() bool { return successor.Info("role") == "master" })
	require.Equal(t, "OK", <-reply)
}

func TestLabelQueryOfASoleShardShowsOnlyCommittedWrites(t *testing.T) {
	c := newCluster(t, 1, 2, "--cluster-consistency", "strict")
	primary := c.shards[0].primary
	primary.MustRetry("TS.CREATE", "first")
	write := sync.OnceFunc(func() { go primary.Do("TS.CREATE", "second", "LABELS", "a", "b") })
	c.requireWait(c.shards[0].replicas[0], func() bool {
		write()
		return primary.Do("TS.QUERYINDEX", "a=b") == "[second]"
	})
}

// On the general path, a node answers for its own slots without FT._SHARD, unless the dispatcher must make the query wait.
func TestOwnPartOfAQueryWaitsForATransaction(t *testing.T) {
	c := newCluster(t, 3, 1)
	entry := c.shards[0].primary
	filter := "a=" + strings.Repeat("b", 20<<10) // too long for a scatter
	entry.MustRetry("TS.QUERYINDEX", filter)
	entry.Must("CONFIG", "RESETSTAT")
	entry.Must("TS.QUERYINDEX", filter)
	require.Empty(t, entry.Info("cmdstat_ft._shard"))

	write := sync.OnceFunc(func() {
		go proc.Send(entry.endpoint, client.Options{}, []string{"MSET", firstKey, "1", secondKey, "1"})
	})
	c.requireWait(c.shards[1].replicas[0], func() bool { // the transaction holds the entry node's slot while it waits
		write()
		return entry.Do("TS.QUERYINDEX", filter) == "[]" && entry.Info("cmdstat_ft._shard") != ""
	})
}
