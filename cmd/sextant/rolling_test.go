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
)

func TestFailoverAndRollingRestartLoseNoWrite(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 6)
	nodes := f.create(1).Nodes
	db := redis.NewClusterClient(&redis.ClusterOptions{Addrs: slices.Clone(f.addrs)})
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

	// The nodes persist nothing and get no chance to hand over. The test is their supervisor.
	selected := []string{before[0].Addr, before[1].Addr}
	if os.Getenv("SEXTANT_SOAK") != "" {
		selected = f.addrs
	}
	run := make(chan string, 1)
	go func() {
		_, out, errs := sextant("", append(restart, `kill -9 "$SEXTANT_NODE_PID"`, "--wait", "2m", "--only", strings.Join(selected, ","))...)
		run <- out + errs
	}()
	var restarted []string
	for ; len(run) == 0; time.Sleep(20 * time.Millisecond) {
		for i, p := range f.procs {
			if p.HasEnded() {
				restarted = append(restarted, f.addrs[i])
				f.start(i)
			}
		}
	}
	require.Contains(t, <-run, "nodes restarted. The cluster is healthy.")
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
