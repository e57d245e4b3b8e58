package transfer

import (
	"errors"
	"fmt"
	"math"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/store/slot"
)

// sizeNoEvict is the payload of FrameSize if the target must not evict before the handoff. The source has to ask for this, because
// a client that does not split its jobs could otherwise not move slots into a full cache.
const sizeNoEvict = "noevict"

// sizeCaches, followed by the source's cache databases, is the payload of FrameSize for a job that may evict.
const sizeCaches = "caches "

// ackCompresses is the payload with which a target with value-compression acknowledges FrameBegin.
const ackCompresses = "compresses"

var errNoMemory = errors.New("OOM the slots do not fit under maxmemory")

var errWouldEvict = errors.New(capacity.WouldEvict)

const evictAdvice = "Move fewer slots in one job, raise maxmemory, or accept the eviction with --ignore-capacity, which omits NOEVICT"

// admit refuses an import of size bytes, before it has evicted anything, unless it fits together with the other running imports.
// payload is that of FrameSize.
func (m *importer) admit(size uint64, payload string) error {
	noEvict := payload == sizeNoEvict
	need := int64(min(size, math.MaxInt64/2))
	m.job.reserved.Store(need) // first, so that one of two concurrent imports sees the other
	for _, j := range m.running() {
		if j != m.job {
			need += max(j.reserved.Load(), 0)
		}
	}
	memory := m.Memory()
	room := memory.MigrationRoom()
	caches := m.Store.EvictionScope().Caches
	mayDisplaceCaches := !caches.Empty() && (noEvict || payload == sizeCaches+caches.String())
	if need > room && mayDisplaceCaches {
		m.cacheRoom = m.measuredMemory().AdmissionRoom()
		room = max(room, m.cacheRoom)
	}
	if need > room {
		return fmt.Errorf("%w: %d more bytes are needed and %d are available", errNoMemory, need, room)
	}
	received, before := m.receivedBytes(), memory
	before.Used -= received
	if room := before.JobRoom() - received; need > room && noEvict {
		return fmt.Errorf("%w: the job needs %d bytes and %d fit without eviction. %s", errWouldEvict, need, max(room, 0), evictAdvice)
	}
	m.overdraw(memory.Allowance())
	m.noEvict = noEvict
	m.reserve = memory.Evictable / 4 // half of what admission leaves; the rest allows for writes to the slots during the copy
	return nil
}

// measuredMemory is Memory with the true size of the cache databases. It walks the keys.
func (m *importer) measuredMemory() capacity.Node {
	protected := m.receivedBytes()
	m.measureKeys(m.job.ctx, &allSlots, false, m.isPinned, func(_ slot.Slot, size slotSize) { protected += size.bytes })
	return m.Memory().WithProtected(m.Store.UsedBytes(), protected)
}

// receivedBytes returns the memory that the running imports hold.
func (e *Engine) receivedBytes() (n int64) {
	for _, j := range e.running() {
		n += max(j.received.Load(), 0)
	}
	return n
}

// overdraw lets the node exceed maxmemory by bytes until the incoming keys are owned or deleted, which refresh notices.
func (e *Engine) overdraw(bytes int64) {
	if bytes == 0 {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.overdrawn = true
	e.disp.SetAllowance(bytes)
}

// checkRoom stops an import whose slots have outgrown its admission, before the node evicts for it. Without noEvict, it stops before
// the node evicts the rest of its keys.
func (m *importer) checkRoom(size int64) error {
	memory := m.Memory()
	if memory.Max == 0 {
		return nil
	}
	received := m.receivedBytes()
	if m.noEvict && memory.Outgrown(received, size) {
		return fmt.Errorf("%w: its memory is full after %d bytes of the copy. %s", errWouldEvict, received, evictAdvice)
	}
	if room := max(memory.CopyRoom(m.reserve), m.cacheRoom-m.job.received.Load()); size > room {
		return fmt.Errorf("%w: %d more bytes are needed and %d are available", errNoMemory, size, room)
	}
	if m.noEvict {
		m.overdraw(memory.Overdraft(received, size))
	} else {
		m.overdraw(memory.Allowance())
	}
	return nil
}
