//go:build integration

package cluster

import (
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// BenchmarkPipelineRoundTrips counts the round trips that a pipeline of 100 requests with random keys takes on the endpoint of one of
// three primaries. The count is the elapsed time over the latency between the nodes, plus one for the client, whose link is not delayed.
func BenchmarkPipelineRoundTrips(b *testing.B) {
	const roundTrip = 20 * time.Millisecond
	g, network, port := newGrid(b, 0), proc.NewNetwork(b), strconv.Itoa(proc.FreePort(b))
	entry := g.NewNode("--cluster-endpoint-port", port)
	g.NewNode()
	g.NewNode()
	for _, n := range g.Nodes {
		network.Attach(n)
		n.Start()
	}
	g.formOurs(0)
	network.DelayReplies(roundTrip)
	for _, parallel := range []string{"no", "yes"} {
		for _, c := range []struct{ name, pipeline string }{
			{"GET", strings.Repeat(";GET k#", 100)},
			{"a-fifth-SET", strings.Repeat(";GET k#;GET k#;GET k#;GET k#;SET k# v", 20)},
			{"SET", strings.Repeat(";SET k# v", 100)},
		} {
			b.Run(c.name+"/parallel="+parallel, func(b *testing.B) {
				entry.Must("CONFIG", "SET", "cluster-endpoint-parallel", parallel)
				s, next := dialogueWith(b, net.JoinHostPort(entry.Host, port)), onRandomKeys(c.pipeline[1:], "")(0)
				require.NoError(b, exchange(s, next())) // opens the links
				for b.Loop() {
					require.NoError(b, exchange(s, next()))
				}
				b.ReportMetric(1+float64(b.Elapsed())/float64(roundTrip)/float64(b.N), "round-trips/op")
			})
		}
	}
}
