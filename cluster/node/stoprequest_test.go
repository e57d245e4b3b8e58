package node

import (
	"context"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSignalOutlastsTheInitialAOF(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := launch(t, dir, "--save", "", "--rdb-key-save-delay", "1000000", "--shutdown-timeout", "0")
	c := p.dial()
	for i := range 100 {
		c.do("SET", strings.Repeat("k", i), "v")
	}
	c.do("CONFIG", "SET", "appendonly", "yes")
	p.Signal(syscall.SIGTERM)
	eventually(t, func() bool { return strings.Contains(p.Out.String(), "will be retried") }, "the shutdown fails")
	c.send("CONFIG", "SET", "rdb-key-save-delay", "0")
	require.Zero(t, p.ExitCode())
	require.Equal(t, "100", launch(t, dir, "--appendonly", "yes").dial().do("DBSIZE"))
}

func TestStopRequestRetriesUntilWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r stopRequest
		var attempts atomic.Int64
		for range 2 { // the second request replaces the first
			r.start(func(failed func()) { attempts.Add(1); failed() }, func(ctx context.Context, _ time.Duration) { <-ctx.Done() })
		}
		time.Sleep((5 + 10 + 20 + 40 + 60 + 1) * time.Second)
		r.withdraw()
		time.Sleep(time.Hour)
		require.EqualValues(t, 2+5, attempts.Load())
		require.False(t, r.withdrawIf(func(pending bool) bool { return pending }))
	})
}

func TestForceOverridesAWaitingShutdown(t *testing.T) {
	t.Parallel()
	s := primary(t, 100, "rdb-key-save-delay", "10000000", "shutdown-timeout", "1000")
	c := s.dial()
	require.Equal(t, "OK", c.do("CONFIG", "SET", "appendonly", "yes"))
	c.send("SHUTDOWN")
	s.awaitLog("Waiting for the initial AOF")
	s.dial().send("SHUTDOWN", "FORCE")
	eventually(t, func() bool { return len(s.Over()) > 0 }, "the node exits")
	require.Zero(t, <-s.Over())
}

func TestRefusedAbortKeepsTheSignal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{ending: ending{abort: func() {}}} // in the final save
		var attempts atomic.Int64
		n.ending.signalled.start(func(failed func()) { attempts.Add(1); failed() }, func(ctx context.Context, _ time.Duration) { <-ctx.Done() })
		defer n.ending.signalled.withdraw()
		require.False(t, shutdown{n}.Abort())
		time.Sleep(stopRetryFirst + time.Second)
		require.EqualValues(t, 2, attempts.Load())
	})
}
