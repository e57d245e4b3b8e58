//go:build integration

package availability

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// This file plays packet loss and silently dropped connections on persistent clusters of Valkey and of Sextant. Sextant's clients also
// write across shards, so its primaries remove replicas that are late. The plans leave out the cases in which the shard then deliberately
// waits: the primary dies before a faulty replica has rejoined, or after it has lost packets for more than a node timeout.

const (
	networkTimeout = 3 * time.Second
	endpointPort   = "6380"
)

// networkFaults precede the death of the primary. Each seed plays one.
var networkFaults = []struct {
	name string
	play func(c *cluster, r *rand.Rand, primary, replica *proc.Node)
}{
	{"replica loses packets", func(c *cluster, r *rand.Rand, _, replica *proc.Node) {
		undo := c.LosePackets(replica, drawOne(r, 10, 40, 100))
		time.Sleep(networkTimeout / 2)
		undo()
		c.awaitRejoin()
	}},
	{"primary loses packets", func(c *cluster, r *rand.Rand, primary, _ *proc.Node) {
		c.T.Cleanup(c.LosePackets(primary, drawOne(r, 40, 50)))
		time.Sleep(networkTimeout * drawOne[time.Duration](r, 2, 3) / 4)
	}},
	{"firewall forgets the replication link", func(c *cluster, _ *rand.Rand, primary, _ *proc.Node) {
		c.T.Cleanup(c.ForgetReplication(primary))
		time.Sleep(networkTimeout)
		c.awaitRejoin()
	}},
}

// awaitRejoin waits until Sextant's replicas receive writes and are in sync. Valkey promotes a replica without that.
func (c *cluster) awaitRejoin() {
	if c.Program == proc.Binary() {
		// The replica may not have heard of its removal, so ask the primary. No field shows a removal that is still being proposed.
		since := time.Now()
		c.Await("the primary keeps its replica in sync", func() bool {
			p := c.primaryOf("b")
			if p.Send(proc.Words("SET", "{b}probe", 1), proc.Words("WAIT", 1, 300))[1].Int != 1 || p.ClusterInfo("in_sync") != "2" {
				since = time.Now()
			}
			return time.Since(since) > networkTimeout/4
		})
		c.awaitInSync()
	}
}

// writeAcrossShards keeps writing through a node's endpoint until the test ends.
func writeAcrossShards(t *testing.T, entry *proc.Node) {
	var writer sync.WaitGroup
	t.Cleanup(writer.Wait)
	writer.Go(func() {
		for i := 0; t.Context().Err() == nil; i++ {
			del := []string{"DEL", fmt.Sprint("page:", i), fmt.Sprint("user:", i)}
			proc.Send(entry.Host+":"+endpointPort, client.Options{Timeout: time.Second, IOTimeout: time.Second}, del)
			time.Sleep(50 * time.Millisecond)
		}
	})
}

// failsOverAfter reports whether the replica takes over with its data after the seed's fault.
func failsOverAfter(t *testing.T, program string, seed uint64, limit time.Duration) bool {
	c := newCluster(t, networkTimeout, "--appendonly", "yes", "--repl-timeout", "600", "--repl-ping-replica-period", "1")
	c.Program = program
	if program == proc.Binary() {
		c.Directives = append(c.Directives, "--cluster-endpoint-port", endpointPort, "--cluster-consistency", []string{"strict", "async"}[seed%2])
	}
	nodes := c.startNodes(6)
	c.Tool(slices.Concat([]string{"create", "--replicas", "1", "--yes"}, c.Addrs())...)
	primary := c.primaryOf("b")
	replica := c.ReplicaOf(primary)
	primary.MustRetry("SET", versionKey, 1)
	replica.AwaitCaughtUp(primary)
	if program == proc.Binary() {
		c.awaitSettled()
		writeAcrossShards(t, nodes[1])
	}
	fault := networkFaults[seed%uint64(len(networkFaults))]
	t.Log(fault.name)
	fault.play(c, rand.New(rand.NewPCG(seed, 0)), primary, replica)
	t.Cleanup(c.LosePackets(primary, 100))
	killWithChildren(primary)
	return proc.Poll(limit, func() bool { return replica.Do("GET", versionKey) == "1" })
}

func TestBadNetworkFailsOverWheneverValkeyDoes(t *testing.T) {
	t.Parallel()
	valkey := valkeyProgram(t)
	if !partitionable(t) {
		return
	}
	for seed := *valkeySeed; seed < *valkeySeed+*valkeySeeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			var theirs, ours bool
			var both sync.WaitGroup
			both.Go(func() {
				t.Run("valkey", func(t *testing.T) { theirs = failsOverAfter(t, valkey, seed, valkeyTimeout) })
			})
			t.Run("sextant", func(t *testing.T) { ours = failsOverAfter(t, proc.Binary(), seed, proc.Patience) })
			both.Wait()
			t.Logf("failed over: Valkey %t, Sextant %t", theirs, ours)
			require.True(t, ours || !theirs)
		})
	}
}
