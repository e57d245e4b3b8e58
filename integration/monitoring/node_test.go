//go:build integration

package monitoring

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestHungNodeIsNotLive(t *testing.T) {
	t.Parallel()
	for _, cluster := range []string{"no", "yes"} {
		n := start(t, "--cluster-enabled", cluster, "--cluster-node-timeout", "600", "--enable-debug-command", "yes")
		n.await("/readyz", 200, "ok")
		n.send("DEBUG", "SLEEP", "600")
		n.await("/livez", 503, "not been executed")
		n.await("/readyz", 503, "not been executed")
		n.await("/metrics", 200, "\nsextant_live 0\n")
	}
}

func TestBusyScriptIsLiveButNotReady(t *testing.T) {
	t.Parallel()
	n := start(t, "--cluster-node-timeout", "300", "--busy-reply-threshold", "400")
	n.await("/readyz", 200, "ok")
	n.send("EVAL", "while true do end", "0")
	n.await("/readyz", 503, "script")
	n.await("/livez", 200, "ok")
	n.await("/metrics", 200, "\nsextant_ready 0\n")
	require.Equal(t, "OK", n.Do("SCRIPT", "KILL"))
	n.await("/readyz", 200, "ok")
}

func TestReplicaIsReadyOnceItHasData(t *testing.T) {
	t.Parallel()
	primary := start(t, "--requirepass", "right")
	replica := start(t, "--replicaof", "127.0.0.1", strconv.Itoa(primary.Port), "--masterauth", "wrong")
	replica.await("/readyz", 503, "not synchronized")
	replica.Do("CONFIG", "SET", "masterauth", "right")
	replica.await("/metrics", 200, "\nsextant_primary_link_up 1\n")
	primary.Kill()
	replica.await("/metrics", 200, "\nsextant_primary_link_up 0\n")
	replica.await("/readyz", 200, "ok")
	replica.Do("CONFIG", "SET", "replica-serve-stale-data", "no")
	replica.await("/readyz", 503, "link to the primary")
}

func TestReplicaIsNotReadyWhileItRebuildsAnIndex(t *testing.T) {
	t.Parallel()
	primary := start(t, "--repl-diskless-sync-delay", "0")
	primary.Must("FT.CREATE", "i", "SCHEMA", "t", "TEXT")
	primary.Must("HSET", "doc", "t", "oak")
	replica := start(t, "--replicaof", "127.0.0.1", strconv.Itoa(primary.Port), "--replica-ignore-maxmemory", "no")
	replica.AwaitInfo("master_link_status", "up")
	replica.await("/readyz", 200, "ok")
	replica.Must("CONFIG", "SET", "maxmemory", 1) // stalls the rebuild
	primary.Must("SWAPDB", 0, 1)
	primary.Must("SWAPDB", 0, 1)
	replica.await("/metrics", 200, "search-index-out-of-memory")
	replica.await("/readyz", 503, "search indexes")
	replica.Must("CONFIG", "SET", "maxmemory", 0)
	replica.await("/readyz", 200, "ok")
}

// startSentinel starts a Sentinel that monitors primary as "orders".
func startSentinel(t *testing.T, primary *proc.Node) *node {
	conf := filepath.Join(t.TempDir(), "sentinel.conf")
	text := "sentinel monitor orders 127.0.0.1 " + strconv.Itoa(primary.Port) + " 1\nsentinel down-after-milliseconds orders 2000\n"
	require.NoError(t, os.WriteFile(conf, []byte(text), 0o600))
	sentinel := proc.NewNode(t)
	sentinel.Args = []string{conf, "--sentinel"}
	return withHTTP(sentinel)
}

func TestSentinelServesProbesAndMetrics(t *testing.T) {
	t.Parallel()
	primary := proc.NewNode(t, "--save", "").Start()
	n := startSentinel(t, primary)
	n.await("/livez", 200, "ok")
	n.await("/readyz", 200, "ok")
	n.await("/metrics", 200, `mode="sentinel"`)
	n.await("/metrics", 200, `sextant_sentinel_primary_up{primary="orders"} 1`)
	primary.Kill()
	n.await("/metrics", 200, `sextant_sentinel_primary_objectively_down{primary="orders"} 1`)
	n.await("/metrics", 200, `sextant_health_state{state="down"} 1`)
}

func TestFailedSnapshotShowsInMetrics(t *testing.T) {
	t.Parallel()
	n, dir := start(t, "--enable-protected-configs", "yes"), t.TempDir()
	n.await("/readyz", 200, "ok")
	n.await("/metrics", 200, "\nsextant_rdb_last_bgsave_ok 1\n")
	require.Equal(t, "OK", n.Do("CONFIG", "SET", "dir", dir))
	require.NoError(t, os.RemoveAll(dir))
	n.Do("BGSAVE")
	n.await("/metrics", 200, "\nsextant_rdb_last_bgsave_ok 0\n")
}

func TestLatencyDirectivesApplyAtStartup(t *testing.T) {
	t.Parallel()
	n := start(t, "--latency-tracking", "no", "--latency-tracking-info-percentiles", "75")
	n.Do("INFO")
	require.NotContains(t, n.Do("INFO", "latencystats"), "latency_percentiles")
	n.Do("CONFIG", "SET", "latency-tracking", "yes")
	require.Contains(t, n.Do("INFO", "latencystats"), ":p75=")
}
