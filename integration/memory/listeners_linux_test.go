//go:build memory

package memory_test

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestEvictionIgnoresItsOwnNotifications(t *testing.T) {
	const keys, listeners = 40_000, 20
	tracking := [][]string{{"HELLO", "3"}, {"CLIENT", "TRACKING", "ON", "BCAST"}}
	for name, test := range map[string]struct {
		listen  [][]string
		stalled bool
	}{
		"tracking":    {listen: tracking},
		"subscribers": {listen: [][]string{{"SUBSCRIBE", "__keyevent@0__:evicted"}}},
		"stalled":     {listen: tracking, stalled: true},
	} {
		t.Run(name, func(t *testing.T) {
			n := proc.NewNode(t, "--maxmemory-policy", "allkeys-lru", "--notify-keyspace-events", "Ee").Start()
			n.Must("EVAL", "for i = 1, ARGV[1] do redis.call('SET', ARGV[2] .. i, '') end", 0, keys, filler[:1000])
			for range listeners {
				c := n.Dial()
				_, err := c.Pipeline(test.listen)
				require.NoError(t, err)
				require.NoError(t, c.Conn().SetDeadline(time.Time{}))
				if !test.stalled {
					go func() { _, _ = io.Copy(io.Discard, c.Conn()) }()
				}
			}
			limit := n.Number("used_memory") - n.Number("used_memory_dataset")/4
			n.Must("CONFIG", "SET", "maxmemory", limit)
			if test.stalled {
				n.Await("a listener is disconnected", func() bool { return n.Number("evicted_clients") > 0 })
				n.Must("CLIENT", "KILL", "TYPE", "NORMAL")
			}
			n.Await("eviction has ended", func() bool { return n.Number("used_memory") <= limit+limit/100 })
			n.AwaitInfo("mem_not_counted_for_evict", "0")
			require.InDelta(t, keys*3/4, n.MustReply("DBSIZE").Int, keys/8)
			require.Equal(t, test.stalled, n.Number("evicted_clients") > 0)
		})
	}
}
