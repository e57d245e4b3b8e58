//go:build integration

package cluster

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// registers are keys that one writer each gives ever greater numbers, and that others read. Whatever anybody was told of
// a key, by the answer to a write or to a read, nobody may be told less of it later.
type registers struct {
	t     *testing.T
	known []atomic.Int64 // by key: the greatest number that anybody was told of
	acked atomic.Int64
	reads atomic.Int64
	stop  chan struct{}
	work  sync.WaitGroup
}

func (r *registers) tell(key int, n int64) {
	for {
		old := r.known[key].Load()
		if n <= old || r.known[key].CompareAndSwap(old, n) {
			return
		}
	}
}

func useRegisters(g *grid, n int) *registers {
	r := &registers{t: g.T.(*testing.T), known: make([]atomic.Int64, n), stop: make(chan struct{})}
	client, ctx := g.client(), context.Background()
	each := func(f func(key string, i int, round int64)) {
		for i := range n {
			r.work.Add(1)
			go func() {
				defer r.work.Done()
				for round := int64(1); ; round++ {
					select {
					case <-r.stop:
						return
					default:
						f("register:"+strconv.Itoa(i), i, round)
					}
				}
			}()
		}
	}
	each(func(key string, i int, round int64) {
		if client.Set(ctx, key, round, 0).Err() == nil {
			r.tell(i, round)
			r.acked.Add(1)
		}
	})
	each(func(key string, i int, _ int64) {
		before := r.known[i].Load()
		got, err := client.Get(ctx, key).Int64()
		if err != nil && err != redis.Nil {
			return
		}
		if got < before {
			r.t.Errorf("%s: somebody was told of %d, and then it was %d", key, before, got)
		}
		r.tell(i, got)
		r.reads.Add(1)
	})
	return r
}

func (r *registers) end() {
	close(r.stop)
	r.work.Wait()
	fmt.Printf("  %d writes acknowledged, %d reads, none taken back\n", r.acked.Load(), r.reads.Load())
	assert.Greater(r.t, r.acked.Load(), int64(1000))
}

// In strict mode no failover takes back what a client was told, though all nodes keep their data in memory only: a primary
// is killed under load, stopped, cut off, and what comes back is empty or has written on its own.
func TestStrictTakesNothingBack(t *testing.T) {
	t.Parallel()
	s := newSplit(t, 6, "--cluster-node-timeout", "1000", "--cluster-consistency", "strict", "--save", "")
	r := useRegisters(s.grid, 12)
	at := func(p *proc.Node) int {
		for i, n := range s.Nodes {
			if n == p {
				return i
			}
		}
		return -1
	}
	for _, how := range []string{"killed", "cut off", "stopped", "killed"} {
		victim := s.Nodes[0]
		if victim.Info("role") == "slave" {
			victim = s.Nodes[3]
		}
		heir := s.Nodes[3-at(victim)]
		probe := ownedKey(t, victim)
		began := time.Now()
		switch how {
		case "killed":
			victim.Signal(syscall.SIGKILL)
		case "stopped":
			victim.Signal(syscall.SIGSTOP)
		case "cut off":
			s.isolate(at(victim))
		}
		served := probeUntilServed(t, heir, probe, began)
		fmt.Printf("  %s: served again after %v\n", how, served.Round(time.Millisecond))
		switch how {
		case "killed":
			<-victim.Ended()
			victim.Start()
		case "stopped":
			victim.Signal(syscall.SIGCONT)
		case "cut off":
			s.heal()
		}
		s.AwaitReady()
	}
	r.end()
}

