package node

import (
	"cmp"
	"os"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/memlimit"
)

// cgroupInterval is how often the cgroup's limit is read, because a container can be resized while it runs.
const cgroupInterval = 10 * time.Second

func systemLimits() memlimit.Limits { return memlimit.Read(os.DirFS("/")) }

// roomFor reports whether the host and the cgroup have memory for bytes more and a quarter on top.
func roomFor(bytes int64) bool { return systemLimits().Available >= bytes+bytes/4 }

// paceCollector paces the garbage collector until the node stops. REQUIRES: the node owns the process.
func (n *Node) paceCollector(step <-chan time.Time) {
	var (
		pacer   memlimit.Pacer
		checked [2]int64 // the last maxmemory and cgroup limit that were compared
	)
	reread := time.Tick(cgroupInterval)
	for limit := systemLimits().Cgroup; ; {
		maxMemory, k := n.cfg.Now().MaxMemory, n.store.Stats()
		if now := [2]int64{maxMemory, limit}; now != checked {
			checked = now
			n.checkCgroupLimit(maxMemory, limit)
		}
		usage := memlimit.Usage{
			Budget:  min(cmp.Or(maxMemory, limit), limit),
			Dataset: k.UsedBytes, Overhead: n.besides.Load() + n.liveHeapBytes(), Headers: k.HeapBytes, Arena: k.MappedBytes - k.FreeBytes,
		}
		pacer.Step(usage)
		n.unreturned.Store(pacer.Unreturned(usage))
		select {
		case <-n.quit:
			return
		case <-reread:
			limit = systemLimits().Cgroup
		case <-step:
		}
	}
}

func (n *Node) checkCgroupLimit(maxMemory, limit int64) {
	switch need := memlimit.Footprint(maxMemory); {
	case limit == memlimit.Unlimited:
	case maxMemory == 0:
		n.log.Info("The cgroup limits memory to {limit_mb} MB and maxmemory is not set. The kernel may kill the process at that limit",
			zap.Int64("limit_mb", limit>>20))
	case need > limit:
		n.log.Warn("WARNING: with maxmemory {maxmemory_mb} MB the process can use {needed_mb} MB, but its cgroup allows {limit_mb} MB. Lower maxmemory or raise the limit",
			zap.Int64("maxmemory_mb", maxMemory>>20), zap.Int64("needed_mb", need>>20), zap.Int64("limit_mb", limit>>20))
	}
}

// The pacer steps with the pulse, so the two intervals must be equal.
var _ = [1]struct{}{}[pulseEvery-memlimit.Interval]
