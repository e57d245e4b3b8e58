//go:build integration

package stored

import (
	"fmt"
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
)

// tags has a hash tag for each of three shards, in the order of their slots.
var tags = []string{"{b}", "{c}", "{a}"}

// cluster is the nodes of three shards. The first three nodes are the primaries when it is formed.
type cluster struct {
	*proc.Cluster
	f *fixture
	// toolFlags are the flags with which a tool connects.
	toolFlags []string
	// checks counts the calls of requireData.
	checks int
}

// cluster prepares count nodes from a port on, and does not start them. By default they have no save points.
func (f *fixture) cluster(port, count int, directives ...string) *cluster {
	c := proc.NewCluster(f.t, proc.Words("--save", "", "--repl-diskless-sync-delay", 0, "--cluster-node-timeout", 2000, directives)...)
	c.Program = f.program
	for i := range count {
		f.place(c.NewNode(), port+i)
	}
	return &cluster{Cluster: c, f: f}
}

// endpoint gives the first node an endpoint port from its next start, and returns a client of that port.
func (c *cluster) endpoint() *proc.Node {
	port := c.Nodes[0].Port + 100
	c.Nodes[0].Directives = proc.Words(c.Nodes[0].Directives, "--cluster-endpoint-port", port)
	return proc.NewNodeAt(c.T, port)
}

// toolArgv returns the command line of a `sextant cluster` command that enters at the first node.
func (c *cluster) toolArgv(verb string, args ...any) []string {
	return proc.Words(c.Program, "cluster", verb, c.Nodes[0].Addr(), c.toolFlags, proc.Words(args...))
}

func (c *cluster) tool(verb string, args ...any) {
	c.T.Helper()
	c.MustRun(c.toolArgv(verb, args...)...)
}

// form starts the nodes and creates a cluster without data.
func (c *cluster) form() *cluster {
	c.Start(c.Nodes...)
	c.Create(len(c.Nodes)/len(tags)-1, c.toolFlags...)
	c.awaitHealthy()
	return c
}

// awaitHealthy waits until all nodes are up, the voters have settled, and `sextant cluster check` succeeds.
func (c *cluster) awaitHealthy() {
	c.T.Helper()
	c.AwaitReady()
	c.AwaitAll("has settled", func(n *proc.Node) bool { return n.ClusterInfo("cluster_voters_settled") != "0" }) // 0.1.0 lacks the field
	var out string
	healthy := pollSlowly(func() bool {
		var err error
		out, err = proc.Run(c.toolArgv("check")...)
		return err == nil
	})
	require.True(c.T, healthy, out)
}

// primaryOf waits until a node serves a tag.
func (c *cluster) primaryOf(tag string) *proc.Node {
	c.T.Helper()
	primary, _ := ask(c.Running(), commands("EXISTS "+tag))
	return primary
}

// shardData has every type. Only the last shard has field expiry, so that a cluster has RDB files of both versions.
func shardData(version, tag string) *dataset {
	s := &dataset{prefix: tag}
	s.addTypes(version, small)
	if tag == tags[2] {
		s.addFieldExpiry(small)
	}
	s.addLibrary("library")
	s.write(1, "SET @checks 0")
	return s
}

// fill writes a dataset to each shard.
func (c *cluster) fill() *cluster {
	for _, tag := range tags {
		mustAll(c.primaryOf(tag), shardData(c.f.version, tag).writes)
	}
	c.awaitReplicated()
	return c
}

// awaitReplicated waits until each running replica has all writes, and has them in its AOF if it has one.
func (c *cluster) awaitReplicated() {
	for _, replica := range c.Running() {
		if i := slices.IndexFunc(c.Nodes, replica.Replicates); i >= 0 {
			replica.AwaitCaughtUp(c.Nodes[i])
			replica.AwaitAOF()
		}
	}
}

// recordData records the replies of each shard, and the IDs of the nodes.
func (c *cluster) recordData() {
	for i, tag := range tags {
		c.f.record(fmt.Sprint("shard", i), shardData(c.f.version, tag).reads, c.Running()...)
	}
	for _, n := range c.Nodes {
		c.f.record(fmt.Sprint("node", n.Port), commands("CLUSTER MYID"), n)
	}
}

// compareShards compares the replies of each shard with the recorded ones.
func (f *fixture) compareShards(nodes []*proc.Node) {
	f.t.Helper()
	for i := range tags {
		f.compare(fmt.Sprint("shard", i), nodes...)
	}
}

// requireData compares all that recordData has recorded. It also requires that each shard accepts a write, and has the write of the
// previous call.
func (c *cluster) requireData() {
	c.T.Helper()
	c.f.compareShards(c.Running())
	for _, n := range c.Running() {
		c.f.compare(fmt.Sprint("node", n.Port), n)
	}
	for _, tag := range tags {
		_, replies := ask(c.Running(), commands("GET "+tag+"checks"))
		require.Equal(c.T, fmt.Sprint(c.checks), proc.Text(replies[0]), tag)
		_, replies = ask(c.Running(), commands(fmt.Sprint("SET ", tag, "checks ", c.checks+1)))
		require.Equal(c.T, "OK", proc.Text(replies[0]), tag)
	}
	c.checks++
	c.awaitReplicated()
}

// twice starts all nodes and calls check, stops them, and does both again. The second start reads what the first made of the files.
func (c *cluster) twice(check func()) {
	c.Start(c.Nodes...)
	check()
	c.Stop(c.Nodes...)
	c.Start(c.Nodes...)
	check()
}

// requireHealthyData is requireData for a cluster with all its nodes.
func (c *cluster) requireHealthyData() {
	c.T.Helper()
	c.requireData()
	c.awaitHealthy()
}

// requireDoubleFailover kills two primaries at once. The cluster survives that only if it has replaced the voters of release 0.1.0.
func (c *cluster) requireDoubleFailover() {
	c.T.Helper()
	c.AwaitAll("is in sync", clustertest.InSync)
	c.AwaitAll("has settled on protocol 2", func(n *proc.Node) bool {
		return n.ClusterInfo("cluster_protocol") == "2" && clustertest.VotersSettled(n)
	})
	c.Kill(c.primaryOf(tags[0]), c.primaryOf(tags[1]))
	c.requireData()
}
