//go:build integration

package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/slot"
)

// BenchmarkCrossShard sends requests to the endpoint of a replica, in a cluster of three shards with one replica each. Each client has
// its own slots and sends one request at a time. cpu-µs/op is the CPU time of all six nodes. docs/reference/performance.md has the command and
// the results.
func BenchmarkCrossShard(b *testing.B) {
	for _, mode := range []string{"async", "strict"} {
		b.Run(mode, func(b *testing.B) {
			g, port := newGrid(b, 5, "--cluster-consistency", mode), strconv.Itoa(proc.FreePort(b))
			entry := g.NewNode("--cluster-endpoint-port", port).Start()
			g.formOurs(1)
			// A, B and C stand for a key on the first, second and third shard.
			for _, c := range []struct{ name, split, command string }{
				{"MGET-1-slot", "no", "MGET B B"}, {"MGET-2-shards", "no", "MGET A B"}, {"MGET-3-shards", "no", "MGET A B C"},
				{"MGET-3-shards-split", "yes", "MGET A B C"},
				{"MSET-1-slot", "no", "MSET B x B x"}, {"MSET-2-shards", "no", "MSET A x B x"}, {"MSET-3-shards", "no", "MSET A x B x C x"},
				{"MSET-3-shards-split", "yes", "MSET A x B x C x"},
			} {
				for _, clients := range []int{1, 50} {
					b.Run(fmt.Sprintf("%s/clients=%d", c.name, clients), func(b *testing.B) {
						entry.Must("CONFIG", "SET", "cluster-cross-shard-split", c.split)
						benchmarkClients(b, g, net.JoinHostPort(entry.Host, port), clients, onOwnSlots(c.command))
					})
				}
			}
			b.Run("queue-with-workers/clients=50", func(b *testing.B) {
				entry.Must("CONFIG", "SET", "cluster-cross-shard-split", "no")
				endpoint := net.JoinHostPort(entry.Host, port)
				defer startWorkers(b, endpoint, "a", 50)()
				benchmarkClients(b, g, endpoint, 50, onOwnSlots("multi;incr b;hset B f x;rpush a job;exec"))
			})
		})
	}
}

// BenchmarkCrossShardHotKeys compares requests in one slot with the same requests across three shards. Fifty clients use the endpoint of
// a primary, and all six nodes have an AOF.
func BenchmarkCrossShardHotKeys(b *testing.B) {
	g, port := newGrid(b, 0, "--appendonly", "yes"), strconv.Itoa(proc.FreePort(b))
	entry := g.NewNode("--cluster-endpoint-port", port).Start()
	g.StartNodes(5)
	g.formOurs(1)
	require.Equal(b, "master", proc.Field(entry.Must("INFO", "replication"), "role"))
	value := strings.Repeat("v", 64)
	for _, c := range []struct{ name, request string }{
		{"MSET-4-random", "MSET" + strings.Repeat(" @k# "+value, 4)},
		{"DEL-20-random", "DEL" + strings.Repeat(" @k#", 20)},
		{"MSET-3-hot", fmt.Sprintf("MSET @a %[1]s @b %[1]s @c %[1]s", value)},
		{"MULTI-hot", "MULTI;HSET @job# f " + value + ";ZADD @{a}jobs 1 job#;INCR @{c}total;EXEC"},
		{"script-hot", "EVAL redis.call('INCR',KEYS[1])return(redis.call('INCR',KEYS[2])) 2 @user# @team"},
	} {
		for _, keys := range []struct{ name, tag string }{{"one-slot", "{a}"}, {"across-shards", ""}} {
			b.Run(c.name+"/"+keys.name, func(b *testing.B) {
				benchmarkClients(b, g, net.JoinHostPort(entry.Host, port), 50, onRandomKeys(c.request, keys.tag))
			})
		}
	}
}

// startWorkers keeps a queue empty with clients that wait in BLPOP.
func startWorkers(b *testing.B, endpoint, queue string, workers int) (stop func()) {
	var all sync.WaitGroup
	for range workers {
		s := dialogueWith(b, endpoint)
		all.Go(func() {
			for {
				reply, err := s.Do("BLPOP", queue, "0")
				if !assert.NoError(b, errors.Join(err, reply.Err())) || reply.Elems[1].Text() == "stop" {
					return
				}
			}
		})
	}
	return func() {
		dialogueWith(b, endpoint).do("RPUSH " + queue + strings.Repeat(" stop", workers))
		all.Wait()
	}
}

// exchange sends commands together, and reads their replies.
func exchange(s dialogue, commands [][]string) (err error) {
	for _, argv := range commands {
		err = errors.Join(err, s.Send(argv...))
	}
	err = errors.Join(err, s.Flush())
	for range commands {
		reply, failure := s.Receive()
		err = errors.Join(err, failure, reply.Err())
	}
	return err
}

// A requestSource generates the requests of one client. Each request is a list of commands.
type requestSource func(client int) (next func() [][]string)

// commandsOf splits a request whose commands are separated by semicolons.
func commandsOf(request string) (commands [][]string) {
	for line := range strings.SplitSeq(request, ";") {
		commands = append(commands, strings.Fields(line))
	}
	return commands
}

// onOwnSlots repeats a request, with A, B and C replaced by the client's own key on each shard.
func onOwnSlots(request string) requestSource {
	return func(i int) func() [][]string {
		const third = slot.Count/3 + 1
		keys := strings.NewReplacer("A", keyOfSlot(i), "B", keyOfSlot(third+i), "C", keyOfSlot(2*third+i))
		commands := commandsOf(keys.Replace(request))
		return func() [][]string { return commands }
	}
}

// onRandomKeys repeats a request, with "@" replaced by a hash tag and each final "#" by a new random number.
func onRandomKeys(request, tag string) requestSource {
	return func(i int) func() [][]string {
		random := rand.New(rand.NewPCG(1, uint64(i)))
		return func() [][]string {
			commands := commandsOf(strings.ReplaceAll(request, "@", tag))
			for _, argv := range commands {
				for at, word := range argv {
					if prefix, found := strings.CutSuffix(word, "#"); found {
						argv[at] = prefix + strconv.Itoa(random.IntN(1e6))
					}
				}
			}
			return commands
		}
	}
}

// benchmarkClients sends b.N requests, one at a time on each client's connection.
func benchmarkClients(b *testing.B, g *grid, endpoint string, clients int, work requestSource) {
	var sent atomic.Int64
	var all sync.WaitGroup
	start := make(chan struct{})
	for i := range clients {
		s, next := dialogueWith(b, endpoint), work(i)
		all.Go(func() {
			for <-start; sent.Add(1) <= int64(b.N); {
				if !assert.NoError(b, exchange(s, next())) {
					return
				}
			}
		})
	}
	before := g.cpuSeconds()
	b.ResetTimer()
	close(start)
	all.Wait()
	b.StopTimer()
	b.ReportMetric((g.cpuSeconds()-before)*1e6/float64(b.N), "cpu-µs/op")
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "requests/s")
}

func keyOfSlot(at int) string {
	for i := 0; ; i++ {
		if key := strconv.Itoa(i); int(slot.OfString(key)) == at {
			return key
		}
	}
}

func (g *grid) cpuSeconds() (total float64) {
	for _, n := range g.Nodes {
		info := n.Must("INFO", "cpu")
		for _, name := range []string{"used_cpu_user", "used_cpu_sys"} {
			seconds, err := strconv.ParseFloat(proc.Field(info, name), 64)
			require.NoError(g.T, err)
			total += seconds
		}
	}
	return total
}
