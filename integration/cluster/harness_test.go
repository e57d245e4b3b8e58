//go:build integration

// Package cluster tests whole clusters as a user runs them: with server processes, sockets, redis-cli and a Redis
// client library.
package cluster

import (
	"bufio"
	"bytes"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestMain(m *testing.M) { proc.Main(m) }

// forever is proc.Forever as the value of a directive in milliseconds.
var forever = strconv.FormatInt(proc.Forever.Milliseconds(), 10)

// grid is a cluster that the tests load through client libraries and redis-cli.
type grid struct{ *proc.Cluster }

// newGrid starts n nodes and does not form a cluster.
func newGrid(t testing.TB, n int, directives ...string) *grid {
	g := &grid{proc.NewCluster(t, append([]string{"--enable-debug-command", "local"}, directives...)...)}
	g.StartNodes(n)
	return g
}

// first returns a grid of the first n nodes.
func (g *grid) first(n int) *grid {
	part := *g.Cluster
	part.Nodes = g.Nodes[:n:n]
	return &grid{&part}
}

// formOurs forms the cluster with `sextant cluster create`.
func (g *grid) formOurs(replicas int) {
	g.Create(replicas)
	g.AwaitReady()
}

// formCLI forms the cluster with redis-cli.
func (g *grid) formCLI(replicas int) {
	g.CreateWithRedisCLI(replicas)
	g.AwaitReady()
}

// refused reports whether a result of Node.Do is an error that the server sent.
func refused(reply string) bool {
	return strings.HasPrefix(reply, "-") && answered(reply)
}

// answered reports whether a result of Node.Do came from the server.
func answered(reply string) bool { return !strings.HasPrefix(reply, "-IOERR") }

// dial returns a go-redis client with one connection to a node.
func dial(n *proc.Node) *redis.Client {
	return redis.NewClient(&redis.Options{Addr: n.Addr(), Password: n.Client.Password, Protocol: 2, MaxRetries: -1, DialTimeout: proc.Patience,
		ReadTimeout: proc.Patience, DisableIdentity: true, PoolSize: 1})
}

// client is a cluster client as applications use it.
func (g *grid) client() *redis.ClusterClient {
	// The state is asked for anew every half second; by default the library waits a minute.
	c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: g.Addrs(), MaxRedirects: 16, ClusterStateReloadInterval: 500 * time.Millisecond,
		DialTimeout: time.Second, ReadTimeout: time.Second, WriteTimeout: time.Second})
	g.T.Cleanup(func() { _ = c.Close() })
	return c
}

// stanza is one package of apt's catalogue: real keys and values.
type stanza struct{ name, text string }

// aptCatalogue is read once, because that takes a second of CPU time.
var aptCatalogue = sync.OnceValues(exec.Command("apt-cache", "dumpavail").Output)

// stanzas returns up to limit (0: all) package stanzas: apt's catalogue where there is one,
// else the installed packages.
func stanzas(t testing.TB, limit int) (all []stanza) {
	seen := map[string]bool{}
	read := func(b []byte) {
		var text strings.Builder
		name := ""
		flush := func() {
			if name != "" && !seen[name] && (limit == 0 || len(all) < limit) {
				seen[name] = true
				all = append(all, stanza{name, text.String()})
			}
			name = ""
			text.Reset()
		}
		sc := bufio.NewScanner(bytes.NewReader(b))
		sc.Buffer(nil, 1<<20)
		for (limit == 0 || len(all) < limit) && sc.Scan() {
			line := sc.Text()
			if line == "" {
				flush()
				continue
			}
			if v, ok := strings.CutPrefix(line, "Package: "); ok {
				name = v
			}
			text.WriteString(line + "\n")
		}
		flush()
	}
	if out, err := aptCatalogue(); err == nil {
		read(out)
	}
	if len(all) < 1000 {
		if b, err := os.ReadFile("/var/lib/dpkg/status"); err == nil {
			read(b)
		}
	}
	require.Greater(t, len(all), 100, "no package catalogue to load")
	return all
}
