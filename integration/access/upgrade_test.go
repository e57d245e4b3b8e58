//go:build integration

package access

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

// tlsCluster has only TLS ports.
type tlsCluster struct {
	*proc.Cluster
	endpoints []string
}

func newTLSCluster(t *testing.T, a *tlstest.Authority, program string, directives ...string) *tlsCluster {
	c := proc.NewCluster(t, proc.Words(tlsFiles(t, a), "--tls-cluster", "yes", "--tls-replication", "yes", "--appendonly", "yes", "--save", "",
		"--repl-diskless-sync-delay", 0, "--cluster-node-timeout", 5000, directives)...)
	c.Program, c.Client.TLS = program, a.Config("node")
	if i := slices.Index(directives, "--requirepass"); i >= 0 {
		c.Client.Password = directives[i+1]
	}
	return &tlsCluster{Cluster: c}
}

func (c *tlsCluster) add() *proc.Node {
	n, endpoint := c.NewNode(), strconv.Itoa(proc.FreePort(c.T))
	n.Directives = proc.Words("--port", 0, "--tls-port", n.Port, "--cluster-endpoint-tls-port", endpoint)
	c.endpoints = append(c.endpoints, n.Host+":"+endpoint)
	return n.Start()
}

// writer sets new keys through all endpoints in turn, with single commands and with transactions across shards.
type writer struct {
	count atomic.Int64
	acked []string // owned by the goroutine until stop returns
	stop  func()
}

func startWriter(t *testing.T, endpoints []string, o client.Options) *writer {
	w, running := new(writer), new(sync.WaitGroup)
	ctx, cancel := context.WithCancel(t.Context())
	w.stop = func() { cancel(); running.Wait() }
	t.Cleanup(w.stop)
	running.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			x, y, z := fmt.Sprint("x", i), fmt.Sprint("y", i), fmt.Sprint("z", i)
			replies := proc.Send(endpoints[i%len(endpoints)], o, []string{"SET", x, "1"}, []string{"MSET", y, "1", z, "1"})
			if proc.Text(replies[0]) == "OK" {
				w.acked = append(w.acked, x)
			}
			if proc.Text(replies[1]) == "OK" {
				w.acked = append(w.acked, y, z)
				w.count.Add(1)
			}
			time.Sleep(10 * time.Millisecond) // each round is a TLS handshake, which would otherwise take a whole CPU
		}
	})
	return w
}

// awaitForwarding waits until every node's endpoint writes to, scans and searches all shards. Each of the keys has its own shard.
func (c *tlsCluster) awaitForwarding() {
	for _, addr := range c.endpoints[:len(c.Nodes)] {
		do := func(args ...any) resp.Value { return proc.Send(addr, c.Client, proc.Words(args...))[0] }
		c.Await("MSET on "+addr, func() bool { return proc.Text(do("MSET", "a", 1, "b", 1, "c", 1)) == "OK" })
		c.Await("SCAN on "+addr, func() bool {
			found := map[string]bool{}
			for cursor := ""; cursor != "0"; {
				page := do("SCAN", cmp.Or(cursor, "0"), "MATCH", "[abc]", "COUNT", 10000)
				if len(page.Elems) != 2 {
					return false
				}
				cursor = page.Elems[0].Text()
				for _, key := range page.Elems[1].Elems {
					found[key.Text()] = true
				}
			}
			return len(found) == 3
		})
		c.Await("FT.SEARCH on "+addr, func() bool { return proc.Text(do("FT.SEARCH", "docs", "word", "LIMIT", 0, 0)) == "[3]" })
	}
}

// probe reports whether from and to would accept each other on the bus, if from dials.
func probe(from, to *proc.Node) string { return from.Do("CLUSTER", "PROBE", to.Host, to.Port) }