// A replica that does not answer holds its primary's clients up for cluster-strict-ack-timeout and no longer, unless so many
// copies are asked for.
func TestStrictReplicaFallsSilent(t *testing.T) {
	t.Parallel()
	// No wait outlasts the node timeout. A join that times out is retried after half of it, which a wait must outlast.
	nodeTimeout := strconv.FormatInt((proc.Patience + 10*time.Second).Milliseconds(), 10)
	g := newGrid(t, 6, "--cluster-node-timeout", nodeTimeout, "--cluster-consistency", "strict", "--cluster-strict-ack-timeout", "300")
	g.formOurs(1)
	p := g.Nodes[0]
	replica, key := g.ReplicaOf(p), ownedKey(t, p)
	require.Equal(t, "OK", p.Do("SET", key, 1))
	require.True(t, strings.HasPrefix(replica.Do("GET", key), "-MOVED"))

	g.AwaitReady() // the write may have removed a slow replica
	replica.Freeze()
	began := time.Now()
	require.Equal(t, "OK", p.Do("SET", key, 2))
	held := time.Since(began)
	assert.Greater(t, held, 300*time.Millisecond)
	p.Await("one copy", func() bool { return p.ClusterInfo("in_sync") == "1" }) // the reply may be quicker than the view
	replica.Signal(syscall.SIGCONT)
	p.Await("two copies again", func() bool { return p.ClusterInfo("in_sync") == "2" })

	// That a key has left is told like all else: whoever is sent after it may be shown what the replica has not lost yet.
	to, slot := g.Nodes[1], p.Do("CLUSTER", "KEYSLOT", key)
	require.Equal(t, "OK", to.Do("CLUSTER", "SETSLOT", slot, "IMPORTING", p.ID))
	require.Equal(t, "OK", p.Do("CLUSTER", "SETSLOT", slot, "MIGRATING", to.ID))
	replica.Freeze()
	began = time.Now()
	moved := make(chan string, 1)
	go func() { moved <- p.Do("MIGRATE", "127.0.0.1", to.Port, key, 0, 5000) }()
	p.Await("ASK", func() bool { return strings.HasPrefix(p.Do("GET", key), "-ASK") })
	assert.Greater(t, time.Since(began), 300*time.Millisecond)
	require.Equal(t, "OK", <-moved)
	replica.Signal(syscall.SIGCONT)
}

// With fewer copies than asked for nobody can write, and everybody can read. That holds for a new primary too, and for nodes that
// have never had a replica.
func TestStrictTooFewCopies(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 6, "--cluster-node-timeout", "1000", "--cluster-consistency", "strict", "--cluster-strict-min-in-sync", "2", "--save", "")
	g.formOurs(1)
	p := g.Nodes[0]
	replica, key := g.ReplicaOf(p), ownedKey(t, p)
	p.AwaitReply("OK", "SET", key, 1)
	replica.Freeze()
	require.Equal(t, "-INDOUBT write outcome unknown", p.Do("SET", key, 2))
	// A read that arrives while the node is still failing the pending replies gets CLUSTERDOWN.
	p.Await("serves reads", func() bool { return p.Do("GET", key) == "2" && p.Do("DBSIZE") == "1" })
	require.Contains(t, p.Do("SET", key, 3), "-NOREPLICAS")
	replica.Signal(syscall.SIGCONT)
	p.Await("two copies again", func() bool { return p.Do("SET", key, 4) == "OK" })

	p.Signal(syscall.SIGKILL)
	replica.Await("reads go on", func() bool { return replica.Do("GET", key) == "4" })
	require.Contains(t, replica.Do("SET", key, 5), "-NOREPLICAS")
	<-p.Ended()
	p.Start()
	replica.Await("so do writes", func() bool { return replica.Do("SET", key, 5) == "OK" })
}

