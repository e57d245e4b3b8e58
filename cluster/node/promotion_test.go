package node

import (
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWritesWaitForThePromotion(t *testing.T) {
	t.Parallel()
	for _, readOnly := range []string{"yes", "no"} {
		t.Run("replica-read-only "+readOnly, func(t *testing.T) {
			t.Parallel()
			nodes := form(t, 1, "replica-read-only", readOnly)
			old, elected := nodes[0].dial(), nodes[1]
			admin, writer, scripter := elected.dial(), elected.dial(), elected.dial()

			// The promotion waits for the replication link, which cannot apply what it has received.
			release := sync.OnceFunc(elected.repl.Stream.Quiesce())
			defer release()
			received := elected.repl.Counters.InputBytes.Load()
			require.Equal(t, "OK", old.do("SET", "a", "1"))
			eventually(t, func() bool { return elected.repl.Counters.InputBytes.Load() > received }, "the link has input")

			require.Equal(t, "OK", admin.do("CLUSTER", "FAILOVER", "TAKEOVER"))
			eventually(t, func() bool { return elected.agent.View().Serving }, "the replica is elected")
			writer.send("INCR", "b")
			scripter.send("EVAL", "return redis.call('INCR', KEYS[1])", "1", "c")
			eventually(t, func() bool { return elected.disp.Stats.Blocked.Load() == 2 }, "both writes wait")
			require.True(t, elected.repl.IsReplica())

			release()
			require.Equal(t, "1", writer.read())
			require.Equal(t, "1", scripter.read())
			require.Equal(t, "OK", old.do("READONLY"))
			eventually(t, func() bool {
				return strings.Contains(old.do("ROLE"), "connected") && old.do("GET", "b") == "1" && old.do("GET", "c") == "1"
			}, "the old primary has both writes")
		})
	}
}
