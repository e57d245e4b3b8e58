//go:build integration

package costs

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
)

// valueBytes is the size of each value. The values are random, so a file or a transfer of all keys has about the size of the data.
const valueBytes = 1000

// fixedCPUs makes the number of buffers the same on every machine.
const fixedCPUs = "GOMAXPROCS=4"

// run takes one program through all operations, with one size of data.
type run struct {
	t       *testing.T
	program string
	keys    int
	costs   map[string]cost // by the names in bounds
}

// measure returns the cost of each operation.
func measure(t *testing.T, program string, dataBytes int) map[string]cost {
	r := &run{t: t, program: program, keys: dataBytes / valueBytes, costs: map[string]cost{}}
	c := r.newCluster("--appendonly", "yes", "--auto-aof-rewrite-percentage", "0", "--save", "", "--repl-diskless-sync-delay", "0")
	primary := r.onlyShard(c)
	r.write(primary)
	r.restarts(primary)
	r.snapshots(primary)
	backup := filepath.Join(t.TempDir(), "backup")
	r.during(func() { r.tool("backup: tool", "backup", primary.node.Addr(), backup) }, rows{"backup: node": primary})
	replica := r.join(c, primary)
	r.replication(c, primary, replica)
	r.reshard(c, replica, r.join(c, primary))
	c.Kill(c.Nodes...)
	r.restoreWithoutAOF(backup)
	return r.costs
}

// rows names the cost of each node in an operation.
type rows map[string]*meter

func (r *run) during(operation func(), nodes rows) {
	for _, m := range nodes {
		m.begin()
	}
	operation()
	for name, m := range nodes {
		r.costs[name] = m.end()
	}
}

func (r *run) newCluster(directives ...string) *proc.Cluster {
	c := proc.NewCluster(r.t, directives...)
	c.Program = r.program
	c.Env = []string{fixedCPUs}
	return c
}

func (r *run) newNode(c *proc.Cluster) *meter {
	n := c.NewNode()
	m := newMeter(r.t, n.Process, n)
	m.launch()
	n.AwaitReply("PONG", "PING")
	n.ID = n.Must("CLUSTER", "MYID")
	return m
}

func (r *run) onlyShard(c *proc.Cluster) *meter {
	m := r.newNode(c)
	m.node.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	c.AwaitReady()
	return m
}

func (r *run) join(c *proc.Cluster, seed *meter) *meter {
	m := r.newNode(c)
	c.Join(m.node, seed.node)
	return m
}

func (r *run) tool(name string, args ...string) {
	p := proc.Prepare(r.t, append([]string{r.program, "cluster"}, args...)...)
	p.Env = []string{fixedCPUs}
	m := newMeter(r.t, p, nil)
	m.launch()
	require.Zero(r.t, p.Code(proc.Patience), p.Out.String())
	r.costs[name] = m.end()
}

// set writes the first keys, and waits until the AOF has them.
func (r *run) set(n *proc.Node, keys int) {
	const pipeline = 200
	value := make([]byte, valueBytes)
	for first := 0; first < keys; first += pipeline {
		var commands [][]string
		for i := first; i < min(first+pipeline, keys); i++ {
			_, _ = rand.Read(value) // it never fails
			commands = append(commands, []string{"SET", "key:" + strconv.Itoa(i), string(value)})
		}
		if first+pipeline >= keys {
			commands = append(commands, []string{"WAITAOF", "1", "0", "0"})
		}
		for _, reply := range n.Send(commands...) {
			require.NoError(r.t, reply.Err())
		}
	}
}

func (r *run) awaitKeys(n *proc.Node) { n.AwaitReply(strconv.Itoa(r.keys), "DBSIZE") }

func (r *run) write(m *meter) {
	r.during(func() { r.set(m.node, r.keys) }, rows{"write": m})
}

// start starts a node that has all keys in its files, and waits until it serves them.
func (r *run) start(name string, m *meter) {
	m.launch()
	r.awaitKeys(m.node)
	m.node.Await("cluster_state:ok", func() bool { return m.node.ClusterInfo("cluster_state") == "ok" })
	r.costs[name] = m.end()
}

