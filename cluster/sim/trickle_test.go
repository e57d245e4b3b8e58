package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
)

// slowShard has the default ack timeout of 500 ms, and a link that carries one write in 100 ms. The primary has a burst of writes waiting.
func slowShard(t *testing.T, burst int) *idleShard {
	s := newIdleShard(t, func(p *Params) { p.T, p.ReplTimeout = 5*core.Second, 60*core.Second })
	s.replica.data.trickle = 100 * ms
	for range burst {
		s.primary.srv.handle(request{write: true, answer: func(answer) {}})
	}
	return s
}

func TestReplicaThatAdvancesThroughABurstCanTakeOver(t *testing.T) {
	s := slowShard(t, 14)
	began := s.w.now
	s.write()
	require.Greater(t, s.w.now-began, core.Second)
	s.primary.kill(true)
	s.awaitServing(s.replica)
}

func TestTrickleHoldsWritesForOnlyAFewAckTimeouts(t *testing.T) {
	s := slowShard(t, 100)
	began := s.w.now
	s.write()
	require.Less(t, s.w.now-began, 2500*ms)
	require.Equal(t, 1, s.copies())
}
