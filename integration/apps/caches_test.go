//go:build integration

package apps

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

var cacheTurnovers = flag.Int("caches.turnovers", 2, "how many times the maxmemory of all shards is written to the cache database")

const (
	cacheShards    = 4
	shardMaxMemory = 20 << 20
	// The sessions expire and are never read, so any policy other than noeviction would choose them first.
	sessions, sessionBytes = 2000, 4 << 10
)

func TestQueuesBesideACache(t *testing.T) {
	apps := queueApplications(t)
	c := startCluster(t, cacheShards, proc.Words("--maxmemory", shardMaxMemory, "--repl-backlog-size", "1mb")...)
	c.endpoint.Must("CONFIG", "SET", "maxmemory-cache-databases", 1)
	for _, app := range apps {
		c.endpoint.MustRetry("KEYGROUP", "ADD", app.preset)
	}
	w := startCacheWorkload(c, apps)
	w.awaitTurnovers(1)
	if soak.Enabled() { // BullMQ takes up to a minute to recover from an interrupted delivery
		w.startWorkers(atLeastOnce)
	}
	c.killPrimary(w.awaitProgress)
	w.startWorkers(atLeastOnce, popped)

	primaries := c.primaries()
	c.AwaitHealthy(primaries[0])
	clustertest.Reshard(c.Cluster, primaries[0], primaries[1], 500)
	w.awaitProgress()
	c.removeShard(primaries[0], primaries[1])
	w.awaitProgress()

	w.awaitTurnovers(*cacheTurnovers)
	w.stopWriter()
	for _, r := range w.runs {
		r.drain()
		assert.NotRegexp(t, `(?i)eviction policy|will evict`, r.producer.Out.String()+r.worker.Out.String())
		t.Logf("%s: %d jobs accepted and done", r.app.name, len(r.jobs("accepted")))
	}
	require.Zero(t, w.missingSessions())
	require.Len(t, c.primaries(), cacheShards-1)
	for _, n := range c.primaries() {
		require.Positive(t, n.Number("evicted_keys"))
	}
	c.AwaitHealthy(primaries[1])
}

// The workload must be able to fail.
func TestRedisLosesKeysBesideACache(t *testing.T) {
	if !soak.Enabled() {
		t.Skip("set SEXTANT_SOAK")
	}
	apps := queueApplications(t)
	n := proc.NewNodeOf(t, proc.PinnedRedis(t),
		proc.Words("--save", "", "--maxmemory", cacheShards*shardMaxMemory, "--maxmemory-policy", "allkeys-lru")...).Start()
	w := startCacheWorkload(&cluster{Cluster: proc.NewCluster(t), url: "redis://" + n.Addr(), endpoint: n}, apps)
	w.awaitTurnovers(*cacheTurnovers)
	w.stopWriter()
	missing := w.missingSessions()
	t.Logf("%d of %d sessions are missing", missing, sessions)
	require.Positive(t, missing)
}

// queueApplications returns BullMQ and Sidekiq, as far as the flag -apps selects them.
func queueApplications(t *testing.T) []application {
	t.Chdir("testdata")
	apps := slices.DeleteFunc(slices.Clone(applications), func(app application) bool {
		return app.name != "bullmq" && app.name != "sidekiq" || !regexp.MustCompile(*selected).MatchString(app.name)
	})
	if len(apps) == 0 {
		t.Skip("-apps selects neither bullmq nor sidekiq")
	}
	for _, app := range apps {
		requireInstalled(t, app)
	}
	return apps
}

// removeShard drains the shard of primary, and stops its nodes.
func (c *cluster) removeShard(primary, entry *proc.Node) {
	c.T.Helper()
	replica := c.ReplicaOf(primary)
	c.Tool("del-node", entry.Addr(), replica.ID, "--yes")
	c.Tool("del-node", entry.Addr(), primary.ID, "--drain", "--yes")
	c.Stop(replica, primary)
}

// cacheWorkload has queues and sessions in database 0, and a client that keeps writing new keys to database 1.
type cacheWorkload struct {
	c          *cluster
	runs       []*run
	written    atomic.Int64 // bytes that the cache has accepted
	stopWriter func()
}

func sessionKey(i int) string { return fmt.Sprint("session:", i) }

func startCacheWorkload(c *cluster, apps []application) *cacheWorkload {
	w := &cacheWorkload{c: c}
	var commands [][]string
	for i := range sessions {
		commands = append(commands, []string{"SET", sessionKey(i), noise(sessionBytes), "EX", "100000"})
	}
	for _, reply := range c.endpoint.Send(commands...) {
		require.NoError(c.T, reply.Err())
	}
	for _, app := range apps {
		r := newRun(c, app)
		r.producer.Start()
		w.runs = append(w.runs, r)
	}
	w.awaitProgress()

	ctx, cancel := context.WithCancel(c.T.Context())
	var writer sync.WaitGroup
	writer.Go(func() { w.writeCache(ctx) })
	w.stopWriter = func() {
		cancel()
		writer.Wait()
	}
	c.T.Cleanup(w.stopWriter)
	return w
}

func noise(size int) string {
	value := make([]byte, size)
	_, _ = rand.Read(value) // it never fails
	return string(value)
}

// writeCache accepts the errors of a failover, but not OOM.
func (w *cacheWorkload) writeCache(ctx context.Context) {
	const batch, pause = 16, 10 * time.Millisecond // the pause leaves CPU time to the applications
	value := noise(32 << 10)
	for next := 0; ctx.Err() == nil; time.Sleep(pause) {
		var commands [][]string
		for ; len(commands) < batch; next++ {
			commands = append(commands, []string{"SET", fmt.Sprint("cached:", next), value})
		}
		for _, reply := range proc.Send(w.c.endpoint.Addr(), client.Options{DB: 1, IOTimeout: proc.Patience}, commands...) {
			text := proc.Text(reply)
			if text == "OK" {
				w.written.Add(int64(len(value)))
			} else if strings.HasPrefix(text, "-OOM") {
				w.c.T.Errorf("a write to the cache has failed: %s", text)
				return
			}
		}
	}
}

func (w *cacheWorkload) awaitTurnovers(n int) {
	for turnover := range int64(n) {
		w.c.Await("the cache's writes", func() bool { return w.written.Load() >= (turnover+1)*cacheShards*shardMaxMemory })
	}
}

// startWorkers starts the workers of the applications with these kinds of delivery, unless they have been started.
func (w *cacheWorkload) startWorkers(kinds ...delivery) {
	for _, r := range w.runs {
		if slices.Contains(kinds, r.app.delivery) && r.worker.Ended() == nil {
			r.worker.Start()
			r.awaitProgress()
		}
	}
}

func (w *cacheWorkload) awaitProgress() {
	for _, r := range w.runs {
		r.awaitProgress()
	}
}

func (w *cacheWorkload) missingSessions() (missing int) {
	var commands [][]string
	for i := range sessions {
		commands = append(commands, []string{"STRLEN", sessionKey(i)})
	}
	for _, reply := range w.c.endpoint.Send(commands...) {
		require.NoError(w.c.T, reply.Err())
		if reply.Int != sessionBytes {
			missing++
		}
	}
	return missing
}
