//go:build integration

package cluster

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// counters are keys that writers count up for as long as a test moves their slots. Every
// acknowledged increment must be there at the end, and none twice.
type counters struct {
	t      *testing.T
	client *redis.ClusterClient
	acked  []atomic.Int64
	unsure []atomic.Int64 // increments whose outcome nobody told
	stop   chan struct{}
	work   sync.WaitGroup
}

// counterKey puts every tenth counter in slot 0, so that even a small reshard moves keys that are being written.
func counterKey(i int) string {
	if i%10 == 0 {
		return inSlot0("counter:" + strconv.Itoa(i))
	}
	return "counter:" + strconv.Itoa(i)
}

// countUp begins to write to n keys, some of them many-elemented, one with a long string.
func countUp(g *grid, n int) *counters {
	c := &counters{t: g.T.(*testing.T), client: g.client(), acked: make([]atomic.Int64, n), unsure: make([]atomic.Int64, n), stop: make(chan struct{})}
	ctx := context.Background()
	for w := range 6 {
		c.work.Add(1)
		go func() {
			defer c.work.Done()
			for i := w; ; i = (i + 7) % n {
				select {
				case <-c.stop:
					return
				case <-time.After(time.Millisecond): // leaves CPU time for the move
				}
				var err error
				switch i % 3 {
				case 0:
					err = c.client.Incr(ctx, counterKey(i)).Err()
				case 1:
					err = c.client.HIncrBy(ctx, counterKey(i), "n", 1).Err()
				case 2: // a deletion in the middle of a move must not bring the key back
					_, err = c.client.TxPipelined(ctx, func(p redis.Pipeliner) error {
						p.RPush(ctx, counterKey(i), "x")
						return nil
					})
				}
				if err == nil {
					c.acked[i].Add(1)
				} else {
					c.unsure[i].Add(1)
				}
			}
		}()
	}
	return c
}

// end stops the writers and compares.
func (c *counters) end() {
	assert.Eventually(c.t, func() bool {
		var total int64
		for i := range c.acked {
			total += c.acked[i].Load()
		}
		return total > 1000
	}, proc.Patience, 10*time.Millisecond, "the writers make progress")
	close(c.stop)
	c.work.Wait()
	ctx := context.Background()
	total, unsure := int64(0), int64(0)
	for i := range c.acked {
		var got int64
		var err error
		switch i % 3 {
		case 0:
			got, err = c.client.Get(ctx, counterKey(i)).Int64()
		case 1:
			got, err = c.client.HGet(ctx, counterKey(i), "n").Int64()
		case 2:
			got, err = c.client.LLen(ctx, counterKey(i)).Result()
		}
		if err != nil && err != redis.Nil {
			require.NoError(c.t, err)
		}
		acked, maybe := c.acked[i].Load(), c.unsure[i].Load()
		assert.GreaterOrEqual(c.t, got, acked, "%s lost writes", counterKey(i))
		assert.LessOrEqual(c.t, got, acked+maybe, "%s was counted twice", counterKey(i))
		total, unsure = total+acked, unsure+maybe
	}
	fmt.Printf("  %d increments acknowledged, %d without an answer\n", total, unsure)
	assert.Less(c.t, unsure, total/100+10, "clients were hardly disturbed")
}

// The unmodified redis-cli, and our own tool, move slots with keys there and back while clients write.
func TestReshardUnderWrites(t *testing.T) {
	t.Parallel()
	for name, tool := range map[string]func(g *grid, a, b *proc.Node){
		"redis-cli": func(g *grid, a, b *proc.Node) {
			out := g.MustRun("redis-cli", "--cluster", "reshard", a.Addr(), "--cluster-from", a.ID, "--cluster-to", b.ID, "--cluster-slots", "40", "--cluster-yes", "--cluster-pipeline", "20")
			assert.Equal(g.T, 40, strings.Count(out, "from "+a.Addr()+" to "+b.Addr()+":"), "slots moved")
			out = g.MustRun("redis-cli", "--cluster", "rebalance", a.Addr(), "--cluster-threshold", "0.1")
			assert.Contains(g.T, out, "slots from "+b.Addr()+" to "+a.Addr())
		},
		"sextant": func(g *grid, a, b *proc.Node) {
			out := g.Tool("reshard", a.Addr(), "--from", a.ID, "--to", b.ID, "--slots", "1000", "--yes")
			assert.Contains(g.T, out, "[OK] 1000 slots and ")
			out = g.Tool("rebalance", a.Addr(), "--yes")
			assert.Contains(g.T, out, "[OK] ")
			g.AwaitReady()
			assert.Contains(g.T, g.Tool("rebalance", b.Addr(), "--yes"), "Nothing to move")
		},
	} {
		t.Run(name, func(t *testing.T) { reshardUnderWrites(t, tool) })
	}
}

