package node

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/shard"
)

func TestWritesWaitForThePromotion(t *testing.T) {
	t.Parallel()
	for _, readOnly := range []string{"yes", "no"} {
		t.Run("replica-read-only "+readOnly, func(t *testing.T) {
			t.Parallel()
			nodes := form(t, 1, "replica-read-only", readOnly)
			old, elected := nodes[0].dial(), nodes[1]
			admin, writer, scripter := elected.dial(), elected.dial(), elected.dial()

			received := elected.repl.Counters.InputBytes.Load() // first, because a quiesced link reads only once more
			// The promotion waits for the replication link, which cannot apply what it has received.
			release := sync.OnceFunc(elected.repl.Stream.Quiesce())
			defer release()
			eventually(t, func() bool { return old.do("SET", "a", "1") == "OK" }, "the primary serves")
			eventually(t, func() bool { return elected.repl.Counters.InputBytes.Load() > received }, "the link has input")

			require.Equal(t, "OK", admin.do("CLUSTER", "FAILOVER", "TAKEOVER"))
			eventually(t, func() bool { return elected.cluster().Agent.View().Serving }, "the replica is elected")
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

// The simulator has no dispatcher and uses Admission.Write in its place.
func TestDispatcherAgreesWithTheControllersVerdict(t *testing.T) {
	t.Parallel()
	s := serve(t)
	c := s.dial()
	for bits := range 1 << 7 {
		on := func(i int) bool { return bits>>i&1 != 0 }
		a := shard.Admission{Loading: on(0), ReadOnly: on(1), Promoting: on(2), Stale: on(3), FewReplicas: on(4)}
		if on(5) {
			a.DiskError = "MISCONF test"
		}
		if on(6) {
			a.Holds = shard.HoldHandover
		}
		s.disp.SetAdmission(dispatchAdmission(a, 0))
		c.send("SET", "k", "v")
		switch a.Write() {
		case shard.Admit:
			require.Equal(t, "OK", c.read(), "%+v", a)
		case shard.RefuseReadOnly:
			require.Contains(t, c.read(), "READONLY", "%+v", a)
		case shard.Refuse:
			require.Regexp(t, "LOADING|MASTERDOWN|NOREPLICAS|MISCONF", c.read(), "%+v", a)
		case shard.Wait:
			eventually(t, func() bool { return s.disp.Stats.Blocked.Load() == 1 }, "the write waits under %+v", a)
			// Like the controller, the test changes RoleVersion when a promotion ends.
			s.disp.SetAdmission(dispatchAdmission(shard.Admission{RoleVersion: 1}, 0))
			require.Equal(t, "OK", c.read(), "%+v", a)
		}
	}
}

// No node holds the lease between the primary's release and the successor's election.
func TestReadsWaitForAHandover(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"async", "strict"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			nodes := form(t, 1, "cluster-consistency", mode, "cluster-node-timeout", stableTimeout, "cluster-manual-failover-timeout", patienceMs)
			old, next := nodes[0].dial(), nodes[1].dial()
			eventually(t, func() bool { return old.do("SET", "k", "v") == "OK" }, "the primary serves")
			for range 3 {
				eventually(t, func() bool {
					return strings.Contains(next.do("CLUSTER", "INFO"), "in_sync_member:1") && next.info("master_link_status") == "up"
				}, "the replica is in sync")
				startHandover(t, next)
				reply := "v"
				for start := time.Now(); reply == "v" && time.Since(start) < time.Minute; {
					reply = old.do("GET", "k")
				}
				require.Contains(t, reply, "MOVED")
				require.Equal(t, "v", next.do("GET", "k"))
				old, next = next, old
			}
		})
	}
}
