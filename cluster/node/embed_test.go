package node

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	logs "go.uber.org/zap/zaptest/observer"
)

func embedded(t *testing.T, o Options) (*Instance, *client) {
	t.Helper()
	in, err := StartNode(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, in.Close()) })
	return in, dialTo(t, "tcp", in.Addr())
}

func TestEmbeddedNodeKeepsItsData(t *testing.T) {
	t.Parallel()
	core, logged := logs.New(zap.InfoLevel)
	o := Options{Dir: filepath.Join(t.TempDir(), "new"), Logger: zap.New(core), Config: "appendonly no"}
	in, c := embedded(t, o)
	require.Equal(t, 1, logged.FilterMessage("Ready to accept connections tcp").FilterField(zap.String("node", in.Addr())).Len())
	require.Equal(t, "OK", c.do("SET", "k", "v"))

	require.NoError(t, os.Remove(o.Dir))
	require.Error(t, in.Shutdown(t.Context()), "the data cannot be saved")
	require.Equal(t, "v", c.do("GET", "k"))
	require.NoError(t, os.Mkdir(o.Dir, 0o700))
	require.NoError(t, in.Shutdown(t.Context()))
	require.NoError(t, in.Shutdown(t.Context()))

	in, c = embedded(t, o)
	require.Equal(t, "v", c.do("GET", "k"))
	c.send("SHUTDOWN")
	<-in.Done()

	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := StartNode(ctx, Options{Dir: o.Dir, Config: "key-load-delay 2000000000"})
	require.ErrorIs(t, err, context.DeadlineExceeded)
}

func TestEmbeddedCloseInterruptsShutdown(t *testing.T) {
	t.Parallel()
	for name, stall := range map[string]func(*Instance, *client){
		"slow save": func(_ *Instance, c *client) {
			c.do("SET", "k", "v")
			c.do("CONFIG", "SET", "rdb-key-save-delay", "2000000000")
		},
		"lagging replica": func(in *Instance, c *client) {
			laggard(t, func() *client { return dialTo(t, "tcp", in.Addr()) })
			c.do("SET", "k", "v")
		},
		"endless script": func(in *Instance, c *client) {
			c.send("EVAL", "redis.call('set', 'k', 'v') while true do end", "0")
			eventually(t, func() bool { return in.node.disp.Busy() != "" }, "busy")
		},
	} {
		in, c := embedded(t, Options{Config: "save 3600 1\nshutdown-timeout 1000\nrepl-diskless-sync-delay 0\nbusy-reply-threshold 1"})
		stall(in, c)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		require.ErrorIs(t, in.Shutdown(ctx), context.DeadlineExceeded, name)
		cancel()
		require.NoError(t, in.Close(), name)
		require.NoDirExists(t, in.node.cfg.Now().Dir)
	}
}

func TestEmbeddedCloseEndsAScriptThatIsNotBusyYet(t *testing.T) {
	in, c := embedded(t, Options{Config: "busy-reply-threshold 0"})
	c.send("EVAL", "while true do end", "0")
	eventually(t, in.node.disp.ScriptAlive, "the script runs")
	require.NoError(t, in.Close())
}

func TestEmbeddedNodeLeavesTheHostAlone(t *testing.T) {
	heap := make([]byte, 64<<20)
	defer runtime.KeepAlive(heap)
	_, c := embedded(t, Options{Config: "maxmemory 8mb\nenable-protected-configs yes\nenable-debug-command yes"})
	require.Equal(t, "OK", c.do("CONFIG", "SET", "maxmemory", "9mb"))
	require.Equal(t, "OK", c.do("SET", "k", "v"))
	dir := t.TempDir()
	require.Equal(t, "OK", c.do("CONFIG", "SET", "dir", dir))
	cwd, err := os.Getwd()
	require.NoError(t, err)
	require.NotEqual(t, dir, cwd)
	require.Contains(t, c.do("DEBUG", "RESTART"), "embedded")

	for text, want := range map[string]string{"daemonize yes": "does not support daemonize", "hz 1\nnonsense": "at line 2", "dir " + dir: "Options.Dir"} {
		_, err := StartNode(t.Context(), Options{Config: text})
		require.ErrorContains(t, err, want)
	}
}

func TestEmbeddedClusterFailsOverAndResumes(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	o := ClusterOptions{Options: Options{Dir: t.TempDir(), Config: "cluster-node-timeout 1500\nrequirepass secret"}}
	start := func() *Cluster {
		c, err := StartCluster(ctx, o)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, c.Close()) })
		return c
	}
	onEveryShard := func(c *Cluster, do func(r *redis.ClusterClient, key string) bool) {
		eventually(t, func() bool {
			r := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), Password: "secret"})
			defer func() { require.NoError(t, r.Close()) }()
			return do(r, "a") && do(r, "b") && do(r, "c")
		}, "all shards answer")
	}
	c := start()
	primary := slices.IndexFunc(c.Nodes(), func(in *Instance) bool { return !in.node.repl.IsReplica() })
	require.NoError(t, c.Nodes()[primary].Close())
	onEveryShard(c, func(r *redis.ClusterClient, key string) bool { return r.Set(ctx, key, key, 0).Err() == nil })
	require.NoError(t, c.Restart(ctx, primary))
	eventually(t, func() bool { return c.Nodes()[primary].node.repl.Status().LinkUp }, "it rejoins as a replica")
	require.NoError(t, c.Shutdown(ctx))
	require.Error(t, c.Restart(ctx, 0))

	_, err := StartCluster(ctx, ClusterOptions{Options: o.Options, Shards: 4})
	require.ErrorContains(t, err, "3 shards of 2 nodes")
	onEveryShard(start(), func(r *redis.ClusterClient, key string) bool { return r.Get(ctx, key).Val() == key })
}
