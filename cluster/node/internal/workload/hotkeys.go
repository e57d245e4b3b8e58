package workload

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// hotKeys holds the node's one tracking session.
type hotKeys struct {
	running atomic.Pointer[tracking] // last while it runs, else nil; written under mu

	mu    sync.Mutex
	last  *tracking   // guarded by mu
	timer *time.Timer // guarded by mu; ends a session that has a DURATION
}

type trackingOptions struct {
	cpu, net bool
	count    int
	seconds  int       // 0: until stopped
	sample   int       // one call in this many is ranked
	slots    *slot.Set // nil: all
}

// tracking is one session, from HOTKEYS START to STOP.
type tracking struct {
	trackingOptions         // immutable
	began           reading // immutable

	all, selected, sampled totals

	mu           sync.Mutex
	byCPU, byNet *ranking // guarded by mu
	ended        *reading // guarded by mu; nil while running
}

type totals struct{ nanos, bytes atomic.Int64 }

func (t *totals) add(c cost) {
	t.nanos.Add(c.nanos)
	t.bytes.Add(c.bytesIn + c.bytesOut)
}

// reading is the process's CPU time at one moment.
type reading struct {
	at           time.Time
	user, system time.Duration
}

func readClocks() reading {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // fails only on invalid arguments
	return reading{time.Now(), time.Duration(u.Utime.Nano()), time.Duration(u.Stime.Nano())}
}

// record divides the cost of a call evenly among its keys.
func (s *tracking) record(sl slot.Slot, argv [][]byte, keys []command.KeyRef, c cost) {
	s.all.add(c)
	if s.slots != nil && !s.slots.Has(sl) {
		return
	}
	s.selected.add(c)
	if s.sample > 1 && rand.IntN(s.sample) != 0 {
		return
	}
	s.sampled.add(c)
	n := int64(len(keys))
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range keys {
		if s.cpu {
			s.byCPU.add(argv[k.Index], c.nanos/n)
		}
		if s.net {
			s.byNet.add(argv[k.Index], (c.bytesIn+c.bytesOut)/n)
		}
	}
}

// start reports false if a session is running.
func (h *hotKeys) start(o trackingOptions) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.running.Load() != nil {
		return false
	}
	s := &tracking{trackingOptions: o, began: readClocks(), byCPU: newRanking(), byNet: newRanking()}
	if o.seconds > 0 {
		h.timer = time.AfterFunc(time.Duration(o.seconds)*time.Second, func() { h.stop(s) })
	}
	h.last = s
	h.running.Store(s)
	return true
}

// stop reports false if s is not the running session.
func (h *hotKeys) stop(s *tracking) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s == nil || !h.running.CompareAndSwap(s, nil) {
		return false
	}
	if h.timer != nil {
		h.timer.Stop()
		h.timer = nil
	}
	now := readClocks()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = &now
	return true
}

// reset reports false if a session is running.
func (h *hotKeys) reset() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.running.Load() != nil {
		return false
	}
	h.last = nil
	return true
}

func (h *hotKeys) latest() *tracking {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last
}
