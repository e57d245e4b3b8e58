//go:build memory

package busy_test

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// A full cluster has small shards in every run. Its data is random, so that compression does not change the proportions.
const (
	shardMemory            = 32 * mb
	cacheDB                = 1
	sessionCount, keyBytes = 600, 4000
	backlogJobs            = shardMemory * 45 / 100 / keyBytes
)

// fullCluster is a self-forming cluster whose database 1 is a cache. The test's goroutine owns it.
type fullCluster struct {
	*proc.Cluster
	entry     *proc.Node // no tool stops or removes it
	endpoint  string     // of entry
	protected map[string]string
	stopFlood func()
}

// newEmptyCluster forms a cluster without keys. It also starts spares more nodes, whose shards a test can add.
func newEmptyCluster(t testing.TB, shards, replicas, spares int, directives ...string) *fullCluster {
	c := &fullCluster{protected: map[string]string{}, stopFlood: func() {}}
	c.Cluster = proc.NewCluster(t, proc.Words("--cluster-node-timeout", 5000, "--save", "", "--repl-backlog-size", "1mb",
		"--repl-diskless-sync-delay", 0, "--cluster-databases", 16, "--maxmemory", shardMemory, "--maxmemory-cache-databases", cacheDB,
		"--cluster-shards", shards, "--cluster-replicas", replicas)...)
	port := proc.FreePort(t)
	c.entry, c.endpoint = c.NewNode(proc.Words("--cluster-endpoint-port", port)...), fmt.Sprint("127.0.0.1:", port)
	for range shards*(1+replicas) - 1 {
		c.NewNode()
	}
	c.Directives = append(append(append(c.Directives, directives...), "--cluster-seeds"), c.Addrs()...)
	c.Start(c.Nodes...)
	c.AwaitAll("the cluster has formed", func(n *proc.Node) bool { return n.ClusterInfo("cluster_formation_state") == "member" })
	c.StartNodes(spares)
	c.AwaitHealthy(c.entry)
	return c
}

func randomValue() string {
	value := make([]byte, keyBytes)
	_, _ = rand.Read(value) // it never fails
	return string(value)
}

func (c *fullCluster) send(db int, commands ...[]string) (replies []resp.Value) {
	const batch = 64
	for at := 0; at < len(commands); at += batch {
		replies = append(replies, proc.Send(c.endpoint, client.Options{DB: db, IOTimeout: proc.Patience}, commands[at:min(at+batch, len(commands))]...)...)
	}
	return replies
}

// setKeys returns the commands that write count keys, and records the keys in model.
func setKeys(model map[string]string, prefix string, count int) (commands [][]string) {
	for i := range count {
		key := fmt.Sprint(prefix, i)
		model[key] = randomValue()
		commands = append(commands, []string{"SET", key, model[key]})
	}
	return commands
}

// protect writes keys to database 0 that must survive.
func (c *fullCluster) protect(prefix string, count int) {
	for _, reply := range c.send(0, setKeys(c.protected, prefix, count)...) {
		require.NoError(c.T, reply.Err())
	}
}

// addBacklog puts 45% of a shard's maxmemory into one slot of a primary.
func (c *fullCluster) addBacklog(owner *proc.Node) {
	for i := 0; ; i++ {
		if tag := fmt.Sprint("{queue", i, "}"); owner.Reply("EXISTS", tag).Err() == nil {
			c.protect(tag, backlogJobs)
			return
		}
	}
}

func (c *fullCluster) primaries() (nodes []*proc.Node) {
	for _, n := range c.Running() {
		if row := c.entry.View(n); row != nil && !row.Slots.Empty() {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// otherPrimary returns a primary outside the entry node's shard.
func (c *fullCluster) otherPrimary() *proc.Node {
	primaries := slices.DeleteFunc(c.primaries(), func(n *proc.Node) bool { return n == c.entry || c.entry.Replicates(n) })
	return primaries[len(primaries)-1]
}

// flood writes new cache keys until stopFlood, and returns once every shard evicts. Only the errors in tolerated may occur.
func (c *fullCluster) flood(tolerated ...string) {
	done := make(chan struct{})
	var writer sync.WaitGroup
	c.stopFlood = sync.OnceFunc(func() {
		close(done)
		writer.Wait()
	})
	c.T.Cleanup(c.stopFlood)
	prefix := rand.Text()
	writer.Go(func() {
		for round := 0; ; round++ {
			for _, reply := range c.send(cacheDB, setKeys(map[string]string{}, fmt.Sprint(prefix, round, ":"), 64)...) {
				code, _, _ := strings.Cut(strings.TrimPrefix(proc.Text(reply), "-"), " ")
				if reply.Err() != nil && !assert.Contains(c.T, tolerated, code, "a write to the cache has failed: %v", reply.Err()) {
					return
				}
			}
			select {
			case <-done:
				return
			case <-time.After(5 * time.Millisecond): // leaves CPU time to the tool
			}
		}
	})
	proc.AwaitEach(c.primaries(), "an eviction", func(n *proc.Node) bool { return n.Number("evicted_keys") > 0 })
}

// requireKeys compares a database with a model.
func (c *fullCluster) requireKeys(db int, model map[string]string) {
	var commands [][]string
	for key := range model {
		commands = append(commands, []string{"GET", key})
	}
	for i, reply := range c.send(db, commands...) {
		key := commands[i][1]
		require.True(c.T, reply.Text() == model[key], "key %s of database %d is lost or changed: %.40q", key, db, proc.Text(reply))
	}
}

// run runs a tool that takes the entry node as its first argument.
func (c *fullCluster) run(tool string, args ...any) string {
	return c.Tool(proc.Words(tool, c.entry.Addr(), proc.Words(args...))...)
}

// background starts such a tool, and waits until it prints ready.
func (c *fullCluster) background(ready, tool string, args ...any) *proc.Process {
	p := proc.Prepare(c.T, proc.Words(proc.Binary(), "cluster", tool, c.entry.Addr(), proc.Words(args...))...)
	p.Env = append(p.Env, "XDG_STATE_HOME="+c.T.TempDir())
	p.Start()
	c.Await(ready, func() bool { return strings.Contains(p.Out.String(), ready) })
	return p
}

// saveServer returns the RDB file of a server that has count keys in database 0, and adds them to model.
func saveServer(t testing.TB, model map[string]string, prefix string, count int) string {
	n := proc.NewNode(t, "--save", "").Start()
	for _, reply := range n.Send(setKeys(model, prefix, count)...) {
		require.NoError(t, reply.Err())
	}
	n.Must("SAVE")
	n.Stop()
	return filepath.Join(n.Dir, "dump.rdb")
}