func reshardUnderWrites(t *testing.T, tool func(g *grid, a, b *proc.Node)) {
	g := newGrid(t, 3, "--cluster-node-timeout", "5000")
	g.formOurs(0)
	data := stanzas(t, 600)
	ctx := context.Background()
	client := g.client()
	for _, s := range data {
		require.NoError(t, client.Set(ctx, s.name, s.text, 0).Err())
	}
	c := countUp(g, 300)
	began := time.Now()
	tool(g, g.Nodes[0], g.Nodes[1])
	fmt.Printf("  slots there and the cluster even again in %v\n", time.Since(began).Round(time.Millisecond))
	c.end()
	assert.Contains(t, g.MustRun("redis-cli", "--cluster", "check", g.Nodes[0].Addr()), "[OK] All 16384 slots covered.")
	for _, s := range data {
		v, err := client.Get(ctx, s.name).Result()
		require.NoError(t, err, s.name)
		require.Equal(t, s.text, v)
	}
	g.Kill(g.Nodes...)
}

// While slots are moved their old and their new shard get other primaries, by order and by the death of one. The tool says what it
// waits for, and goes on with whoever leads then.
func TestReshardGoesOnThroughFailovers(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 6, "--cluster-node-timeout", "2000")
	g.formOurs(1)
	client := g.client()
	for _, s := range stanzas(t, 3000) {
		require.NoError(t, client.Set(context.Background(), s.name, s.text, 0).Err())
	}
	writers := countUp(g, 300)
	a, b := g.Nodes[0], g.Nodes[1]
	heirs := map[*proc.Node]*proc.Node{a: g.ReplicaOf(a), b: g.ReplicaOf(b)}
	tool := proc.Prepare(t, proc.Binary(), "cluster", "reshard", g.Nodes[2].Addr(), "--from", a.ID, "--to", b.ID, "--slots", "5000", "--key-by-key", "--yes")
	tool.Start()
	// on waits until more slots have moved. It reports false when the tool has ended.
	on := func(slots int) bool {
		for from := -1; !tool.HasEnded(); time.Sleep(5 * time.Millisecond) { // it tells by what it prints
			const label = ">>> moving slots: "
			out, at := tool.Out.String(), 0
			if _, err := fmt.Sscanf(out[max(strings.LastIndex(out, label), 0):], label+"%d of", &at); err != nil {
				continue
			}
			if from < 0 {
				from = at
			}
			if at >= from+slots {
				return true
			}
		}
		return false
	}
	swaps, killed := 0, (*proc.Node)(nil)
	for killed == nil && on(400) {
		leads, follows := []*proc.Node{a, b}[swaps%2], heirs[[]*proc.Node{a, b}[swaps%2]]
		if follows.Info("role") == "master" {
			leads, follows = follows, leads
		}
		if swaps++; swaps == 6 {
			writers.end() // an order loses nothing; a death may take the last writes with it
			killed = leads
			leads.Kill()
		} else {
			require.Equal(t, "OK", follows.Do("CLUSTER", "FAILOVER"))
		}
		follows.Await("leads", func() bool { return follows.Info("role") == "master" })
	}
	require.NotNil(t, killed)
	killed.Start()
	<-tool.Ended()
	for _, line := range strings.Split(tool.Out.String(), "\n") {
		if !strings.HasPrefix(line, ">>> moving slots: ") {
			fmt.Println("  " + line)
		}
	}
	assert.Contains(t, tool.Out.String(), "[OK] 5000 slots and ")
	g.Kill(g.Nodes...)
}

