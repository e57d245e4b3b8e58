package store

import (
	"math"
	"sync/atomic"

	"github.com/sextantdb/sextant/store/slot"
)

// While memory is short, every write encodes its whole value and every read decodes it. The hot set exempts the values that are used
// most. A key joins it after hotUses uses within hotWindowMs, and leaves it after a window with fewer. A member is not in the backlog
// between transactions, so eviction does not compress it. It is queued again when it leaves.
const (
	hotWindowMs, hotUses = 1000, 8
	// hotReadWeight is how many uses a sampled read counts. Decoding costs much less than encoding.
	hotReadWeight = hotUses / 2

	// All members take at most a hotShare of the limit, within minHotBytes and maxHotBytes. One takes at most maxHotValueBytes.
	hotShare, minHotBytes, maxHotBytes = 64, 256 << 10, 16 << 20
	maxHotValueBytes                   = 128 << 10
	// hotKeyBytes is the memory of a hotKey, with its map entry.
	hotKeyBytes = 64

	// A store has no hot set unless this many times its size is free or evictable, so that the set does not make writes fail.
	marginSets = 2

	hotCandidates = 128
)

// hotBudget is what the hot sets of all stripes share. It is safe for concurrent use. The zero value admits nothing.
type hotBudget struct {
	bytes    atomic.Int64 // of all members
	maxBytes atomic.Int64
	fullFrom atomic.Int64 // UsedBytes from which no value may stay plain
	round    atomic.Int64 // counts the calls of renew

	survey volatileSurvey
}

func hotSetBytes(limit int64) int64 { return min(max(limit/hotShare, minHotBytes), maxHotBytes) }

// renew applies the store's limit, and makes a review of each hot set due.
func (b *hotBudget) renew(limit int64, evicts bool) {
	b.maxBytes.Store(hotSetBytes(limit))
	if evicts {
		b.fullFrom.Store(math.MaxInt64)
	} else {
		b.fullFrom.Store(limit - marginSets*hotSetBytes(limit))
	}
	b.round.Add(1)
}

// reserve raises the memory of m to that of a value of n bytes, if that fits.
func (b *hotBudget) reserve(m *hotKey, n int) bool {
	more := int64(n+hotKeyBytes) - int64(m.bytes)
	if more <= 0 {
		return true
	}
	if n > maxHotValueBytes || b.bytes.Load()+more > b.maxBytes.Load() {
		return false
	}
	b.bytes.Add(more)
	m.bytes += int32(more)
	return true
}

// crowded reports whether a key that is used more than the members might find no room.
func (b *hotBudget) crowded() bool { return b.bytes.Load() > b.maxBytes.Load()-maxHotValueBytes/2 }

// hotKey is a member of a hot set.
type hotKey struct {
	hash   uint64
	bytes  int32 // its part of hotBudget.bytes, for the largest size that the value has had
	uses   int32 // in this window, up to hotUses
	space  uint16
	slot   slot.Slot
	expand bool // a read has found the value compressed
}

// hotSet is a stripe's part of the hot set. It is guarded by the stripe's lock; the atomics are read from anywhere.
type hotSet struct {
	members   map[uint64]*hotKey // by hotID
	windowAt  int64              // when the members' window began, in ms
	expanding bool               // a member may have expand set

	// candidates counts the uses of other keys. A collision replaces an entry with a chance that falls with its count.
	candidates   [hotCandidates]struct{ tag, uses uint16 }
	candidatesAt int64 // when they were last cleared, in ms

	size     atomic.Int64 // len(members)
	reviewed atomic.Int64 // hotBudget.round at the last complete review
}

func hotID(hash uint64, space int) uint64 { return hash + uint64(space) }

func (h *hotSet) member(hash uint64, space int) *hotKey { return h.members[hotID(hash, space)] }

// windowEnded also holds after the clock has been set back, but not for the small differences between the clocks of event loops.
func windowEnded(beganMs, nowMs int64) bool { return max(nowMs-beganMs, beganMs-nowMs) >= hotWindowMs }

// full reports whether the store is about to refuse writes. It never refuses those of a replication stream.
func (c compressor) full() bool {
	return c.t.view == ViewPrimary && c.t.s.UsedBytes() >= c.t.s.hot.fullFrom.Load()
}

// use counts uses of a value whose plain form has n bytes. It returns the member if the value may be plain, or else nil.
func (c compressor) use(spot Spot, space, n, uses int) *hotKey {
	h, budget := &c.st.hot, &c.t.s.hot
	if c.t.s.codec.Always || c.full() {
		return nil
	}
	if m := h.member(spot.Hash, space); m != nil {
		if !budget.reserve(m, n) {
			return nil
		}
		m.uses = min(m.uses+int32(uses), hotUses)
		return m
	}
	id := hotID(spot.Hash, space)
	if !c.countCandidate(id, uses) {
		return nil
	}
	m := hotKey{hash: spot.Hash, uses: hotUses, space: uint16(space), slot: spot.Slot}
	if !budget.reserve(&m, n) {
		return nil
	}
	if h.members == nil {
		h.members, h.windowAt = map[uint64]*hotKey{}, c.t.now
	}
	h.members[id], h.candidates[id%hotCandidates].uses = new(m), 0
	h.size.Add(1)
	return h.members[id]
}

