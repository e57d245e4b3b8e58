//go:build integration

package availability

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/sample"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

func TestPublishInAMixedCluster(t *testing.T) {
	t.Parallel()
	sample.Releases(t, "0.1.0", func(t *testing.T, version string) {
		c, primaries, replicas := releaseCluster(t, version)
		old, current := primaries[0], replicas[0]
		c.Stop(current)
		c.AwaitReplicating(upgrade(current), old)
		c.requireServing()
		dial := func(n *proc.Node) *client.Client {
			conn, err := client.Dial(t.Context(), n.Addr(), client.Options{IOTimeout: proc.Patience})
			require.NoError(t, err)
			t.Cleanup(func() { _ = conn.Close() })
			return conn
		}
		for channel, ends := range map[string][2]*proc.Node{"to old": {current, old}, "to current": {old, current}} {
			from, subscriber := ends[0], dial(ends[1])
			_, err := subscriber.Do("SUBSCRIBE", channel)
			require.NoError(t, err)
			from.MustRetry("PUBLISH", strings.Repeat("n", 600<<10), "an old node discards this")
			for _, text := range []string{"short", strings.Repeat("x", 600<<10)} {
				from.MustRetry("PUBLISH", channel, text)
				m, err := subscriber.Receive()
				require.NoError(t, err)
				require.True(t, m.Elems[2].Text() == text, channel)
			}
		}
	})
}