// A reshard that was broken off leaves an open slot with keys on both sides; redis-cli --cluster
// fix finishes it. Meanwhile single keys work through ASK, several through TRYAGAIN.
func TestFixHalfMovedSlot(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 3, "--cluster-node-timeout", "5000")
	g.formOurs(0)
	a, b := g.Nodes[0], g.Nodes[1]
	for i := range 9 {
		require.Equal(t, "OK", g.redisCLILine(0, fmt.Sprintf("SET {06S}%d v%d", i, i)))
	}
	slot := a.Do("CLUSTER", "KEYSLOT", "{06S}0")
	require.Equal(t, "0", slot)
	require.Equal(t, "OK", b.Do("CLUSTER", "SETSLOT", slot, "IMPORTING", a.ID))
	require.Equal(t, "OK", a.Do("CLUSTER", "SETSLOT", slot, "MIGRATING", b.ID))
	require.Equal(t, "OK", a.Do("MIGRATE", "127.0.0.1", b.Port, "", 0, 5000, "KEYS", "{06S}0", "{06S}1", "{06S}2", "{06S}3"))
	assert.Equal(t, "NOKEY", a.Do("MIGRATE", "127.0.0.1", b.Port, "{06S}0", 0, 5000), "not redirected")
	assert.Equal(t, "5", a.Do("CLUSTER", "COUNTKEYSINSLOT", slot))
	assert.Equal(t, "4", b.Do("CLUSTER", "COUNTKEYSINSLOT", slot))

	ask := "-ASK " + slot + " " + b.Addr()
	assert.Equal(t, ask, a.Do("GET", "{06S}0"))
	assert.Equal(t, "v5", a.Do("GET", "{06S}5"))
	assert.Equal(t, ask, a.Do("MGET", "{06S}0", "{06S}1"))
	assert.True(t, strings.HasPrefix(a.Do("MGET", "{06S}0", "{06S}5"), "-TRYAGAIN "))
	assert.True(t, strings.HasPrefix(b.Do("GET", "{06S}0"), "-MOVED "+slot))
	asking := func(args ...any) string {
		c := dial(b)
		defer c.Close()
		p := c.Pipeline()
		p.Do(context.Background(), "ASKING")
		r := p.Do(context.Background(), args...)
		_, _ = p.Exec(context.Background())
		if r.Err() != nil {
			return "-" + r.Err().Error()
		}
		return fmt.Sprint(r.Val())
	}
	assert.Equal(t, "v0", asking("GET", "{06S}0"))
	assert.True(t, strings.HasPrefix(asking("MGET", "{06S}0", "{06S}5"), "-TRYAGAIN "))
	client := g.client()
	for i := range 9 {
		v, err := client.Get(context.Background(), fmt.Sprintf("{06S}%d", i)).Result()
		require.NoError(t, err)
		require.Equal(t, fmt.Sprintf("v%d", i), v)
	}

	g.MustRun("redis-cli", "--cluster", "fix", a.Addr())
	assert.Contains(t, g.MustRun("redis-cli", "--cluster", "check", a.Addr()), "[OK] All 16384 slots covered.")
	assert.Equal(t, "9", a.Do("CLUSTER", "COUNTKEYSINSLOT", slot))
	assert.Equal(t, "0", b.Do("CLUSTER", "COUNTKEYSINSLOT", slot))

	// With most of the keys on the other side it is the target that gets the slot.
	require.Equal(t, "OK", b.Do("CLUSTER", "SETSLOT", slot, "IMPORTING", a.ID))
	require.Equal(t, "OK", a.Do("CLUSTER", "SETSLOT", slot, "MIGRATING", b.ID))
	require.Equal(t, "OK", a.Do("MIGRATE", "127.0.0.1", b.Port, "", 0, 5000, "KEYS", "{06S}0", "{06S}1", "{06S}2", "{06S}3", "{06S}4", "{06S}5"))
	g.MustRun("redis-cli", "--cluster", "fix", a.Addr())
	assert.Contains(t, g.MustRun("redis-cli", "--cluster", "check", a.Addr()), "[OK] All 16384 slots covered.")
	assert.Equal(t, "0", a.Do("CLUSTER", "COUNTKEYSINSLOT", slot))
	assert.Equal(t, "9", b.Do("CLUSTER", "COUNTKEYSINSLOT", slot))

	// A slot that is taken before all its keys have come leaves the rest behind, until it is fixed.
	require.Equal(t, "OK", a.Do("CLUSTER", "SETSLOT", slot, "IMPORTING", b.ID))
	require.Equal(t, "OK", b.Do("CLUSTER", "SETSLOT", slot, "MIGRATING", a.ID))
	require.Equal(t, "OK", b.Do("MIGRATE", "127.0.0.1", a.Port, "", 0, 5000, "KEYS", "{06S}0", "{06S}1"))
	require.Contains(t, a.Do("CLUSTER", "SETSLOT", slot, "NODE", a.ID), "still holds keys")
	a.Must("CLUSTER", "DELSLOTS", slot)
	a.Must("CLUSTER", "ADDSLOTS", slot)
	b.Await("says that it has keys of others", func() bool {
		return strings.Contains(b.Do("CLUSTER", "NODES"), fmt.Sprintf("[%s-<-%s]", slot, a.ID))
	})
	assert.Equal(t, "7", b.Do("CLUSTER", "COUNTKEYSINSLOT", slot))
	assert.Contains(t, g.Tool("fix", a.Addr(), "--yes"), "7 keys moved")
	assert.Equal(t, "9", a.Do("CLUSTER", "COUNTKEYSINSLOT", slot))
	assert.Equal(t, "0", b.Do("CLUSTER", "COUNTKEYSINSLOT", slot))

	for _, n := range g.Nodes {
		_, since, _ := strings.Cut(n.Out.String(), "now at version 1")
		assert.NotContains(t, since, "slots are unassigned")
	}
}

// redisCLILine runs one line through redis-cli -c.
func (g *grid) redisCLILine(node int, line string) string {
	return strings.TrimSpace(strings.Join(answers(g.redisCLI(node, line+"\n")), "\n"))
}