// A replica that was left out does not lead, though nobody else is there who could, until an operator says so.
func TestStrictLastCopyIsGone(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 6, "--cluster-node-timeout", "1000", "--cluster-consistency", "strict", "--save", "")
	g.formOurs(1)
	p := g.Nodes[0]
	replica, key := g.ReplicaOf(p), ownedKey(t, p)
	require.Equal(t, "OK", p.Do("SET", key, 1))
	replica.Freeze()
	require.Equal(t, "OK", p.Do("SET", key, 2))
	p.Signal(syscall.SIGKILL)
	replica.Signal(syscall.SIGCONT)
	proc.Throughout(4*time.Second, func() {
		require.True(t, refused(replica.Do("GET", key)))
	})
	g.Await("failover --force says why the replica waits", func() bool {
		out, _ := proc.Run(proc.Binary(), "cluster", "failover", replica.Addr(), "--force", "--dry-run")
		return strings.Contains(out, "may hold newer data") && strings.Contains(out, "TAKEOVER on "+replica.ID[:8])
	})
	for _, mode := range []string{"--force", "--force=false"} {
		g.Await("the tool names --takeover and its loss", func() bool { // the replica may not know of its removal yet
			out, err := proc.Run(proc.Binary(), "cluster", "failover", replica.Addr(), mode, "--dry-run")
			return err != nil && strings.Contains(out, "--takeover, which loses the acknowledged writes") && !strings.Contains(out, "--force")
		})
	}
	require.NotContains(t, g.Tool("failover", replica.Addr(), "--takeover", "--dry-run"), "--force")
	require.Equal(t, "OK", replica.Do("CLUSTER", "FAILOVER", "TAKEOVER"))
	replica.Await("what is left is served", func() bool { // the last write may have waited in its socket
		got := replica.Do("GET", key)
		return got == "1" || got == "2"
	})
}

// Whichever way one asks, nobody is told of a write that the replica has not got; who asks for nothing of the data need not wait.
func TestStrictEveryWayToAsk(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 6, "--cluster-node-timeout", "120000", "--cluster-consistency", "strict", "--cluster-strict-ack-timeout", "60000", "--save", "")
	g.formOurs(1)
	p := g.Nodes[0]
	replica, key := g.ReplicaOf(p), ownedKey(t, p)
	list, stream := "{"+key+"}list", "{"+key+"}stream"
	var thawed atomic.Bool
	var asked sync.WaitGroup
	ask := func(want string, words ...any) {
		asked.Add(1)
		go func() {
			defer asked.Done()
			got := p.Do(words...)
			assert.Contains(t, got, want, "%v", words)
			assert.True(t, thawed.Load(), "%v was answered before the replica had the write", words)
		}()
	}
	ask("pushed", "BLPOP", list, 0)
	ask("added", "XREAD", "BLOCK", 0, "STREAMS", stream, "$")
	p.Await("both wait", func() bool { return p.Info("blocked_clients") == "2" })
	p.Must("CONFIG", "RESETSTAT")
	replica.Freeze()
	ask("OK", "EVAL", "redis.call('SET', KEYS[1], 'new') redis.call('RPUSH', KEYS[2], 'pushed') redis.call('XADD', KEYS[3], '*', 'f', 'added') return 'OK'",
		3, key, list, stream)
	p.Await("it is written", func() bool { return p.Info("strict_lag_bytes") != "0" })
	ask("new", "GET", key)
	ask("1", "EXISTS", key)
	ask("new", "EVAL", "return redis.call('GET', KEYS[1])", 1, key)
	ask("new", "EVAL", "return redis.call('GET', '"+key+"')", 0)
	ask(key, "KEYS", "*")
	ask(key, "SCAN", 0, "COUNT", 100)
	ask("2", "DBSIZE")
	ask(key, "RANDOMKEY")
	p.Await("all requests have been executed", func() bool {
		stats := p.Do("INFO", "commandstats")
		for command, calls := range map[string]string{"get": "3", "exists": "1", "eval": "3", "keys": "1", "scan": "1", "dbsize": "1", "randomkey": "1"} {
			if !strings.HasPrefix(proc.Field(stats, "cmdstat_"+command), "calls="+calls+",") {
				return false
			}
		}
		return true
	})
	for _, words := range [][]any{{"PING"}, {"INFO"}, {"CLUSTER", "NODES"}, {"CONFIG", "GET", "save"}} {
		require.True(t, answered(p.Do(words...)), words)
	}
	thawed.Store(true)
	replica.Signal(syscall.SIGCONT)
	asked.Wait()
}
