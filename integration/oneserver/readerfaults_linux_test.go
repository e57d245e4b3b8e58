//go:build integration

package oneserver

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/internal/quiet"
	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/integration/proc"
)

// readLoad reads the keys of a readerCluster, and fails the test on an error or a wrong value.
type readLoad struct {
	t       *testing.T
	rounds  []*atomic.Int64 // of each connection
	longest atomic.Int64    // the time.Duration of the slowest read
	stop    func()
}

// startReads opens three connections to the reader port of each node: for single keys, for MGET and for scripts.
func (c *readerCluster) startReads(t *testing.T, nodes ...*proc.Node) *readLoad {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	l := &readLoad{t: t, stop: func() {
		cancel()
		running.Wait()
	}}
	defer t.Cleanup(l.stop) // it must run before the connections are closed
	for i := range 3 * len(nodes) {
		conn, rounds, random := c.readers[nodes[i/3]].Dial(), new(atomic.Int64), rand.New(rand.NewPCG(1, uint64(i)))
		l.rounds = append(l.rounds, rounds)
		running.Go(func() {
			for ctx.Err() == nil {
				args, want := randomRead(i%3, random)
				began := time.Now()
				reply, err := conn.DoContext(ctx, args...)
				if ctx.Err() != nil || !assert.NoError(t, err) || !assert.Equal(t, want, proc.Text(reply), "%v through %s", args, nodes[i/3].Addr()) {
					return
				}
				l.longest.Store(max(l.longest.Load(), int64(time.Since(began))))
				rounds.Add(1)
				time.Sleep(2 * time.Millisecond) // leaves CPU time for the nodes
			}
		})
	}
	return l
}

func randomRead(kind int, random *rand.Rand) (args []string, want string) {
	var keys, values []string
	for range 20 {
		value := strconv.Itoa(random.IntN(readerKeys))
		keys, values = append(keys, "k:"+value), append(values, value)
	}
	switch kind {
	case 0:
		return []string{"GET", keys[0]}, values[0]
	case 1:
		return append([]string{"MGET"}, keys...), fmt.Sprint(values)
	}
	return []string{"EVAL", "return redis.call('GET', KEYS[1])", "1", keys[0]}, values[0]
}

// awaitProgress waits until each connection has done further reads.
func (l *readLoad) awaitProgress() {
	l.t.Helper()
	for _, rounds := range l.rounds {
		goal := rounds.Load() + 20
		proc.Await(l.t, "a reader makes progress", func() bool { return l.t.Failed() || rounds.Load() >= goal })
	}
	require.False(l.t, l.t.Failed())
}

// requireNoWaitAbove checks the slowest read since its last call.
func (l *readLoad) requireNoWaitAbove(limit time.Duration, fault string) {
	l.t.Helper()
	l.awaitProgress()
	longest := time.Duration(l.longest.Swap(0))
	l.t.Logf("%s: the slowest read took %v", fault, longest)
	require.Less(l.t, longest, soak.Limit(limit), fault)
}

// With this node timeout, reads that waited for the failure detector would never finish.
func TestReadsLeaveACopyWithoutTheFailureDetector(t *testing.T) {
	t.Parallel()
	c := newReaderCluster(t, "--cluster-node-timeout", "600000", "--enable-debug-command", "yes")
	for range 4 {
		c.newNode().Start()
	}
	c.form(2)
	entry, primary, replica := c.Nodes[0], c.Nodes[1], c.Nodes[3]
	fromReplica := func() { c.awaitServed(entry, served{replica: 1}, "GET", "k:0") }

	fromReplica()
	reads := c.startReads(t, entry)
	reads.awaitProgress()
	replica.Freeze()
	reads.requireNoWaitAbove(2500*time.Millisecond, "a frozen replica")
	replica.Signal(syscall.SIGCONT)
	reads.stop()

	fromReplica()
	reads = c.startReads(t, entry)
	reads.awaitProgress()
	replica.Kill()
	reads.requireNoWaitAbove(time.Second, "a crashed replica")
	primary.Must("CONFIG", "SET", "rdb-key-save-delay", 5000)
	replica.Start()
	own := c.startReads(t, replica)
	replica.AwaitCaughtUp(primary)
	own.awaitProgress()
	reads.requireNoWaitAbove(time.Second, "a full sync")
	own.stop()
	assert.Zero(t, servedBy(entry, reads.awaitProgress).replica, "the connections keep their copy")

	fromReplica()
	if soak.Enabled() {
		began := time.Now()
		entry.AwaitWithin(2*time.Minute, "the connections return", func() bool { return servedBy(entry, reads.awaitProgress).primary == 0 })
		require.Greater(t, time.Since(began), 50*time.Second)
	}
	primary.Freeze()
	reads.requireNoWaitAbove(2500*time.Millisecond, "a frozen primary")
	primary.Kill()
	reads.requireNoWaitAbove(time.Second, "a crashed primary")
}

