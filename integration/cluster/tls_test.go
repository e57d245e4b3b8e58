//go:build integration

package cluster

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

// TestClusterOverTLS: clients, replication, the bus and moving slots, all encrypted; made and served by redis-cli and an unmodified
// library. Those who come over TLS are sent to TLS ports, others to the others.
func TestClusterOverTLS(t *testing.T) {
	t.Parallel()
	authority, folder := tlstest.New(t), t.TempDir()
	f := authority.Files(folder, "node")
	g := newGrid(t, 0, "--cluster-node-timeout", "2000", "--save", "")
	var secure []string
	for range 6 {
		tls := strconv.Itoa(proc.FreePort(t))
		secure = append(secure, "127.0.0.1:"+tls)
		g.NewNode("--tls-port", tls, "--tls-cluster", "yes", "--tls-replication", "yes", "--tls-cert-file", f.Cert, "--tls-key-file", f.Key, "--tls-ca-cert-file", f.CA).Start()
	}
	cli := []string{"--tls", "--cert", f.Cert, "--key", f.Key, "--cacert", f.CA}
	g.MustRun(slices.Concat([]string{"redis-cli"}, cli, []string{"--cluster", "create"}, secure, []string{"--cluster-replicas", "1", "--cluster-yes"})...)
	g.AwaitReady()

	config := authority.Config("node")
	c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: secure[:1], TLSConfig: config, MaxRedirects: 16, ClusterStateReloadInterval: 500 * time.Millisecond})
	defer c.Close()
	ctx := context.Background()
	key := func(i int) string { return fmt.Sprint("key:", i) }
	for i := range 300 {
		require.NoError(t, c.Set(ctx, key(i), strings.Repeat("v", i*100), 0).Err())
	}
	_, plain, _ := strings.Cut(g.Nodes[0].Do("SET", ownedKey(t, g.Nodes[1]), "x"), "127.0.0.1:")
	require.Equal(t, strconv.Itoa(g.Nodes[1].Port), plain, "who comes in the clear is sent to where that is spoken")

	target := g.Nodes[2].ID
	g.Tool(append([]string{"reshard", secure[0], "--from", "all", "--to", target, "--slots", "300", "--yes"}, cli...)...)
	victim := g.Nodes[0]
	at := slices.IndexFunc(g.Nodes, func(p *proc.Node) bool { return strings.HasSuffix(secure[0], ":"+p.Info("master_port")) })
	require.GreaterOrEqual(t, at, 0)
	heir := g.Nodes[at]
	heir.AwaitCaughtUp(victim)
	victim.Kill()
	heir.Await("leads", func() bool { return heir.Info("role") == "master" })
	for i := range 300 {
		require.Eventually(t, func() bool { n, err := c.StrLen(ctx, key(i)).Result(); return err == nil && n == int64(i*100) }, proc.Patience, 10*time.Millisecond)
	}
	out, err := proc.Run(proc.Binary(), "cluster", "check", secure[1], "--tls", "--cacert", filepath.Join(folder, "none"))
	require.Error(t, err)
	require.Contains(t, out, "--cacert")
}
