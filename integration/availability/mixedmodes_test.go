//go:build integration

package availability

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// An async replica that is not asked acknowledges ten times a second.
func TestStrictWritesDoNotWaitForTheTickOfAnAsyncReplica(t *testing.T) {
	t.Parallel()
	current := func(testing.TB) string { return proc.Binary() }
	for name, programs := range map[string]struct{ primary, replica func(testing.TB) string }{
		"this release":                    {current, current},
		"replica of the previous release": {current, proc.PreviousRelease},
		"primary of the previous release": {proc.PreviousRelease, current},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := proc.NewCluster(t, "--cluster-strict-ack-timeout", "600000")
			c.Program = programs.primary(t)
			primary := c.NewNode("--cluster-consistency", "strict").Start()
			c.Program = programs.replica(t)
			replica := c.NewNode("--cluster-consistency", "async").Start()
			primary.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
			c.Replicate(c.Join(replica, primary), primary)
			primary.Await("the replica is in sync", func() bool { return primary.ClusterInfo("in_sync") == "2" })

			const writes, tick = 20, 100 * time.Millisecond
			client := primary.Dial()
			primary.Await("a series of writes needs less than half a tick for each", func() bool {
				began := time.Now()
				for range writes {
					_, err := client.Do("INCR", "n")
					require.NoError(t, err)
				}
				return time.Since(began) < writes*tick/2
			})
			require.Equal(t, "2", primary.ClusterInfo("in_sync"))
		})
	}
}