func TestSlowAndLargeReadsStayOnTheirCopy(t *testing.T) {
	quiet.Require(t) // a second of silence would move the reads
	t.Parallel()
	c := newReaderCluster(t)
	for range 4 {
		c.newNode().Start()
	}
	c.form(2)
	entry, replica, large := c.Nodes[0], c.Nodes[3], strings.Repeat("x", 300<<10)
	c.at(0).Must("MSET", "{k:0}", large, "{k:2}", large)
	replica.AwaitCaughtUp(c.Nodes[1])
	c.awaitServed(entry, served{replica: 1}, "GET", "k:0")

	pipeline := slices.Repeat([][]string{{"MGET", "{k:0}", "{k:2}"}, {"GET", "{k:0}"}, {"GET", "k:3"}}, 40)
	reads := servedBy(entry, func() {
		for i, reply := range c.readers[entry].Send(pipeline...) {
			require.True(t, proc.Text(reply) == []string{"[" + large + " " + large + "]", large, "3"}[i%3], "reply %d", i)
		}
	})
	assert.Zero(t, reads.primary)

	const slow = "local function now() local t = redis.call('TIME') return t[1] * 1e6 + t[2] end " +
		"local began = now() while now() - began < 2e6 do end return redis.call('GET', KEYS[1])"
	assert.Equal(t, served{replica: 1}, servedBy(entry, func() { assert.Equal(t, "0", c.readers[entry].Do("EVAL", slow, 1, "k:0")) }))
}

func TestReadsThroughFailoversAndAPartition(t *testing.T) {
	t.Parallel()
	c, network := newReaderCluster(t, "--cluster-node-timeout", "2000", "--cluster-endpoint-retry-timeout", "3000"), proc.NewNetwork(t)
	for range 3 {
		c.attach(network, c.newNode()).Start()
	}
	c.form(1)
	first, second, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	local := func(nodes ...*proc.Node) {
		for _, n := range nodes {
			c.awaitServed(n, served{local: 1}, "GET", "k:0")
		}
	}
	local(c.Nodes...)

	reads := c.startReads(t, c.Nodes...)
	slow := c.readers[second].Dial()
	var slowReads sync.WaitGroup
	var done atomic.Bool
	slowReads.Go(func() {
		for !done.Load() {
			reply, err := slow.Do("EVAL", "for i = 1, 2e6 do end return redis.call('GET', KEYS[1])", "1", "k:7")
			if !assert.NoError(t, err) || !assert.Equal(t, "7", proc.Text(reply)) {
				return
			}
		}
	})
	second.Must("CLUSTER", "FAILOVER")
	first.AwaitInfo("master_link_status", "up")
	done.Store(true)
	slowReads.Wait()
	reads.requireNoWaitAbove(2*time.Second, "a failover beside slow readers")
	reads.stop()

	c.AwaitReady()
	local(c.Nodes...)
	network.Isolate(third)
	c.Await("the refusal", func() bool { return strings.HasPrefix(c.readers[third].Do("GET", "k:1"), "-CLUSTERDOWN") })
	third.Must("CONFIG", "SET", "cluster-allow-reads-when-down", "yes")
	c.readers[third].AwaitReply("1", "GET", "k:1")
	network.Heal()

	c.AwaitReady()
	local(c.Nodes...)
	reads = c.startReads(t, first, third)
	second.Kill()
	c.at(0).AwaitReply("OK", "SET", "after", "the failover")
	reads.requireNoWaitAbove(time.Second, "a crashed primary")
}

