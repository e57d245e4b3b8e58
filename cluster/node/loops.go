package node

import (
	"os"
	"runtime"
	"strconv"
)

// processors is how many this process may use.
var processors = runtime.GOMAXPROCS(0)

const maxLoops = 128

// loopCount returns the number of event loops: event-loops, else io-threads above 1, else SEXTANT_EVENT_LOOPS, else half the
// processors.
func loopCount(v *Values) int {
	if v.EventLoops > 0 {
		return int(v.EventLoops)
	}
	if v.IOThreads > 1 {
		return int(v.IOThreads)
	}
	if n, err := strconv.Atoi(os.Getenv("SEXTANT_EVENT_LOOPS")); err == nil && n > 0 {
		return min(n, maxLoops)
	}
	return max(processors/2, 1)
}

// stripeCount returns the number of keyspace locks. More stripes collide less often, but each keeps partly filled slabs.
func stripeCount(loops int) int {
	switch {
	case loops <= 4:
		return 64
	case loops <= 8:
		return 128
	}
	return 256
}
