package endpoint

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/forwarding"
)

func TestRedirectAfter(t *testing.T) {
	name := strings.Repeat("ab", 20)
	id, _ := bus.ParseNodeID(name)
	asked := redirect{node: id, asking: true}
	for reason, want := range map[resp.Error]redirect{
		resp.Error("MOVED 7 " + name): {node: id},
		resp.Error("ASK 7 " + name):   asked,
		forwarding.LinkMustWait:       {node: id, asking: true, mayWait: true},
		resp.ErrTryAgain:              {},
		errLinkLost:                   {},
	} {
		assert.Equal(t, want, asked.after(reason), reason)
	}
}

func TestRedirectionLoopsBackOffAndEnd(t *testing.T) {
	var s retryState
	start := time.Unix(0, 0)
	now := start
	for attempt := 1; ; attempt++ {
		delay, ok := s.next(now, time.Second, true)
		if !ok {
			break
		}
		require.Equal(t, attempt <= immediateRetries, delay == 0, "attempt %d", attempt)
		now = now.Add(delay)
	}
	assert.InDelta(t, time.Second, now.Sub(start), float64(maxRetryDelay))
	assert.Equal(t, "CLUSTERDOWN", finalError("MOVED 1 x").Code())
}
