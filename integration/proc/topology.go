package proc

import (
	"slices"
	"strconv"
	"strings"
)

// Create forms a cluster of all nodes with the `cluster create` of c.Program. The first nodes become the primaries.
func (c *Cluster) Create(replicas int, flags ...string) {
	c.T.Helper()
	c.MustRun(slices.Concat([]string{c.Program, "cluster", "create", "--yes", "--replicas", strconv.Itoa(replicas)}, flags, c.Addrs())...)
}

// CreateWithRedisCLI is Create with redis-cli.
func (c *Cluster) CreateWithRedisCLI(replicas int, flags ...string) {
	c.T.Helper()
	c.MustRun(slices.Concat([]string{"redis-cli", "--cluster", "create"}, c.Addrs(), []string{"--cluster-replicas", strconv.Itoa(replicas), "--cluster-yes"}, flags)...)
}

// AwaitReady waits until all nodes report the cluster as up, and every replica is connected and may be elected.
func (c *Cluster) AwaitReady() {
	c.T.Helper()
	AwaitEach(c.Nodes, "cluster_state:ok", func(n *Node) bool { return n.ClusterInfo("cluster_state") == "ok" })
	AwaitEach(c.Nodes, "the replication link", func(n *Node) bool {
		// INFO reports a demotion later than CLUSTER NODES does.
		isPrimary := n.Info("role") == "master" && !n.View(n).Has("slave")
		return isPrimary || n.Info("master_link_status") == "up"
	})
	// A primary adds a replica to the in-sync set shortly after its first sync.
	AwaitEach(c.Nodes, "a complete in-sync set", func(n *Node) bool {
		members, _ := strconv.Atoi(n.ClusterInfo("in_sync"))
		replicas, _ := strconv.Atoi(n.Info("connected_slaves"))
		return n.Info("role") == "slave" || members > replicas
	})
}

// AwaitHealthy waits until `sextant cluster check` succeeds.
func (c *Cluster) AwaitHealthy(entry *Node) {
	c.T.Helper()
	c.Await("a successful check", func() bool {
		_, err := Run(Binary(), "cluster", "check", entry.Addr())
		return err == nil
	})
}

// AwaitReplicating waits until the link from replica to primary is up and all nodes know the replica's role.
func (c *Cluster) AwaitReplicating(replica, primary *Node) {
	c.T.Helper()
	replica.Await("replicates "+primary.Addr(), func() bool { return replica.Replicates(primary) })
	c.AwaitAll("sees "+replica.Addr()+" as a replica", func(n *Node) bool { return n.View(replica).Primary == primary.ID })
}

// AwaitSuspected waits until all running nodes have noticed that the given ones are down.
func (c *Cluster) AwaitSuspected(dead ...*Node) {
	c.T.Helper()
	for _, d := range dead {
		c.AwaitAll("suspects "+d.Addr(), func(n *Node) bool {
			line := n.View(d)
			return line.Has("fail") || line.Has("fail?")
		})
	}
}

// ReplicaOf returns a node that is configured to replicate primary.
func (c *Cluster) ReplicaOf(primary *Node) *Node {
	c.T.Helper()
	for _, n := range c.Nodes {
		if n != primary && n.Info("role") == "slave" && n.Info("master_port") == strconv.Itoa(primary.Port) {
			return n
		}
	}
	c.T.Fatalf("%s has no replica\n%s", primary.Addr(), c.Describe())
	return nil
}

// Join introduces a new node to the cluster of seed, and returns it.
func (c *Cluster) Join(newcomer, seed *Node) *Node {
	c.T.Helper()
	newcomer.MustRetry("CLUSTER", "MEET", seed.Host, seed.Port)
	c.AwaitAll("knows "+newcomer.Addr(), func(n *Node) bool { return n.View(newcomer).Linked && newcomer.View(n).Linked })
	return newcomer
}

// Replicate makes a node that has joined the cluster a replica of primary, and returns it.
func (c *Cluster) Replicate(replica, primary *Node) *Node {
	c.T.Helper()
	replica.MustRetry("CLUSTER", "REPLICATE", primary.ID)
	c.AwaitReplicating(replica, primary)
	return replica
}

// Forget sends CLUSTER FORGET to all other running nodes.
func (c *Cluster) Forget(gone ...*Node) {
	c.T.Helper()
	for _, g := range gone {
		c.AwaitAll("forgets "+g.Addr(), func(n *Node) bool {
			reply := n.Do("CLUSTER", "FORGET", g.ID)
			return n == g || reply == "OK" || strings.Contains(reply, "Unknown node")
		})
	}
}

// Failover promotes replica with CLUSTER FAILOVER, and waits until primary replicates it.
func (c *Cluster) Failover(primary, replica *Node) {
	c.T.Helper()
	replica.MustRetry("CLUSTER", "FAILOVER")
	c.AwaitReplicating(primary, replica)
}
