package housekeeping

import (
	"sync"
	"time"
)

// defragIdle is the pause between block moves that ends a run of defragmentation.
const defragIdle = time.Second

// defragTimer measures runs of background defragmentation on Inputs.Clock.
type defragTimer struct {
	mu             sync.Mutex
	lastNs         int64 // the latest move; 0 before the first
	current, total time.Duration
}

func (t *defragTimer) note(nowNs int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.runningLocked(nowNs) {
		step := time.Duration(max(nowNs-t.lastNs, 0))
		t.current, t.total = t.current+step, t.total+step
	} else {
		t.current = 0
	}
	t.lastNs = max(t.lastNs, nowNs)
}

func (t *defragTimer) runningLocked(nowNs int64) bool {
	return t.lastNs != 0 && time.Duration(nowNs-t.lastNs) <= defragIdle
}

// DefragStatus describes background defragmentation.
type DefragStatus struct {
	Running        bool
	Current, Total time.Duration // elapsed time of the current run and of all runs
}

// Defrag returns the status of background defragmentation.
func (s *Shared) Defrag() DefragStatus {
	t := &s.defrag
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.runningLocked(s.in.Clock()) {
		return DefragStatus{Total: t.total}
	}
	return DefragStatus{Running: true, Current: t.current, Total: t.total}
}
