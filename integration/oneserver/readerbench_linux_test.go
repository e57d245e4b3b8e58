//go:build integration

package oneserver

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

const (
	benchKeys   = 100_000
	benchRounds = 7
)

var benchValue = strings.Repeat("v", 64)

// startBenchShard starts one shard on three nodes with one event loop each. It returns the primary first.
func startBenchShard(b *testing.B) *readerCluster {
	c := newReaderCluster(b, "--event-loops", "1")
	for range 3 {
		c.newNode().Start()
	}
	c.form(1)
	c.at(0).Must("EVAL", "for i = 0, ARGV[1] - 1 do redis.call('SET', 'key:' .. i, ARGV[2]) end", 0, benchKeys, benchValue)
	for _, n := range c.Nodes[1:] {
		n.AwaitCaughtUp(c.Nodes[0])
		c.awaitServed(n, served{local: 1}, "GET", "k:0")
	}
	return c
}

// benchClient sends a number of GETs or SETs of random keys to an address.
type benchClient struct {
	to       *proc.Node
	requests int
	writes   bool
}

func (c benchClient) run(b *testing.B, pipeline int) {
	conn, err := net.Dial("tcp", c.to.Addr())
	if !assert.NoError(b, err) {
		return
	}
	defer conn.Close()
	in, out := bufio.NewReader(conn), []byte(nil)
	size := len(fmt.Sprintf("$%d\r\n%s\r\n", len(benchValue), benchValue))
	if c.writes {
		size = len("+OK\r\n")
	}
	for range c.requests / pipeline {
		out = out[:0]
		for range pipeline {
			if key := "key:" + strconv.Itoa(rand.IntN(benchKeys)); c.writes {
				out = resp.AppendCommandStrings(out, "SET", key, benchValue)
			} else {
				out = resp.AppendCommandStrings(out, "GET", key)
			}
		}
		_, err := conn.Write(out)
		if err == nil {
			_, err = in.Discard(pipeline * size)
		}
		if err != nil {
			b.Error(err)
			return
		}
	}
}

func cpuSeconds(n *proc.Node) (sum float64) {
	info := n.Must("INFO", "cpu")
	for _, field := range []string{"used_cpu_sys", "used_cpu_user"} {
		seconds, err := strconv.ParseFloat(proc.Field(info, field), 64)
		require.NoError(n.T, err)
		sum += seconds
	}
	return sum
}

// compareCPU runs two groups of clients in turn, and reports the medians of the CPU time that n needs for each request, and of its ratio.
func compareCPU(b *testing.B, n *proc.Node, pipeline int, before, after []benchClient) {
	measure := func(clients []benchClient) float64 {
		var running sync.WaitGroup
		began, requests := cpuSeconds(n), 0
		for _, c := range clients {
			requests += c.requests
			running.Go(func() { c.run(b, pipeline) })
		}
		running.Wait()
		return (cpuSeconds(n) - began) * 1e6 / float64(requests)
	}
	series := map[string][]float64{}
	for range benchRounds {
		x, y := measure(before), measure(after)
		for unit, value := range map[string]float64{"µs-before": x, "µs-reader": y, "ratio": y / x} {
			series[unit] = append(series[unit], value)
		}
	}
	for unit, values := range series {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
}

// BenchmarkReaderPort measures the figures of docs/reference/performance.md. Run it with -benchtime 1x.
func BenchmarkReaderPort(b *testing.B) {
	c := startBenchShard(b)
	primary, replica := c.Nodes[0], c.Nodes[1]
	for _, pipeline := range []int{1, 16} {
		requests := 160 * pipeline * (1 + 2/pipeline)
		clients := func(n int, to *proc.Node) []benchClient {
			return slices.Repeat([]benchClient{{to: to, requests: requests}}, n)
		}
		b.Run(fmt.Sprint("GET on the primary/pipeline ", pipeline), func(b *testing.B) {
			compareCPU(b, primary, pipeline, clients(48, primary), clients(48, c.readers[primary]))
		})
		b.Run(fmt.Sprint("95% reads on three nodes/pipeline ", pipeline), func(b *testing.B) {
			writers := slices.Repeat([]benchClient{{c.at(0), requests, true}}, 3)
			spread := slices.Concat(writers, clients(19, c.readers[primary]), clients(19, c.readers[replica]), clients(19, c.readers[c.Nodes[2]]))
			compareCPU(b, primary, pipeline, slices.Concat(writers, clients(57, c.at(0))), spread)
		})
	}
	for _, readers := range []int{0, 1, 4} {
		b.Run(fmt.Sprint("replication beside slow readers/", readers), func(b *testing.B) { measureSlowReaders(b, c, readers) })
	}
	b.Run("eviction", func(b *testing.B) { measureEviction(b, c) })
}

// measureSlowReaders reports how long a replica takes to apply a write while its readers run long scripts on the same key.
func measureSlowReaders(b *testing.B, c *readerCluster, readers int) {
	var done atomic.Bool
	var running sync.WaitGroup
	const script = "local function now() local t = redis.call('TIME') return t[1] * 1e6 + t[2] end " +
		"local began = now() while now() - began < 50000 do end"
	for range readers {
		conn := c.readers[c.Nodes[1]].Dial()
		running.Go(func() {
			for !done.Load() {
				reply, err := conn.Do("EVAL", script, "1", "k:0")
				assert.NoError(b, err)
				assert.NoError(b, reply.Err())
			}
		})
	}
	var delays []time.Duration
	for range 41 {
		time.Sleep(rand.N(50 * time.Millisecond)) // writes arrive at any phase of a script
		began := time.Now()
		c.Nodes[0].Send([]string{"SET", "k:0", "0"}, []string{"WAIT", "2", "0"})
		delays = append(delays, time.Since(began))
	}
	done.Store(true)
	running.Wait()
	slices.Sort(delays)
	b.ReportMetric(float64(delays[len(delays)/2].Microseconds())/1e3, "ms-median")
	b.ReportMetric(float64(delays[len(delays)-1].Microseconds())/1e3, "ms-max")
}

// measureEviction reports how many often-read keys a full primary keeps while new keys replace its whole data set twice.
func measureEviction(b *testing.B, c *readerCluster) {
	const hotKeys, steps = 1000, 20
	primary := c.Nodes[0]
	primary.Must("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu", "maxmemory", primary.Number("used_memory"))
	keys := func(command, prefix string, n int) []string {
		argv := []string{command}
		for i := range n {
			argv = append(argv, fmt.Sprint(prefix, i))
			if command == "MSET" {
				argv = append(argv, benchValue)
			}
		}
		return argv
	}
	for name, through := range map[string]*proc.Node{"endpoint": c.at(1), "reader": c.readers[c.Nodes[1]]} {
		c.at(0).Must(keys("MSET", name+":hot:", hotKeys))
		for step := range 2 * steps {
			through.Must(keys("MGET", name+":hot:", hotKeys))
			c.at(0).Must(keys("MSET", fmt.Sprint(name, ":", step, ":"), benchKeys/steps))
		}
		b.ReportMetric(100*float64(c.at(0).MustReply(keys("EXISTS", name+":hot:", hotKeys)).Int)/hotKeys, "%kept-"+name)
	}
}
