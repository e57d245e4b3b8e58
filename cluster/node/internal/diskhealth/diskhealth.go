// Package diskhealth notices a hung disk. It probes a disk that the node is not writing to, and reports the oldest unfinished call
// once that has lasted a node timeout. It only reports: it must not know the node's role, its lease or its clients.
package diskhealth

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/store/disk"
)

// The time between two probes is half of the node timeout, within these bounds.
const (
	minProbeEvery = time.Second
	maxProbeEvery = 5 * time.Second
)

// Settings may change while the node runs.
type Settings struct {
	NodeTimeout time.Duration
	// DataDir holds the data files, and StateDir the cluster state. Each is "" if it needs no probe.
	DataDir, StateDir string
}

// Options are fixed for the life of a Monitor.
type Options struct {
	Calls    *disk.Watch
	Settings func() Settings
	// Stalled and Recovered report the beginning and the end of a stall. They must not block.
	Stalled   func(dir string, age time.Duration)
	Recovered func()
}

// Monitor watches the disks of one node.
type Monitor struct {
	o Options // immutable
	// probe is prober.probe, unless a test replaces it before the first Tick.
	probe func(p *prober, dir string) error

	// busy is true while a goroutine owns data and state. After Close it stays true.
	busy        atomic.Bool
	data, state prober
	closed      atomic.Bool

	// Owned by the caller of Tick.
	probedAt time.Time
	stalled  bool
}

// New returns a Monitor that does nothing between the calls of Tick.
func New(o Options) *Monitor { return &Monitor{o: o, probe: (*prober).probe, probedAt: time.Now()} }

// Tick reports a change and starts a probe that is due. It does not block. One goroutine calls it several times a second.
func (m *Monitor) Tick() {
	s := m.o.Settings()
	dir, age := m.o.Calls.Oldest()
	was := m.stalled
	m.stalled = age > s.NodeTimeout
	if m.stalled && !was {
		m.o.Stalled(dir, age)
	} else if was && !m.stalled {
		m.o.Recovered()
	}
	every := min(max(s.NodeTimeout/2, minProbeEvery), maxProbeEvery)
	if time.Since(m.probedAt) < every {
		return
	}
	if s.StateDir == s.DataDir {
		s.StateDir = ""
	}
	// The node's own syncs test the disk of the data files.
	if synced := m.o.Calls.LastSync(); time.Since(synced) < every && s.DataDir != "" {
		s.DataDir = ""
		m.probedAt = synced
	}
	if s.DataDir+s.StateDir != "" && m.busy.CompareAndSwap(false, true) {
		m.probedAt = time.Now()
		go m.probeAll(s)
	}
}

// probeAll ignores errors, because the next real write reports a full or broken disk.
func (m *Monitor) probeAll(s Settings) {
	if s.StateDir != "" {
		_ = m.o.Calls.Do(s.StateDir, func() error { return m.probe(&m.state, s.StateDir) })
	}
	if s.DataDir != "" {
		_ = m.o.Calls.Do(s.DataDir, func() error { return m.probe(&m.data, s.DataDir) })
	}
	m.busy.Store(false)
	if m.closed.Load() {
		m.Close()
	}
}

// Close releases the probes' files. It does not wait for a running probe, which releases them when it ends.
func (m *Monitor) Close() {
	m.closed.Store(true)
	if m.busy.CompareAndSwap(false, true) {
		m.data.close()
		m.state.close()
	}
}

// Findings names a stalled disk. Any goroutine.
func (m *Monitor) Findings() []health.Finding {
	dir, age := m.o.Calls.Oldest()
	if age <= m.o.Settings().NodeTimeout {
		return nil
	}
	return []health.Finding{{
		Code: health.DiskStalled.Code, Severity: health.DiskStalled.Severity, Advice: health.DiskAdvice,
		Summary: fmt.Sprintf("its disk is stalled: a call in %s has not returned for %s", dir, age.Round(time.Second)),
	}}
}
