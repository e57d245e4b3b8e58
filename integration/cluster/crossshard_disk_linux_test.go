//go:build integration

package cluster

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// A shard whose AOF fails still applies a decided transaction, but the home keeps the decision. After a crash, the shard applies
// the transaction again, and so once in all.
func TestPreparedTransactionWithAFullDisk(t *testing.T) {
	t.Parallel()
	c, decide := newUndecidedShards(t)
	owner, home := c.Nodes[1], c.Nodes[2]
	mustStep(owner, prepareRequest(1, "c", "default", "INCR c"))
	require.NoError(t, unix.Prlimit(owner.PID(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: 1 << 20, Max: 1 << 20}, nil))
	owner.Await("refuses writes", func() bool { return strings.HasPrefix(owner.Do("SET", "k", strings.Repeat("x", 300<<10)), "-MISCONF") })
	s := dialogueWith(t, c.endpoint)
	require.Regexp(t, "^-MISCONF", s.do("MSET b 1 g 1"))
	require.Equal(t, "0", s.do("EXISTS b g"))

	decide(1, "c")
	owner.AwaitInfo("cross_shard_prepared", "0")
	require.Equal(t, "1", owner.MustRetry("GET", "c"))
	require.Equal(t, "1", home.Info("cross_shard_decisions"))

	c.Kill(owner)
	owner.Start()
	home.AwaitInfo("cross_shard_decisions", "0")
	require.Equal(t, "1", owner.MustRetry("GET", "c"))
}
