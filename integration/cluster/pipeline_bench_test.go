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

// BenchmarkPipelineRoundTrips counts the round trips that a pipeline of 100 requests with random keys takes with three shards, on the
// endpoint of a primary and of a replica. The count is the elapsed time over the latency between the nodes, plus one for the client,
// whose link is not delayed.
func BenchmarkPipelineRoundTrips(b *testing.B) {
	const roundTrip = 20 * time.Millisecond
	g, network := newGrid(b, 0), proc.NewNetwork(b)
	endpoints := map[*proc.Node]string{}
	for range 6 {
		port := strconv.Itoa(proc.FreePort(b))
		n := g.NewNode("--cluster-endpoint-port", port, "--cluster-endpoint-parallel-users", "shipper", "--user", "shipper", "on", "nopass", "~*", "+@all")
		network.Attach(n)
		n.Start()
		endpoints[n] = net.JoinHostPort(n.Host, port)
	}
	g.formOurs(1)
	network.DelayReplies(roundTrip)
	for _, entry := range []*proc.Node{g.Nodes[0], g.Nodes[3]} {
		for _, user := range []string{"default", "shipper"} {
			for _, c := range []struct{ name, pipeline string }{
				{"GET", strings.Repeat(";GET k#", 100)},
				{"a-fifth-SET", strings.Repeat(";GET k#;GET k#;GET k#;GET k#;SET k# v", 20)},
				{"SET", strings.Repeat(";SET k# v", 100)},
			} {
				b.Run(c.name+"/entry="+entry.Info("role")+"/user="+user, func(b *testing.B) {
					s, next := dialogueWith(b, endpoints[entry]), onRandomKeys(c.pipeline[1:], "")(0)
					require.Equal(b, "OK", s.do("AUTH "+user+" any"))
					require.NoError(b, exchange(s, next())) // opens the links
					for b.Loop() {
						require.NoError(b, exchange(s, next()))
					}
					b.ReportMetric(1+float64(b.Elapsed())/float64(roundTrip)/float64(b.N), "round-trips/op")
				})
			}
		}
	}
}
