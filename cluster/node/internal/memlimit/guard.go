package memlimit

import (
	"errors"
	"fmt"
)

// ErrNoRoom is wrapped by the error of a load that a Guard has stopped.
var ErrNoRoom = errors.New("the data does not fit in memory")

const (
	// reserveBytes stay free for the executable and for the allocations between two checks.
	reserveBytes = 16 << 20
	// A load that takes less than smallLoadBytes always proceeds. Verifying a received file beside the old data is such a load.
	smallLoadBytes = 4 << 20
	// maxExpansion is the assumed ratio of memory to input, for values that Guard.Used does not count yet.
	maxExpansion = 32
	// The limits are read after this much progress, depending on the memory that is left.
	minStepBytes, maxStepBytes = 128 << 10, 32 << 20
)

// Guard stops one load before the kernel would kill the process. The loading goroutine owns it.
type Guard struct {
	Headroom func() (bytes int64, limit string) // see the function Headroom
	Used     func() int64                       // grows with the data; must be cheap
	Reclaim  func()                             // returns garbage and free pages to the system

	used   int64 // at the last call
	credit int64 // the progress until the limits are read again
	most   int64 // the highest headroom so far
}

// Reserve fails unless the load can allocate that many more bytes.
func (g *Guard) Reserve(bytes int64) error {
	used := g.Used()
	g.credit, g.used = g.credit-bytes-max(used-g.used, 0), used
	if g.credit > 0 {
		return nil
	}
	free, _ := g.Headroom()
	g.most = max(g.most, free)
	if floor := min(reserveBytes, g.most-smallLoadBytes); free-bytes < floor {
		const leastGain = 1 << 20 // or a load at the limit would collect garbage at every step
		g.Reclaim()
		if free, limit := g.Headroom(); free-bytes < floor+leastGain {
			return fmt.Errorf("%w: %s has %d MB left, and the load needs more than %d MB to continue. "+
				"Give the node more memory, or check that value-compression is set as when the data was written",
				ErrNoRoom, limit, free>>20, (bytes+floor+leastGain)>>20)
		}
	}
	g.credit = min(max((free-bytes-reserveBytes)/maxExpansion, minStepBytes), maxStepBytes)
	return nil
}
