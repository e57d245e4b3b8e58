//go:build integration

package main

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestFailoverAndRollingRestartLoseNoWrite(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 6)
	nodes := f.create(1).Nodes
	db := redis.NewClusterClient(&redis.ClusterOptions{Addrs: f.Addrs()})
	defer db.Close()
	writing, stop := context.WithCancel(t.Context())
	defer stop()
	var writers sync.WaitGroup
	acknowledged := make([][]string, len(shardKeys))
	for i, key := range shardKeys {
		writers.Go(func() {
			for n := 0; writing.Err() == nil; n++ {
				if db.SAdd(writing, key, n).Err() == nil {
					acknowledged[i] = append(acknowledged[i], strconv.Itoa(n))
				}
				time.Sleep(5 * time.Millisecond)
			}
		})
	}

	out, _ := must(t, "cluster", "failover", f.entry(), nodes[0].ID[:8], "--yes")
	assert.Contains(t, out, nodes[1].Addr+" has replaced "+nodes[0].Addr)
	before := f.awaitState("healthy").Nodes
	require.Equal(t, nodes[1].ID, before[0].ID)

	restart := []string{"cluster", "rolling-restart", f.entry(), "--yes", "--exec"}
	assert.Contains(t, fails(t, append(restart, "exit 3")...), "after 0 of 6 nodes: the --exec command failed: exit status 3")
	fails(t, append(restart, "true", "--wait", "1s")...) // the node was not restarted

	// The nodes persist nothing and get no chance to hand over.
	selected := []string{before[0].Addr, before[1].Addr}
	if os.Getenv("SEXTANT_SOAK") != "" {
		selected = f.Addrs()
	}
	out, restarted := f.roll("KILL", "--only", strings.Join(selected, ","))
	require.Contains(t, out, "nodes restarted. The cluster is healthy.")
	assert.ElementsMatch(t, selected, restarted)
	stop()
	writers.Wait()
	for i, n := range f.awaitState("healthy").Nodes {
		assert.Equal(t, before[i].Node, n.Node, "roles are restored")
	}
	for i, key := range shardKeys {
		stored, err := db.SMembersMap(t.Context(), key).Result()
		require.NoError(t, err)
		require.NotEmpty(t, acknowledged[i])
		assert.Empty(t, slices.DeleteFunc(acknowledged[i], func(member string) bool { _, ok := stored[member]; return ok }), "lost writes")
	}
}

// roll runs a rolling restart that stops each node with a signal. The test starts the nodes again.
func (f *fleet) roll(signal string, flags ...string) (output string, restarted []string) {
	argv := append([]string{"cluster", "rolling-restart", f.entry(), "--yes", "--wait", "2m", "--exec", "kill -" + signal + " $SEXTANT_NODE_PID"}, flags...)
	run := make(chan string, 1)
	go func() {
		_, out, errs := sextant("", argv...)
		run <- out + errs
	}()
	finished := proc.Poll(time.Duration(len(f.Nodes))*proc.Patience, func() bool {
		for _, n := range f.Nodes {
			if n.HasEnded() {
				restarted = append(restarted, n.Start().Addr())
			}
		}
		return len(run) > 0
	})
	require.True(f.T, finished, "the rolling restart does not end")
	return <-run, restarted
}

func TestRollingRestartStopsAtTheFirstDataLoss(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 3, "--cluster-node-timeout", "3000", "--save", "3600 1")
	f.create(0)
	f.Await("all shards accept writes", f.acceptsAllWrites)
	out, restarted := f.roll("TERM", "--allow-downtime", "--only", slices.Min(f.Addrs()))
	require.Contains(t, out, "1 node restarted")
	require.Len(t, restarted, 1)

	out, restarted = f.roll("KILL", "--allow-downtime")
	require.Contains(t, out, "it may have lost data")
	require.Len(t, restarted, 1)

	must(t, "cluster", "call", f.entry(), "config", "set", "save", "", "appendonly", "yes")
	out, restarted = f.roll("KILL", "--allow-downtime")
	require.Contains(t, out, "did not load its AOF")
	require.Len(t, restarted, 1)
}
