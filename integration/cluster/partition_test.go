//go:build integration

package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// split is a grid that can be partitioned.
type split struct {
	*grid
	network *proc.Network
	hosts   []string
}

func newSplit(t testing.TB, n int, directives ...string) *split {
	s := &split{grid: newGrid(t, 0, directives...), network: proc.NewNetwork(t)}
	args := []string{"create", "--replicas", "1", "--yes"}
	for range n {
		p := s.NewNode("--enable-debug-command", "yes")
		args = append(args, s.network.Attach(p))
		s.hosts = append(s.hosts, p.Start().Host)
	}
	s.Tool(args...)
	s.AwaitReady()
	return s
}

// isolate puts nodes on a side of their own.
func (s *split) isolate(nodes ...int) {
	for _, i := range nodes {
		s.network.Isolate(s.Nodes[i])
	}
}

func (s *split) heal() { s.network.Heal() }

// A primary cut off from the others stops serving within the node timeout; its replica takes
// over; what the old primary had accepted before may be lost (contract S3), what anyone accepts
// afterwards is not, and nothing is accepted twice over.
func TestMinorityStopsServing(t *testing.T) {
	t.Parallel()
	s := newSplit(t, 6, "--cluster-node-timeout", "2000", "--cluster-consistency", "async")
	old, heir := s.Nodes[0], s.Nodes[3]
	key := ownedKey(t, old)
	require.Equal(t, "OK", old.Do("SET", key, "before"))

	s.isolate(0)
	cut := time.Now()
	// A client on the minority side writes on and on.
	c := dial(old)
	defer c.Close()
	var last time.Time
	refused := ""
	for refused == "" {
		asked := time.Now()
		if err := c.Set(context.Background(), key, "minority", 0).Err(); err != nil {
			refused = err.Error()
		} else {
			last = asked
		}
		require.Less(t, time.Since(cut), proc.Patience, "the minority goes on serving")
		time.Sleep(time.Millisecond)
	}
	assert.True(t, strings.HasPrefix(refused, "CLUSTERDOWN"), refused)
	// A slow machine cannot lengthen this interval: the lease runs from a heartbeat sent before the cut.
	assert.Less(t, last.Sub(cut), 2000*time.Millisecond, "the lease is over within the node timeout")
	taken := probeUntilServed(t, heir, key, cut)
	fmt.Printf("  minority served for %v after the cut, the majority again after %v\n", last.Sub(cut).Round(time.Millisecond), taken.Round(time.Millisecond))
	assert.Greater(t, cut.Add(taken), last, "never two at once")

	// Now nothing may be accepted by the minority any more, whatever is asked of it.
	for range 50 {
		assert.True(t, strings.HasPrefix(old.Do("SET", key, "late"), "-CLUSTERDOWN"))
		assert.True(t, strings.HasPrefix(old.Do("GET", key), "-CLUSTERDOWN"), "nor read")
	}
	require.Equal(t, "OK", heir.Do("SET", key, "majority"))
	s.heal()
	old.Await("returned as replica of its heir", func() bool {
		return old.Info("role") == "slave" && old.Info("master_host") == s.hosts[3] && old.Info("master_link_status") == "up"
	})
	assert.Equal(t, "majority", heir.Do("GET", key))
	old.Await("equal data", func() bool {
		d := heir.Do("DEBUG", "DIGEST")
		return len(d) == 40 && d == old.Do("DEBUG", "DIGEST")
	})

	// Two of three voters cut off together: the third alone must not serve either, nor elect.
	s.isolate(1, 4, 2, 5)
	other := s.Nodes[3]
	other.Await("one voter of three serves nothing", func() bool { return other.ClusterInfo("cluster_state") == "fail" })
	assert.True(t, strings.HasPrefix(other.Do("SET", key, "x"), "-CLUSTERDOWN"))
	s.heal()
	for _, n := range s.Nodes {
		n.Await("whole again", func() bool { return n.ClusterInfo("cluster_state") == "ok" })
	}
	require.Equal(t, "OK", heir.Do("SET", key, "again"))
}
