//go:build integration

package apps

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/slot"
)

const haproxyConfig = `defaults
  mode tcp
  timeout connect 1s
  timeout client 1h
  timeout server 1h
  retries 3
  option redispatch 1
listen sextant
  bind %s
  balance roundrobin
`

// cluster is a cluster with HAProxy in front of the endpoint ports of all nodes.
type cluster struct {
	*proc.Cluster
	url      string
	endpoint *proc.Node // HAProxy
	replicas int        // per shard
}

func startCluster(t *testing.T, shards int, directives ...string) *cluster {
	c := &cluster{replicas: 1, Cluster: proc.NewCluster(t, "--cluster-node-timeout", "1000")}
	c.Directives = append(c.Directives, directives...)
	if *parallel {
		c.Directives = append(c.Directives, "--cluster-endpoint-parallel", "yes")
	}
	if shards < 3 {
		c.replicas = 2
	}
	balancerPort := proc.FreePort(t)
	addr := "127.0.0.1:" + strconv.Itoa(balancerPort)
	config := fmt.Sprintf(haproxyConfig, addr)
	for i := range shards * (1 + c.replicas) {
		port := strconv.Itoa(proc.FreePort(t))
		c.NewNode("--cluster-endpoint-port", port).Start()
		config += fmt.Sprintf("  server node%d 127.0.0.1:%s check inter 100ms rise 1\n", i, port)
	}
	c.Create(c.replicas)
	c.awaitInSync()

	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	require.NoError(t, os.WriteFile(file, []byte(config), 0o600))
	proc.Prepare(t, "haproxy", "-db", "-f", file).Serve(proc.Patience, func() bool {
		return proc.Send(addr, client.Options{}, []string{"DBSIZE"})[0].Err() == nil
	})
	c.url, c.endpoint = "redis://"+addr, proc.NewNodeAt(t, balancerPort)
	return c
}

func (c *cluster) awaitInSync() {
	c.T.Helper()
	c.AwaitAll("has its shard in sync", func(n *proc.Node) bool {
		return n.ClusterInfo("cluster_state") == "ok" && n.ClusterInfo("in_sync") == strconv.Itoa(1+c.replicas) &&
			clustertest.InSync(n) && clustertest.VotersSettled(n)
	})
}

// primaries lists the primaries, the one that has executed the most writes first.
func (c *cluster) primaries() []*proc.Node {
	nodes := slices.DeleteFunc(c.Running(), func(n *proc.Node) bool { return n.Info("role") != "master" })
	offsets := map[*proc.Node]int{}
	for _, n := range nodes {
		offsets[n] = n.Number("master_repl_offset")
	}
	slices.SortFunc(nodes, func(a, b *proc.Node) int { return offsets[b] - offsets[a] })
	return nodes
}

// killPrimary kills the busiest primary, calls meanwhile, and starts the node again after the failover.
func (c *cluster) killPrimary(meanwhile func()) {
	c.T.Helper()
	before := c.primaries()
	c.Kill(before[0])
	meanwhile()
	c.Await("the failover", func() bool { return len(c.primaries()) == len(before) })
	before[0].Start()
	c.awaitInSync()
}

// reshard moves nearly all slots of the busiest shard to the least busy one, and then the group's slot to another shard.
func (c *cluster) reshard(group string) {
	c.T.Helper()
	primaries := c.primaries()
	from, to := primaries[0], primaries[len(primaries)-1]
	c.AwaitHealthy(from)
	clustertest.Reshard(c.Cluster, from, to, 16384/len(primaries)-100)
	if group == "" {
		return
	}
	s := slot.OfString(group)
	owns := func(n *proc.Node) bool { return n.View(n).Slots.Has(s) }
	i := slices.IndexFunc(primaries, owns)
	from, to = primaries[i], primaries[(i+1)%len(primaries)]
	from.MustRetry("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", s, s, "NODE", to.ID)
	c.Await("the group's move", func() bool { return owns(to) })
}

// restartEach is a rolling restart with SIGTERM, on which a primary hands its shard over.
func (c *cluster) restartEach(between func()) {
	c.T.Helper()
	for _, n := range c.Nodes {
		n.Restart()
		c.awaitInSync()
		between()
	}
}
