package cluster

import (
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// BenchmarkCrossShard sends one request at a time to the endpoint of a replica, in a cluster of three shards with one replica each.
// cpu-µs/op is the CPU time of all six nodes. docs/performance.md has the command and the results.
func BenchmarkCrossShard(b *testing.B) {
	for _, mode := range []string{"async", "strict"} {
		b.Run(mode, func(b *testing.B) {
			g, port := newGrid(b, 5, "--cluster-consistency", mode), strconv.Itoa(proc.FreePort(b))
			entry := g.NewNode("--cluster-endpoint-port", port).Start()
			g.formOurs(1)
			s := dialogueWith(b, net.JoinHostPort(entry.Host, port))
			for _, c := range []struct{ name, split, command string }{
				{"MGET-1-slot", "no", "MGET {b}1 {b}2"}, {"MGET-2-shards", "no", "MGET b c"}, {"MGET-3-shards", "no", "MGET b c a"},
				{"MGET-3-shards-split", "yes", "MGET b c a"},
				{"MSET-1-slot", "no", "MSET {b}1 x {b}2 x"}, {"MSET-2-shards", "no", "MSET b x c x"}, {"MSET-3-shards", "no", "MSET b x c x a x"},
				{"MSET-3-shards-split", "yes", "MSET b x c x a x"},
			} {
				b.Run(c.name, func(b *testing.B) {
					entry.Must("CONFIG", "SET", "cluster-cross-shard-split", c.split)
					argv, before := strings.Fields(c.command), g.cpuSeconds()
					for b.Loop() {
						reply, err := s.Do(argv...)
						require.NoError(b, err)
						require.NoError(b, reply.Err())
					}
					b.ReportMetric((g.cpuSeconds()-before)*1e6/float64(b.N), "cpu-µs/op")
				})
			}
		})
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
