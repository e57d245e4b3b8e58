package store

import (
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
)

// Under AllKeysAdaptive, access clocks are the stamps of package density. All stripes share one model, and each has its own ghosts.

// adaptiveBatch is the number of evictions whose samples are drawn together. Neighbours are cheap to draw, which pays for the ghosts.
const adaptiveBatch = 3

// EvictionHistoryBytes is the part of UsedBytes in which AllKeysAdaptive remembers evicted keys.
func (s *Store) EvictionHistoryBytes() int64 { return s.density.GhostBytes() }

// idleSeconds is the time since the last touch of b. REQUIRES: the policy is not LFU.
func (s *Store) idleSeconds(b block, nowMs int64) int64 {
	if s.evictionNow().policy == AllKeysAdaptive {
		return s.density.IdleSeconds(entryClock(b), nowMs)
	}
	return lruIdle(entryClock(b), nowMs)
}

// offerByDensity offers the entries that were drawn.
func (e *Evictor) offerByDensity(t *Txn, st *stripe, db int) {
	const tableShare = 12
	now := t.s.density.Now(t.now)
	for _, b := range e.drawn {
		off, n := inlineAt(b)
		bytes := int64(off + n + tableShare)
		switch f := entryFlags(b); {
		case f&flagObject != 0:
			bytes += st.objectSizes[get32(b, off)].used()
		case f&flagOutline != 0:
			bytes += int64(get64(b, off+8))
		}
		e.offer(db, b, t.s.density.Rank(&t.accesses, entryClock(b), bytes, now))
	}
}

// evictToGhost removes the entry at p and remembers its access clock.
func (t *Txn) evictToGhost(p *place) {
	clock, hash := entryClock(p.b), p.ghostHash()
	arena.Prefetch(uintptr(unsafe.Pointer(p.st.ghosts.Slot(hash))))
	t.discardUnseen(p)
	if t.s.density.Evicted(&t.accesses, &p.st.ghosts, hash, clock, t.now) {
		t.s.resizeGhosts(p.st, true)
	}
}

// ghostHash distinguishes equal keys of different databases.
func (p *place) ghostHash() uint64 { return p.hash + uint64(p.space)*0x9e3779b97f4a7c15 }

// resizeGhosts fits the ghosts to the stripe's unprotected keys, or frees them under another policy. REQUIRES: the stripe's lock.
func (s *Store) resizeGhosts(st *stripe, grow bool) {
	var keys int64
	if s.evictionNow().policy == AllKeysAdaptive {
		keys = st.entries.Stats().Blocks
	}
	bytes := st.usedNow()
	if keys > 0 && !s.EvictionScope().Caches.Empty() {
		cached := min(s.evictableIn(st, AllKeysAdaptive), keys)
		keys, bytes = cached, bytes/keys*cached
	}
	st.goBytes -= st.ghosts.Bytes()
	s.density.Resize(&st.ghosts, keys, bytes, grow)
	st.goBytes += st.ghosts.Bytes()
}
