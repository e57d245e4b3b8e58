package node

import (
	"os"
	"runtime"
	"strconv"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
)

// processors is how many this process may use.
var processors = runtime.GOMAXPROCS(0)

const (
	maxLoops        = 128
	maxDefaultLoops = 32 // each loop costs memory and descriptors even while it is idle

	// Beyond minLimitedLoops, the default loops take at most a loopShare of maxmemory.
	minLimitedLoops = 6
	loopShare       = 16
	loopBytes       = 512 << 10 // about what an idle loop takes
)

// loopCount returns the number of event loops for a node that starts with v.
func loopCount(v *config.Values) int {
	if n := exactLoops(v); n > 0 {
		return n
	}
	return min(mostLoops(v), loopsWithin(v.MaxMemory))
}

// loopsWithin returns the number of loops that maxmemory allows by default.
func loopsWithin(maxMemory int64) int {
	if maxMemory == 0 {
		return maxLoops
	}
	return int(min(max(maxMemory/loopShare/loopBytes, minLimitedLoops), maxLoops))
}

// warnOfLoopMemory logs if the running loops take more of maxmemory than the default would.
func warnOfLoopMemory(log *logging.Log, loops int, maxMemory int64) {
	if fit := loopsWithin(maxMemory); loops > fit {
		log.Warn("WARNING: The {loops} event loops take about {loops_mb} MB, which counts towards maxmemory ({maxmemory_mb} MB). "+
			"To leave more for data, restart with 'event-loops {advised_loops}'.", zap.Int("loops", loops),
			zap.Int("loops_mb", loops*loopBytes>>20), zap.Int64("maxmemory_mb", maxMemory>>20), zap.Int("advised_loops", fit))
	}
}

// mostLoops is loopCount for any maxmemory. The default leaves a quarter of the processors to the kernel's network work, the
// collector and snapshots. It leaves half where connections cannot move, because every loop then has clients even at light load.
func mostLoops(v *config.Values) int {
	if n := exactLoops(v); n > 0 {
		return n
	}
	if processors < 4 || runtime.GOOS != "linux" || v.ClusterEndpointPort != 0 || v.ClusterEndpointTLSPort != 0 {
		return min(max(processors/2, 1), maxDefaultLoops)
	}
	return min(processors*3/4, maxDefaultLoops)
}

// exactLoops returns event-loops, else io-threads above 1, else SEXTANT_EVENT_LOOPS. It returns 0 if the number of active loops
// follows the load.
func exactLoops(v *config.Values) int {
	if v.EventLoops > 0 {
		return int(v.EventLoops)
	}
	if v.IOThreads > 1 {
		return int(v.IOThreads)
	}
	if n, err := strconv.Atoi(os.Getenv("SEXTANT_EVENT_LOOPS")); err == nil && n > 0 {
		return min(n, maxLoops)
	}
	return 0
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