func (r *run) restarts(m *meter) {
	n := m.node
	r.during(n.Stop, rows{"clean stop": m})
	r.start("clean start", m)

	r.set(n, 1)
	n.Kill()
	r.start("start after a crash", m)

	n.Kill()
	files, err := filepath.Glob(n.Path("appendonlydir/*.incr.aof"))
	require.NoError(r.t, err)
	require.Len(r.t, files, 1)
	file, err := os.OpenFile(files[0], os.O_WRONLY|os.O_APPEND, 0)
	require.NoError(r.t, err)
	_, err = file.WriteString("*3\r\n$3\r\nSET\r\n$4\r\ntorn\r\n$1000000\r\n" + string(make([]byte, 100<<10)) + "x")
	require.NoError(r.t, err)
	require.NoError(r.t, file.Close())
	r.start("start with a torn record", m)
}

func (r *run) snapshots(m *meter) {
	n := m.node
	r.during(func() {
		n.MustRetry("BGSAVE")
		n.AwaitInfo("rdb_bgsave_in_progress", "0")
	}, rows{"save": m})
	r.during(func() {
		n.MustRetry("BGREWRITEAOF")
		n.AwaitAOF()
	}, rows{"AOF rewrite": m})
	n.Stop()
	r.start("start after a rewrite", m)
}

// replication ends with the roles exchanged.
func (r *run) replication(c *proc.Cluster, primary, replica *meter) {
	r.during(func() {
		c.Replicate(replica.node, primary.node)
		replica.node.AwaitCaughtUp(primary.node)
		replica.node.AwaitAOF()
		c.AwaitReady()
	}, rows{"full sync: primary": primary, "full sync: replica": replica})
	r.awaitKeys(replica.node)

	r.during(func() {
		resumed := primary.node.Number("sync_partial_ok")
		primary.node.Must("CLIENT", "KILL", "TYPE", "replica")
		r.set(primary.node, r.keys/100)
		primary.node.Await("a partial sync", func() bool { return primary.node.Number("sync_partial_ok") > resumed })
		// The replica delays its AOF writes, which would otherwise count as idle work.
		synced := primary.node.Send(proc.Words("APPEND", "key:0", "x"), proc.Words("WAITAOF", 1, 1, 0))[1]
		require.NoError(r.t, synced.Err())
	}, rows{"partial sync: primary": primary, "partial sync: replica": replica})

	r.during(func() { time.Sleep(time.Second) }, rows{"idle: primary": primary, "idle: replica": replica})

	r.during(replica.node.Stop, rows{"clean stop of a replica": replica})
	replica.launch()
	replica.node.AwaitCaughtUp(primary.node)
	c.AwaitReady()
	r.costs["start of a replica"] = replica.end()

	r.during(func() {
		c.Failover(primary.node, replica.node)
		c.AwaitReady()
	}, rows{"failover: old primary": primary, "failover: new primary": replica})
}

func (r *run) reshard(c *proc.Cluster, source, target *meter) {
	c.AwaitHealthy(source.node)
	r.during(func() {
		r.tool("reshard: tool", clustertest.ReshardArgs(source.node, target.node, 16384/2)...)
		source.node.Await("the removal of the moved keys", func() bool {
			return source.node.MustReply("DBSIZE").Int+target.node.MustReply("DBSIZE").Int == int64(r.keys)
		})
	}, rows{"reshard of half: source": source, "reshard of half: target": target})
}

func (r *run) restoreWithoutAOF(backup string) {
	m := r.onlyShard(r.newCluster("--save", "3600 1", "--appendonly", "no", "--cluster-consistency", "async"))
	r.during(func() { r.tool("restore: tool", "restore", m.node.Addr(), backup, "--yes") }, rows{"restore: node": m})
	r.awaitKeys(m.node)
	r.during(m.node.Stop, rows{"stop with a final save": m})
	r.start("start from an RDB file", m)
}
