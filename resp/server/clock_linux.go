//go:build !portable

package server

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/store/monoclock"
)

// clocks is by how much other clocks are ahead of Go's monotonic one, all in nanoseconds.
type clocks struct{ wall, boot int64 }

var (
	processStart = time.Now()
	compared     atomic.Pointer[clocks] // when they were compared last
)

// jump is how far the time of day goes away from the monotonic clock before a sleep of the machine is suspected.
const jump = int64(time.Millisecond)

// systemClock is the default of Options.Clock. Asking for CLOCK_BOOTTIME is a system call, on a virtual machine as dear as
// five commands, and Go's clocks are none. They all go alike until the machine sleeps: then the time of day and
// CLOCK_BOOTTIME jump ahead of the monotonic clock together, and only then is it asked for.
func systemClock() (nowMs, mono int64) {
	now := time.Now()
	wall, up := now.UnixNano(), int64(now.Sub(processStart))
	c := compared.Load()
	if c == nil || wall-up-c.wall > jump || c.wall-(wall-up) > jump {
		c = compareClocks()
		compared.Store(c)
	}
	return wall / 1e6, up + c.boot
}

// compareClocks does so within a few microseconds, if the machine lets it.
func compareClocks() *clocks {
	best, took := &clocks{}, int64(math.MaxInt64)
	for tries := 0; tries < 10 && took > int64(5*time.Microsecond); tries++ {
		before := time.Now()
		boot := monoclock.Now()
		if d := int64(time.Since(before)); d < took {
			up := int64(before.Sub(processStart))
			best, took = &clocks{wall: before.UnixNano() - up, boot: boot - up}, d
		}
	}
	return best
}