func TestTLSClusterUpgradesNodeByNode(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]struct{ production, staging []string }{
		"secret": {
			[]string{"--requirepass", password, "--cluster-bus-secret", secret},
			[]string{"--requirepass", password, "--cluster-bus-secret", otherSecret},
		},
		"password": {[]string{"--requirepass", password}, []string{"--requirepass", "staging"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old, authority := proc.ReleaseOf(t, "0.4.0"), tlstest.New(t)
			c := newTLSCluster(t, authority, old, proc.Words(config.production, "--masterauth", password)...)
			for range 6 {
				c.add()
			}
			files := authority.Files(t.TempDir(), "tool")
			toolFlags := []string{"--tls", "--cert", files.Cert, "--key", files.Key, "--cacert", files.CA, "-a", password}
			c.Create(1, toolFlags...)
			c.AwaitReady()
			c.Nodes[0].AwaitReply("OK", "FT._CREATEIFNX", "docs", "PREFIX", 1, "doc:", "SCHEMA", "text", "TEXT")
			for _, key := range []string{"doc:{a}", "doc:{b}", "doc:{c}"} {
				c.Await(key, func() bool {
					return proc.Send(c.endpoints[0], c.Client, []string{"HSET", key, "text", "word"})[0].Err() == nil
				})
			}
			c.Directives = append(c.Directives, "--masterauth", "outdated") // a restarted node depends on tickets
			w := startWriter(t, slices.Clone(c.endpoints), c.Client)
			linked := func() {
				c.AwaitAll("is linked to all members", func(n *proc.Node) bool {
					return !slices.ContainsFunc(c.Running(), func(m *proc.Node) bool { return !n.View(m).Linked || n.View(m).Has("fail") })
				})
			}
			restart := func(n *proc.Node, program string) {
				n.Stop()
				n.Program = program
				n.Start()
				linked()
				c.AwaitReady()
				c.awaitForwarding()
				before := w.count.Load()
				c.Await("more writes", func() bool { return w.count.Load() > before+12 })
			}

			c.Program = proc.Binary()
			newcomer := c.add() // a new node joins members that are all old
			c.Tool(proc.Words("add-node", toolFlags, "--yes", newcomer.Addr(), c.Nodes[0].Addr())...)
			c.Replicate(newcomer, c.Nodes[0])
			newcomer.AwaitInfo("cluster_bus_keyless_members", "6")

			restart(c.Nodes[0], proc.Binary())
			restart(c.Nodes[0], old) // a rollback during the upgrade
			for _, n := range c.Nodes[:6] {
				restart(n, proc.Binary())
			}
			c.AwaitAll("has only members with keys", func(n *proc.Node) bool { return n.Info("cluster_bus_keyless_members") == "0" })

			for _, program := range []string{old, proc.Binary()} {
				stranger := newTLSCluster(t, authority, program, config.staging...).add()
				for _, n := range c.Nodes {
					require.Contains(t, probe(stranger, n), "handshake")
					require.Contains(t, probe(n, stranger), "handshake")
				}
			}

			// The old release cannot come back under a member's id, until the operator allows it.
			c.Stop(newcomer)
			newcomer.Program = old
			require.NoError(t, os.Remove(newcomer.Path("nodes.conf.keys")))
			newcomer.Launch().AwaitOutput("handshake rejected by the peer")
			for _, n := range c.Nodes[:6] {
				require.Contains(t, probe(n, newcomer), "before 0.5.0")
				require.False(t, n.View(newcomer).Linked)
			}
			c.Kill(newcomer)
			c.Nodes = c.Nodes[:6]
			c.Directives = append(c.Directives, "--cluster-bus-auth", "tls")
			for _, n := range c.Nodes {
				restart(n, proc.Binary())
			}
			c.Nodes = append(c.Nodes, newcomer.Start())
			linked()
			c.awaitForwarding()

			w.stop()
			for keys := range slices.Chunk(w.acked, 500) {
				c.Await("all acknowledged keys", func() bool {
					reply := proc.Text(proc.Send(c.endpoints[0], c.Client, proc.Words("EXISTS", keys))[0])
					if strings.HasPrefix(reply, "-") {
						return false
					}
					require.Equal(t, strconv.Itoa(len(keys)), reply)
					return true
				})
			}
		})
	}
}
