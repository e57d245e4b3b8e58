//go:build integration

package cluster

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// Each request is admitted before the script becomes slow, and reads its key after SHUTDOWN NOSAVE has stopped it.
func TestRequestsAcrossShardsDoNotSeeADroppedScript(t *testing.T) {
	t.Parallel()
	for _, request := range []string{"MULTI;HGET {b}doc tag;SET {c}k v;EXEC", "FT.SEARCH docs *"} {
		t.Run(request, func(t *testing.T) {
			t.Parallel()
			c := newShards(t, "--busy-reply-threshold", "400", "--event-loops", "4", "--shutdown-timeout", "2")
			owner := c.Nodes[0]
			var readers []dialogue
			for range 4 { // some are on another event loop than the script
				readers = append(readers, dialogueWith(t, c.endpoint))
			}
			owner.Await("the index", func() bool { return readers[0].do("FT._CREATEIFNX docs PREFIX 1 {b} SCHEMA tag TAG") == "OK" })
			readers[0].do("HSET {b}doc tag whole")
			for _, reader := range readers {
				owner.Await("the old value", func() bool { return strings.Contains(reader.do(request), "whole") })
			}

			dialogueWith(t, owner.Addr()).do("PING") // the script gets another event loop than the node's link to itself
			script := dialogueWith(t, owner.Addr())
			require.NoError(t, script.Send("EVAL", "redis.call('HSET', KEYS[1], 'tag', 'half') redis.log(redis.LOG_WARNING, 'written') while true do end", "1", "{b}doc"))
			require.NoError(t, script.Flush())
			owner.AwaitOutput("written")
			commands := strings.Split(request, ";")
			for _, reader := range readers {
				for _, command := range commands {
					reader.send(command)
				}
			}
			owner.AwaitOutput("Slow script detected")
			owner.Shutdown("NOSAVE")

			for _, reader := range readers {
				for range commands {
					reply, _ := reader.Receive() // the node may have closed the connection
					require.NotContains(t, proc.Text(reply), "half")
				}
			}
		})
	}
}
