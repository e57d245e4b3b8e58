//go:build integration

package stored

import (
	"strings"

	"github.com/sextantdb/sextant/integration/proc"
)

// share stores a user, a setting and a library in the shared state.
func share(endpoint *proc.Node) {
	endpoint.AwaitReply("OK", "ACL", "SETUSER", "app", strings.Fields(appRules))
	endpoint.AwaitReply("OK", "CONFIG", "SET", "slowlog-max-len", 77)
	endpoint.MustRetry("FUNCTION", "LOAD", "#!lua name=shared\nredis.register_function('shared', function() return 8 end)")
}

// awaitShared waits until every node has applied what share has stored.
func (c *cluster) awaitShared() {
	for _, n := range c.Nodes {
		n.AwaitReply("OK", "AUTH", "app", "secret")
		n.AwaitReply("[slowlog-max-len 77]", "CONFIG", "GET", "slowlog-max-len")
		n.AwaitReply("8", "FCALL", "shared", 0)
	}
}

// The nodes have no data files, so the library too comes from the shared state.
func writeSharedState(f *fixture) {
	c := f.cluster(firstPort, 3)
	endpoint := c.endpoint()
	c.form()
	share(endpoint)
	mustAll(endpoint, commands("ACL SETUSER deleted on", "ACL DELUSER deleted"))
	c.awaitShared()
	f.record("users", commands("ACL LIST"), endpoint)
	c.Kill(c.Nodes...)
}

func readSharedState(f *fixture) {
	c := f.cluster(firstPort, 3)
	endpoint := c.endpoint()
	c.twice(func() {
		c.awaitShared()
		f.compare("users", endpoint)
		c.awaitHealthy()
		endpoint.AwaitReply("OK", "CONFIG", "SET", "hz", 11) // the state still accepts changes
	})
}

// selfForming forms by itself from its seeds.
func (f *fixture) selfForming() *cluster {
	c := f.cluster(firstPort, 3, "--appendonly", "yes", "--cluster-shards", "3", "--cluster-replicas", "0")
	c.Directives = proc.Words(c.Directives, "--cluster-seeds", c.Addrs())
	return c
}

// writeShape stores a declared shape, a key group and a search index.
func writeShape(f *fixture) {
	c := f.selfForming()
	c.Start(c.Nodes...)
	c.AwaitAll("is a member", func(n *proc.Node) bool { return n.ClusterInfo("cluster_formation_state") == "member" })
	c.awaitHealthy()
	c.tool("shape", "--shards", 3, "--replicas", 0, "--wait", "settled", "--yes")
	c.Nodes[0].MustRetry("KEYGROUP", "ADD", "mail", "inbox:")
	c.Nodes[0].MustRetry("FT.CREATE", "docs", "PREFIX", 1, "doc", "SCHEMA", "title", "TEXT")
	c.AwaitAll("has the key group", func(n *proc.Node) bool { return n.Do("KEYGROUP", "LIST") == "[mail inbox:]" })
	ask(c.Nodes, commands("HSET doc title oak"))
	ask(c.Nodes, commands("SET inbox:1 letter"))
	c.fill()
	c.recordData()
	f.record("group", commands("GET inbox:1", "EXISTS inbox:1 {mail}", "KEYGROUP LIST"), c.Nodes...)
	c.awaitShapeAndIndex()
	c.Stop(c.Nodes...)
}

func (c *cluster) awaitShapeAndIndex() {
	for _, n := range c.Nodes {
		n.Await("the shape", func() bool { return n.ClusterInfo("cluster_shape_version") == "1" })
		n.AwaitReply(n.Must("CLUSTER", "KEYSLOT", "{mail}"), "CLUSTER", "KEYSLOT", "inbox:1")
		n.AwaitReply("[1 doc]", "FT.SEARCH", "docs", "oak", "NOCONTENT")
	}
}

func readShape(f *fixture) {
	c := f.selfForming()
	c.twice(func() {
		c.requireHealthyData()
		f.compare("group", c.Nodes...)
		c.awaitShapeAndIndex()
	})
	c.Nodes[0].AwaitReply("OK", "KEYGROUP", "ADD", "jobs", "job:") // the groups still accept changes
}
