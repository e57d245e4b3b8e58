package node

import (
	"cmp"
	"os"
	"runtime/debug"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/memlimit"
	"github.com/sextantdb/sextant/cluster/node/internal/process"
	"github.com/sextantdb/sextant/store"
)

// cgroupInterval is how often the cgroup's limit is read, because a container can be resized while it runs.
const cgroupInterval = 10 * time.Second

func systemLimits() memlimit.Limits { return memlimit.Read(os.DirFS("/")) }

func systemThrottle() int64 { return memlimit.Throttle(os.DirFS("/")) }

func systemHeadroom() (bytes int64, limit string) { return memlimit.Headroom(os.DirFS("/")) }

// roomFor reports whether the host and the cgroup have memory for bytes more and a quarter on top.
func roomFor(bytes int64) bool { return systemLimits().Available >= bytes+bytes/4 }

// guardLoad returns the memory check for one load.
func (p *pacing) guardLoad(s *store.Store) func(bytes int64) error {
	g := &memlimit.Guard{
		Headroom: systemHeadroom,
		Used:     s.UsedBytes,
		Reclaim:  func() { s.ReleaseFree(memlimit.Unlimited); debug.FreeOSMemory() },
	}
	return func(bytes int64) error {
		err := g.Reserve(bytes)
		if err != nil {
			p.refusedLoad.Store(true)
		}
		return err
	}
}

// paceCollector paces the garbage collector until the node stops. REQUIRES: the node owns the process.
func (n *node) paceCollector(step <-chan time.Time) {
	var (
		pacer   memlimit.Pacer
		checked [3]int64 // the last maxmemory, cgroup limit and memory.high that were compared
	)
	process.UnmapStartupPages()
	reread, wake := time.Tick(cgroupInterval), make(chan struct{}, 1)
	for limit, high := systemLimits().Cgroup, systemThrottle(); ; {
		maxMemory := n.cfg.Now().MaxMemory
		if now := [3]int64{maxMemory, limit, high}; now != checked {
			checked = now
			n.pacing.cgroup.Store(limit)
			n.checkCgroupLimit(maxMemory, limit)
			if warning := memlimit.ThrottleWarning(maxMemory, limit, high); warning != "" {
				n.log.Warning("%s", warning)
			}
		}
		pacer.Step(n.usage(min(cmp.Or(maxMemory, limit), limit)))
		if last := n.pacing.step.Swap(&pacerStep{pacer.Peaks(), wake, make(chan struct{})}); last != nil {
			close(last.next)
		}
		select {
		case <-n.quit:
			return
		case <-reread:
			limit, high = systemLimits().Cgroup, systemThrottle()
		case <-step:
		case <-wake:
		}
	}
}

func (n *node) usage(budget int64) memlimit.Usage {
	k := n.store.Stats()
	return memlimit.Usage{
		Budget: budget, Dataset: k.UsedBytes, Overhead: n.besides.Load() + n.liveHeapBytes(),
		Headers: k.HeapBytes, Arena: k.MappedBytes - k.FreeBytes, Dirty: k.DirtyBytes,
	}
}

// pacing is what the pacer's goroutine shares with the event loops.
type pacing struct {
	step   atomic.Pointer[pacerStep] // nil if the node does not own the process
	arena  atomic.Int64              // the arena's size when a loop last checked
	cgroup atomic.Int64              // the cgroup's limit when it was last read
	// refusedLoad is set from a load that ran out of memory until the next sync succeeds. See memlimit.Sync.
	refusedLoad atomic.Bool
}

// pacerStep is the result of one step of the pacer. Immutable.
type pacerStep struct {
	peaks memlimit.Peaks
	wake  chan<- struct{} // starts the next step early
	next  chan struct{}   // closed when the next step has ended
}

// For every paceBytes that the arena grows, an event loop waits at most paceWait for the collector.
const (
	paceBytes = 1 << 20
	paceWait  = 50 * time.Millisecond
)

// awaitCollector applies backpressure when new data fills memory that the Go heap has yet to return, as after many clients
// have disconnected or many collections were evicted. Event loops call it between rounds.
func (n *node) awaitCollector() {
	maxMemory, step := n.cfg.Now().MaxMemory, n.pacing.step.Load()
	if maxMemory == 0 || step == nil {
		return
	}
	arena := n.store.ArenaBytes()
	grown := arena - n.pacing.arena.Load()
	if -paceBytes < grown && grown < paceBytes {
		return
	}
	if grown > 0 && step.peaks.Overrun(n.usage(maxMemory)) {
		select {
		case step.wake <- struct{}{}:
		default:
		}
		select {
		case <-step.next:
		case <-time.After(paceWait):
		}
	}
	n.pacing.arena.Store(arena)
}

func (n *node) checkCgroupLimit(maxMemory, limit int64) {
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
var _ = [1]struct{}{}[host.PulseEvery-memlimit.Interval]
