//go:build integration

package stored

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

// ending is the way in which all six nodes of a cluster have ended.
type ending struct {
	signal      syscall.Signal
	persistence []string
}

var (
	stopped = ending{syscall.SIGTERM, snapshots}
	killed  = ending{syscall.SIGKILL, durable}
)

// The nodes of the first shard.
const (
	firstPrimary = 0
	firstReplica = 3
)

func (e ending) write(f *fixture) {
	c := f.cluster(firstPort, 6, e.persistence...).form().fill()
	c.recordData()
	require.True(f.t, c.Nodes[firstReplica].Replicates(c.Nodes[firstPrimary]))
	c.Signal(e.signal, c.Nodes...)
}

func (e ending) read(f *fixture) {
	c := f.cluster(firstPort, 6, e.persistence...)
	c.twice(c.requireHealthyData)
	c.requireDoubleFailover()
}

// readWithout returns a reader that starts all nodes but one. That node returns later, on the files of the release.
func (e ending) readWithout(missing int) func(*fixture) {
	return func(f *fixture) {
		c := f.cluster(firstPort, 6, proc.Words(e.persistence, "--cluster-require-full-coverage", "no")...)
		c.Start(slices.Delete(slices.Clone(c.Nodes), missing, missing+1)...)
		// A replica that does not know its primary's final position may lack writes, so it waits for an operator.
		finalPositionKnown := e.signal == syscall.SIGTERM && f.has("0.4.0")
		if missing == firstPrimary && !finalPositionKnown {
			c.primaryOf(tags[1])
			c.primaryOf(tags[2])
			c.Nodes[firstReplica].MustRetry("CLUSTER", "FAILOVER", "TAKEOVER")
		}
		c.requireData()
		c.Nodes[missing].Start()
		c.awaitHealthy()
		c.requireData()
	}
}

// tlsCluster has only TLS ports. Its certificates are new in each run, so none in an archive can expire.
func (f *fixture) tlsCluster() *cluster {
	const password = "secret"
	authority := tlstest.New(f.t)
	files := authority.Files(f.t.TempDir(), "node")
	c := f.cluster(firstPort, 6, proc.Words(snapshots, "--tls-cert-file", files.Cert, "--tls-key-file", files.Key,
		"--tls-ca-cert-file", files.CA, "--tls-cluster", "yes", "--tls-replication", "yes",
		"--requirepass", password, "--masterauth", password)...)
	c.toolFlags = []string{"--tls", "--cert", files.Cert, "--key", files.Key, "--cacert", files.CA, "-a", password}
	for _, n := range c.Nodes {
		n.Client.TLS, n.Client.Password = authority.Config("node"), password
		n.Directives = proc.Words("--port", 0, "--tls-port", n.Port)
	}
	return c
}

// Releases before 0.5.0 store no bus keys with TLS.
func writeTLS(f *fixture) {
	c := f.tlsCluster().form().fill()
	c.recordData()
	c.Stop(c.Nodes...)
}

func readTLS(f *fixture) {
	c := f.tlsCluster()
	c.twice(c.requireHealthyData)
}

const keysFile = "nodes.conf.keys"

func writeBusKeys(f *fixture) {
	c := f.cluster(firstPort, 3, snapshots...).form().fill()
	c.AwaitAll("has stored the keys of its peers", func(n *proc.Node) bool {
		return len(strings.Fields(n.ReadFile(keysFile))) == 2*len(c.Nodes)
	})
	c.recordData()
	c.Stop(c.Nodes...)
}

func readBusKeys(f *fixture) {
	c := f.cluster(firstPort, 3, snapshots...)
	var keys [][]string
	for i, n := range c.Nodes {
		require.Contains(f.t, n.ReadFile("nodes.conf"), "sextant-cluster 2")
		keys = append(keys, strings.Fields(n.ReadFile(keysFile)))
		// Without a common bus password, the nodes can recognize each other only by their keys.
		n.Directives = []string{"--masterauth", fmt.Sprint("password", i)}
	}
	c.twice(func() {
		c.requireHealthyData()
		for i, n := range c.Nodes {
			require.ElementsMatch(f.t, keys[i], strings.Fields(n.ReadFile(keysFile)))
		}
	})
}

// Only the fingerprint of the shutdown tells a restored snapshot from a stale one, which the replica's files would replace.
func writeRestoredSnapshot(f *fixture) {
	c := f.cluster(firstPort, 6, proc.Words(snapshots, "--appendonly", "no")...).form().fill()
	c.recordData()
	primary := c.primaryOf(tags[0])
	replica := c.ReplicaOf(primary)
	primary.AwaitReply("OK", "SAVE")
	backup := primary.ReadFile("dump.rdb")
	primary.MustRetry("FLUSHALL")
	replica.AwaitCaughtUp(primary)
	c.Stop(replica)
	c.Stop(c.Running()...)
	primary.WriteFile("dump.rdb", backup)
}

func readRestoredSnapshot(f *fixture) {
	c := f.cluster(firstPort, 6, snapshots...)
	c.twice(c.requireHealthyData)
}

// Only the positions in the AOFs tell that the replica's copy is newer than the primary's.
func writeStaleAOF(f *fixture) {
	c := f.cluster(firstPort, 6, durable...).form()
	primary, stale := c.primaryOf(tags[0]), f.t.TempDir()
	mustAll(primary, commands("SET "+tags[0]+"early 1"))
	log := primary.Path("appendonlydir")
	require.NoError(f.t, os.CopyFS(stale, os.DirFS(log)))
	c.fill()
	require.Equal(f.t, "[1 1]", proc.Text(primary.Send(commands("SET "+tags[0]+"early 2", "WAITAOF 1 1 0")...)[1]))
	c.recordData()
	c.Kill(c.Nodes...)
	require.NoError(f.t, os.RemoveAll(log))
	require.NoError(f.t, os.CopyFS(log, os.DirFS(stale)))
}

func readStaleAOF(f *fixture) {
	c := f.cluster(firstPort, 6, durable...)
	slices.Reverse(c.Nodes) // in async mode, a primary does not wait for a replica that starts later
	c.twice(c.requireHealthyData)
}