// attach is Network.Attach for a node whose endpoint and reader port the test uses.
func (c *readerCluster) attach(network *proc.Network, n *proc.Node) *proc.Node {
	network.Attach(n)
	c.endpoints[n].Host, c.readers[n].Host = n.Host, n.Host
	return n
}

func TestNoKeyIsMissingOnLaggingReplicasWhileSlotsMove(t *testing.T) {
	t.Parallel()
	c, network := newReaderCluster(t), proc.NewNetwork(t)
	for range 4 {
		c.attach(network, c.newNode()).Start()
	}
	c.form(2)
	replicas := c.Nodes[2:]
	for _, n := range replicas {
		c.awaitServed(n, served{local: 1, replica: 1}, "MGET", "k:2", "k:0")
	}
	reads := c.startReads(t, replicas...)
	lag := func(d time.Duration) {
		for _, n := range replicas {
			network.DelayReplication(n, d)
		}
	}
	lag(100 * time.Millisecond)
	clustertest.Reshard(c.Cluster, c.Nodes[0], c.Nodes[1], 3000)
	lag(0)
	clustertest.Reshard(c.Cluster, c.Nodes[1], c.Nodes[0], 100, "--key-by-key")
	reads.awaitProgress()

	// An operator moves a slot without waiting for the replicas, which learn of the new owner long before they get the key.
	source, target := c.Nodes[1], c.Nodes[0]
	at := source.Must("CLUSTER", "KEYSLOT", "k:0")
	reads.stop() // awaitServed would count these reads too
	c.awaitServed(replicas[0], served{local: 1, replica: 1}, "MGET", "k:203", "k:0")
	reads = c.startReads(t, replicas...)
	reads.awaitProgress()
	target.Must("ACL", "SETUSER", "mover", "on", ">secret", "~*", "+restore-asking", "+select")
	network.DelayReplication(replicas[0], time.Hour)
	target.Must("CLUSTER", "SETSLOT", at, "IMPORTING", source.ID)
	source.Must("CLUSTER", "SETSLOT", at, "MIGRATING", target.ID)
	source.Must("MIGRATE", target.Host, target.Port, "", 0, 5000, "AUTH2", "mover", "secret", "KEYS", "k:0")
	for _, n := range replicas {
		assert.Equal(t, "[0 2]", c.readers[n].Do("MGET", "k:0", "k:2"))
	}
	target.Must("CLUSTER", "SETSLOT", at, "NODE", target.ID)
	source.Must("CLUSTER", "SETSLOT", at, "NODE", target.ID)
	c.Await("the lagging replica has the new map", func() bool {
		return proc.Text(replicas[0].Send([]string{"READONLY"}, []string{"GET", "k:0"})[1]) == "(nil)"
	})
	for _, n := range replicas {
		assert.Equal(t, "0", c.readers[n].Do("GET", "k:0"))
	}
	reads.awaitProgress()
	reads.stop()

	c.awaitServed(replicas[0], served{primary: 1}, "GET", "k:203") // the lag has passed the limit
	lag(100 * time.Millisecond)
	c.awaitServed(replicas[0], served{local: 1}, "GET", "k:0")

	reads = c.startReads(t, replicas...)
	c.at(0).Must("KEYGROUP", "ADD", "g", "k:")
	c.AwaitAll("all keys are in one shard", func(n *proc.Node) bool {
		keys := n.Do("DBSIZE")
		return n.Info("key_groups_changing") != "1" && (keys == "0" || keys == strconv.Itoa(readerKeys))
	})
	reads.awaitProgress()
}
