package node

import (
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/core"
)

// longWork tracks commands that encode or decode a large value. They block an event loop but always finish, so the node is not
// hung and must keep its lease. Any goroutine.
type longWork struct {
	running atomic.Int32
	ended   atomic.Int64 // core.Mono
}

// longWorkBytes keeps a stream of small values on one event loop from hiding that another loop hangs.
const longWorkBytes = 256 << 10

func (w *longWork) run(size int64, work func()) {
	if size >= longWorkBytes {
		w.running.Add(1)
		defer func() {
			w.ended.Store(int64(agent.BootTime()))
			w.running.Add(-1)
		}()
	}
	work()
}

// idleFor returns how long ago such a command last ran.
func (w *longWork) idleFor() core.Mono {
	if w.running.Load() > 0 {
		return 0
	}
	return agent.BootTime() - core.Mono(w.ended.Load())
}
