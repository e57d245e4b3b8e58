package transfer

import (
	"errors"
	"fmt"
	"math"
)

var errNoMemory = errors.New("OOM the slots do not fit under maxmemory")

// admit refuses an import of size bytes, before it has evicted anything, unless it fits together with the other running imports.
func (m *importer) admit(size uint64) error {
	need := int64(min(size, math.MaxInt64/2))
	m.job.reserved.Store(need) // first, so that one of two concurrent imports sees the other
	for _, j := range m.running() {
		if j != m.job {
			need += max(j.reserved.Load(), 0)
		}
	}
	memory := m.Memory()
	if room := memory.MigrationRoom(); need > room {
		return fmt.Errorf("%w: %d more bytes are needed and %d are available", errNoMemory, need, room)
	}
	if allowance := memory.Allowance(need); allowance > 0 {
		m.overdraw(allowance)
	}
	m.reserve = memory.Evictable / 4 // half of what admission leaves; the rest allows for writes to the slots during the copy
	return nil
}

// overdraw lets the node exceed maxmemory by bytes until the incoming keys are owned or deleted, which refresh notices.
func (e *Engine) overdraw(bytes int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.overdrawn = true
	e.disp.SetAllowance(bytes)
}

// checkRoom stops an import whose slots have outgrown its admission, before it evicts the rest of the node's keys.
func (m *importer) checkRoom(size int64) error {
	m.job.reserved.Add(-size)
	memory := m.Memory()
	if size <= memory.Free() {
		return nil
	}
	if room := max(memory.Free()+max(memory.Evictable-m.reserve, 0), 0); size > room {
		return fmt.Errorf("%w: %d more bytes are needed and %d are available", errNoMemory, size, room)
	}
	return nil
}
