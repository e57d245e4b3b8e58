//go:build integration

package stored

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/integration/proc"
)

// The scenarios here are clusters whose nodes one program starts.

// clientsOf returns clients of nodes that the test has not started.
func (f *fixture) clientsOf(addrs []string) (nodes []*proc.Node) {
	for _, addr := range addrs {
		_, port, err := net.SplitHostPort(addr)
		require.NoError(f.t, err)
		number, err := strconv.Atoi(port)
		require.NoError(f.t, err)
		nodes = append(nodes, proc.NewNodeAt(f.t, number))
	}
	return nodes
}

func (f *fixture) fillAndRecord(nodes []*proc.Node) {
	for i, tag := range tags {
		s := shardData(f.version, tag)
		primary, _ := ask(nodes, commands("EXISTS "+tag))
		mustAll(primary, s.writes)
		f.record(fmt.Sprint("shard", i), s.reads, primary)
	}
}

func (f *fixture) interrupt(p *proc.Process) {
	p.Signal(syscall.SIGTERM)
	require.Zero(f.t, p.Code(proc.Patience))
}

// clusterUp runs `sextant cluster up` until all six nodes serve.
func (f *fixture) clusterUp() (tool *proc.Process, nodes []*proc.Node) {
	tool = proc.Prepare(f.t, f.program, "cluster", "up", "--dir", f.path("cluster"), "--port", strconv.Itoa(firstPort), "--json")
	for i := range 6 {
		nodes = append(nodes, proc.NewNodeAt(f.t, firstPort+i))
	}
	tool.Serve(proc.Patience, func() bool { return strings.Contains(tool.Out.String(), "}\n") })
	return tool, nodes
}

func writeClusterUp(f *fixture) {
	tool, nodes := f.clusterUp()
	f.fillAndRecord(nodes)
	f.interrupt(tool)
	logs, err := filepath.Glob(f.path("cluster/*/*.log")) // they name the directory
	require.NoError(f.t, err)
	for _, log := range logs {
		require.NoError(f.t, os.Remove(log))
	}
}

func readClusterUp(f *fixture) {
	for range 2 {
		tool, nodes := f.clusterUp()
		f.compareShards(nodes)
		f.interrupt(tool)
	}
}

func writeEmbedded(f *fixture) {
	host := proc.Prepare(f.t, *writeHost, f.path("cluster"))
	host.Serve(proc.Patience, func() bool { return strings.HasSuffix(host.Out.String(), "\n") })
	f.writeFile("addresses", host.Out.String())
	f.fillAndRecord(f.clientsOf(strings.Fields(host.Out.String())))
	f.interrupt(host)
}

func readEmbedded(f *fixture) {
	ctx, options := f.t.Context(), node.Options{Dir: f.path("cluster")}
	_, err := node.StartCluster(ctx, node.ClusterOptions{Options: options, Shards: 4})
	require.ErrorContains(f.t, err, "3 shards of 2 nodes")
	for range 2 {
		embedded, err := node.StartCluster(ctx, node.ClusterOptions{Options: options})
		require.NoError(f.t, err)
		// A node keeps its port only if no outgoing connection has taken it.
		stored := strings.Fields(f.readFile("addresses"))
		require.True(f.t, slices.ContainsFunc(embedded.Addrs(), func(addr string) bool { return slices.Contains(stored, addr) }))
		f.compareShards(f.clientsOf(embedded.Addrs()))
		require.NoError(f.t, embedded.Shutdown(ctx))
	}
}
