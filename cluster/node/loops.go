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

// stripeShare is the part of maxmemory that justifies one stripe beyond the first 64.
const stripeShare = 4 << 20

// stripeCount returns the number of keyspace locks. More stripes collide less often, but each keeps partly filled slabs.
func stripeCount(loops int, maxMemory int64) int {
	fits := func(stripes int64) bool { return maxMemory == 0 || maxMemory >= stripes*stripeShare }
	switch {
	case loops > 8 && fits(256):
		return 256
	case loops > 4 && fits(128):
		return 128
	}
	return 64
}
