package node

import (
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// overlapTime lets a step begin that must wait. Its wait has no sign.
const overlapTime = 300 * time.Millisecond

func TestNothingCopiesAHalfReloadedNode(t *testing.T) {
	t.Parallel()
	for _, reload := range []string{"RELOAD", "LOADAOF"} {
		t.Run(reload, func(t *testing.T) {
			t.Parallel()
			s := serve(t, "repl-diskless-sync-delay", "3600", "appendonly", "yes")
			reloader, c, replica := s.dial(), s.dial(), serve(t).dial()
			for i := range 10 {
				c.do("INCR", strconv.Itoa(i))
			}
			want := c.do("DEBUG", "DIGEST")
			replica.do("REPLICAOF", "127.0.0.1", strconv.Itoa(s.port))
			eventually(t, func() bool { return c.info("connected_slaves") == "1" }, "the replica waits for a snapshot")
			c.do("CONFIG", "SET", "key-load-delay", "60000000")
			reloader.send("DEBUG", reload)
			eventually(t, func() bool { return !strings.HasPrefix(c.info("db0"), "keys=10,") }, "the load has begun")

			require.Equal(t, "OK", c.do("CONFIG", "SET", "repl-diskless-sync-delay", "0"))
			time.Sleep(overlapTime)
			c.do("CONFIG", "SET", "key-load-delay", "0")

			require.Equal(t, "OK", reloader.read())
			eventually(t, func() bool { return replica.info("master_link_status") == "up" }, "the full sync")
			require.Equal(t, want, c.do("DEBUG", "DIGEST"))
			require.Equal(t, want, replica.do("DEBUG", "DIGEST"))
		})
	}
}

// A reload and the final save of a shutdown freeze replication, and a failover can demote the node meanwhile.
func TestNodeThatIsDemotedWhileFrozenAppliesNothing(t *testing.T) {
	t.Parallel()
	successor, s := serve(t, "repl-diskless-sync-delay", "0"), serve(t)
	p, c := successor.dial(), s.dial()
	p.do("SET", "k", "v")
	thaws := []func(){s.repl.Freeze(), s.repl.Freeze()}
	c.do("REPLICAOF", "127.0.0.1", strconv.Itoa(successor.port))
	for _, thaw := range thaws {
		proc.Throughout(overlapTime, func() { require.Equal(t, "0", p.info("connected_slaves")) })
		thaw()
	}
	eventually(t, func() bool { return c.do("GET", "k") == "v" }, "the node replicates")
}

// The end of one reload must not admit writes that the other one discards.
func TestOverlappingReloadsKeepEveryWrite(t *testing.T) {
	t.Parallel()
	s := serve(t)
	var running atomic.Int32
	for _, c := range []*client{s.dial(), s.dial()} {
		running.Add(1)
		go func() {
			defer running.Add(-1)
			for range 30 {
				assert.Equal(t, "OK", c.do("DEBUG", "RELOAD"))
			}
		}()
	}
	writer, acknowledged := s.dial(), 0
	for running.Load() > 0 || acknowledged == 0 {
		if !strings.HasPrefix(writer.do("INCR", "k"), "-LOADING") {
			acknowledged++
		}
	}
	require.Equal(t, strconv.Itoa(acknowledged), writer.do("GET", "k"))
}