// countCandidate reports whether a key that is not a member has had enough uses to become one.
func (c compressor) countCandidate(id uint64, uses int) bool {
	h := &c.st.hot
	if windowEnded(h.candidatesAt, c.t.now) {
		clear(h.candidates[:])
		h.candidatesAt = c.t.now
	}
	e, tag := &h.candidates[id%hotCandidates], uint16(id>>32)
	if e.tag != tag {
		if e.uses > 0 && c.st.random(2*int(e.uses)) != 0 {
			return false
		}
		e.tag, e.uses = tag, 0
	}
	e.uses = min(e.uses+uint16(uses), hotUses)
	return e.uses == hotUses
}

// keepsPlain counts a write of n bytes to key while memory is short, and reports whether the value is to stay plain.
func (c compressor) keepsPlain(key []byte, n int) bool {
	return c.st.codec.Accepts(n) && c.use(c.t.spotOf(key), c.t.space, n, 1) != nil
}

// keepsQueuedPlain is keepsPlain for the value at p, which a write has queued.
func (c compressor) keepsQueuedPlain(p *place) bool {
	n, ok := c.st.plainBytes(p.b)
	return ok && n > 0 && c.t.s.memoryShort(c.t) && c.use(Spot{p.slot, p.hash}, p.space, n, 1) != nil
}

// noteSampledRead counts a read while memory is short. It does not change the entry at p; the next review expands a member.
func (c compressor) noteSampledRead(p *place) {
	compressed := entryFlags(p.b)&flagCompressed != 0
	if !compressed && c.st.hot.member(p.hash, p.space) == nil || !c.t.s.memoryShort(c.t) {
		return
	}
	n, _ := c.st.plainBytes(p.b)
	if m := c.use(Spot{p.slot, p.hash}, p.space, n, hotReadWeight); m != nil && compressed {
		m.expand, c.st.hot.expanding = true, true
	}
}

func (s *Store) hotReviewDue(st *stripe) bool {
	return st.hot.size.Load() > 0 && (st.hot.reviewed.Load() != s.hot.round.Load() || s.UsedBytes() >= s.hot.fullFrom.Load())
}

// reviewHot removes the members that are no longer hot, and expands about budget bytes of those that are read. It returns the work done
// in bytes. A crowded set also loses some members at random. The keys that are used most are then the first to join again.
func (c compressor) reviewHot(budget int) (work int) {
	h, shared := &c.st.hot, &c.t.s.hot
	full, ended := c.full(), windowEnded(h.windowAt, c.t.now)
	if ended {
		h.windowAt = c.t.now
	}
	if full || ended || h.expanding {
		crowded := shared.crowded()
		h.expanding = false
		for id, m := range h.members {
			switch {
			case full || ended && (m.uses < hotUses || crowded && c.st.random(4) == 0):
				c.removeHot(id, m)
			case m.expand && work < budget:
				work += c.expandMember(m)
			case m.expand:
				h.expanding = true
			}
			if ended {
				m.uses = 0
			}
		}
	}
	if !h.expanding {
		h.reviewed.Store(shared.round.Load())
	}
	return work
}

func (m *hotKey) key() queuedKey { return queuedKey{hash: m.hash, space: m.space, slot: m.slot} }

// expandMember returns the work done in bytes.
func (c compressor) expandMember(m *hotKey) (work int) {
	var p place
	m.expand = false
	if !c.t.s.findQueued(&p, m.key()) || entryFlags(p.b)&flagCompressed == 0 || !c.t.s.hot.reserve(m, c.st.originalLen(p.b)) {
		return visitBytes
	}
	text := c.t.decompressOnce(c.st, p.b)
	p.recode(entryEnc(p.b), text, 0)
	return visitBytes + len(text)
}

// removeHot hands a member over to the backlog.
func (c compressor) removeHot(id uint64, m *hotKey) {
	h := &c.st.hot
	c.t.s.hot.bytes.Add(-int64(m.bytes))
	delete(h.members, id)
	if h.size.Add(-1) == 0 {
		h.members = nil
	}
	var p place
	if !c.t.s.findQueued(&p, m.key()) || entryFlags(p.b)&(flagRecent|flagCompressed) != 0 {
		return
	}
	if n, ok := c.st.plainBytes(p.b); ok {
		c.t.enqueue(c.st, p.b, p.space, n)
	}
}
