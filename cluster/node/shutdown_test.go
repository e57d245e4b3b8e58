package node

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/aof"
)

func TestShutdownWaitsForTheInitialAOF(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := launch(t, dir, "--save", "", "--rdb-key-save-delay", "300000", "--shutdown-timeout", "60")
	c := p.dial()
	c.do("SET", "k", "v")
	c.do("CONFIG", "SET", "appendonly", "yes")
	c.send("SHUTDOWN")
	c.closed()
	require.Zero(t, p.ExitCode())
	require.Contains(t, launch(t, dir, "--appendonly", "yes").dial().do("GET", "k"), "v")
}

// Otherwise a replica that has received PINGs would outrank later writes of the restarted primary.
func TestOffsetDoesNotGoBackAfterACleanShutdown(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	args := []string{"--cluster-enabled", "yes", "--appendonly", "yes", "--repl-ping-replica-period", "1"}
	p := launch(t, dir, args...)
	c := p.dial()
	c.do("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	eventually(t, func() bool { return c.do("SET", "k", "v") == "OK" }, "the cluster serves")
	offset := func(c *client) int {
		n, err := strconv.Atoi(c.info("master_repl_offset"))
		require.NoError(t, err)
		return n
	}
	written := offset(c)
	serve(t).dial().do("REPLICAOF", "127.0.0.1", strconv.Itoa(p.Port))
	eventually(t, func() bool { return offset(c) > written }, "a PING advances the offset")
	c.send("SHUTDOWN")
	require.Zero(t, p.ExitCode())
	require.Greater(t, offset(launch(t, dir, args...).dial()), written)
}

// The subscriber reads nothing, so the server waits for it before it releases its files.
func TestServerCanStartOnceShutdownHasClosedItsCaller(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := launch(t, dir, "--cluster-enabled", "yes", "--appendonly", "yes")
	subscriber, c := p.dial(), p.dial()
	subscriber.do("SUBSCRIBE", "events")
	for range 12 {
		c.do("PUBLISH", "events", strings.Repeat("x", 600<<10))
	}
	c.send("PING")
	c.send("SHUTDOWN")
	require.Equal(t, "PONG", c.read())
	c.closed()
	var lock aof.Lock
	require.NoError(t, lock.AcquireOrWarn(dir, "appendonlydir", "appendonly.aof", func(err error) { t.Error(err) }))
	lock.Release()
	state, err := os.Open(filepath.Join(dir, "nodes.conf"))
	require.NoError(t, err)
	require.NoError(t, syscall.Flock(int(state.Fd()), syscall.LOCK_EX|syscall.LOCK_NB))
	require.NoError(t, state.Close())
	require.Zero(t, p.ExitCode())
}
