package store

import (
	"math"

	"github.com/sextantdb/sextant/store/internal/pool"
	"github.com/sextantdb/sextant/store/slot"
)

// A snapshot keeps bytes that do not change where they are:
//
//   - An expiry update notes the old time beside the entry (noteCutExpiry).
//   - A deleted, expired, evicted or flushed entry leaves its table and is retired until the walk emits it (retired.go).
//   - A large payload that is renamed or overwritten is lent to the Sink (Image.Borrow).
//   - A collection is cloned, which shares its blocks.
//
// This memory does not count in UsedBytes, so it causes no eviction. Snapshot.Retained reports it.

const (
	cutExpiryBytes = 40 // an element of stripe.cutExpiry, with the map's slack
	// copyBytes is the size up to which an overwritten payload is not lent: copying it is cheaper, and its block is reused at once.
	copyBytes = 4 << 10
	// refillBytes is how much of the room that retained data has left may be used again without BurdensSnapshot noticing.
	refillBytes = 1 << 20
)

// unsavedEntry reports whether a running snapshot has not seen b yet.
func (s *Store) unsavedEntry(b block) bool { return s.snap != nil && entryFlags(b)&flagMark != s.mark }

// needs reports whether sn has yet to emit b, an entry of the given space.
func (sn *Snapshot) needs(b block, space int) bool {
	return sn != nil && entryFlags(b)&flagMark != sn.s.mark && sn.db[space] != unsaved && !sn.aborted.Load()
}

// BurdensSnapshot reports whether a write to a key of database db may add to the memory of the running snapshot.
func (t *Txn) BurdensSnapshot(db int, key []byte) bool {
	if !t.Holds(t.s.Slot(key)) {
		return true
	}
	sn := t.s.snap
	if sn == nil {
		return false
	}
	// Any write may refill the room of retained data. Eviction and expiry retire entries without shrinking a busy cache.
	if r := sn.Retained(); r.Entries > refillBytes || min(r.Shrunk, r.Entries+r.Blocks) > refillBytes {
		return true
	}
	var p place
	t.s.findKey(&p, int(t.s.spaces[db].Load()), key)
	if p.b == nil {
		return false
	}
	if sn.needs(p.b, p.space) {
		return true
	}
	off, _ := inlineAt(p.b)
	switch f := entryFlags(p.b); {
	case f&flagObject != 0:
		c := p.st.pooled(p.st.objects[get32(p.b, off)])
		return c != nil && !c.Owner().Movable() // a clone shares its blocks
	case f&flagOutline != 0:
		return t.s.pool.Lent(p.st.values.blocks[get64(p.b, off)])
	}
	return false
}

// drain emits and frees the retired entries of the walker's stripe, and reports whether none is left.
func (w *walker) drain() (done bool) {
	for r := &w.st.retired; r.n.Load() > 0; w.entries-- {
		if w.entries <= 0 || w.bytes <= 0 {
			return false
		}
		ref, space := r.at(0)
		b := w.st.entries.At(ref)
		w.visit(b, w.sn.s.Slot(entryKey(b)), space)
		if w.large {
			return false
		}
		w.st.freeRetired()
	}
	return true
}

// Backlog returns a slot whose stripe has retired entries. A Walk from DrainPos frees them.
func (sn *Snapshot) Backlog() (sl slot.Slot, ok bool) {
	var most int64
	for i := range sn.s.stripes {
		if n := sn.s.stripes[i].retired.n.Load(); n > most {
			sl, most = slot.Slot(i), n
		}
	}
	return sl, most > 0
}

// DrainPos is the position for a Walk that emits only the deleted entries of the slot's stripe, and is done when none is left.
func DrainPos() WalkPos { return WalkPos{drainOnly: true} }

// noteCutExpiry lets the expiry time of the entry at p change without a pre-image. It reports false if the entry needs one.
func (t *Txn) noteCutExpiry(p *place) bool {
	sn := t.s.snap
	if !sn.needs(p.b, p.space) {
		return false
	}
	if at := entryExpire(p.b); at != NoExpire && entryFlags(p.b)&flagCutExpiry == 0 {
		if sn.noteBytes.Load() >= sn.maxNoteBytes {
			return false
		}
		sn.noteBytes.Add(cutExpiryBytes)
		if p.st.cutExpiry == nil {
			p.st.cutExpiry = map[uintptr]int64{}
		}
		p.st.cutExpiry[uintptr(p.b)] = at
	}
	*at8(p.b, 1) |= flagCutExpiry
	return true
}

// expiryAtCut is the expiry time that an unsaved entry had at the cut.
func (st *stripe) expiryAtCut(b block) int64 {
	if entryFlags(b)&flagCutExpiry == 0 {
		return entryExpire(b)
	}
	if at, ok := st.cutExpiry[uintptr(b)]; ok {
		return at
	}
	return NoExpire
}

// moveCutExpiry follows an entry to another block.
func (st *stripe) moveCutExpiry(from, to block) {
	if at, ok := st.cutExpiry[uintptr(from)]; ok {
		delete(st.cutExpiry, uintptr(from))
		st.cutExpiry[uintptr(to)] = at
	}
}

// Loan keeps the payload of an Image or an Entry valid. Return must be called exactly once.
type Loan struct {
	pool  *pool.Pool
	block *pool.Block
}

// Borrow keeps img.Payload valid and unchanged until the Loan is returned. It reports false for a small payload,
// which the caller must copy. REQUIRES: the call to which the store passed img has not returned.
func (img *Image) Borrow() (Loan, bool) {
	if img.outline.block == nil {
		return Loan{}, false
	}
	img.outline.pool.Lend(img.outline.block)
	return img.outline, true
}

// Borrow keeps e.Payload() valid and unchanged until the Loan is returned, even if the key is changed or deleted. It reports
// false for a small or compressed payload, which the caller must copy.
func (e Entry) Borrow() (Loan, bool) {
	if entryFlags(e.b)&(flagOutline|flagCompressed) != flagOutline {
		return Loan{}, false
	}
	off, _ := inlineAt(e.b)
	loan := Loan{e.t.s.pool, e.st.values.blocks[get64(e.b, off)]}
	loan.pool.Lend(loan.block)
	return loan, true
}

// Size is the memory that the loan keeps.
func (l Loan) Size() int64 { return l.block.Size() }

// Return ends the loan. Any goroutine may call it.
func (l Loan) Return() { l.pool.Return(l.block) }

// Meter is a Sink that bounds the memory of its snapshot.
type Meter interface {
	Sink
	// MaxNoteBytes bounds Retained.Notes. Beyond it, an expiry update produces a pre-image.
	MaxNoteBytes() int64
	// MemoryChanged is called under a stripe's lock, at the end of a Txn that has called PreImage or may have changed Retained.
	// The rules of PreImage apply, except that it may call Retained.
	MemoryChanged()
}

func (sn *Snapshot) attachMeter() {
	sn.maxNoteBytes = math.MaxInt64
	if m, ok := sn.sink.(Meter); ok {
		sn.meter, sn.maxNoteBytes = m, m.MaxNoteBytes()
	}
}

// Retained is the memory, in bytes, that the store keeps for a snapshot and leaves out of UsedBytes.
type Retained struct {
	Entries int64 // deleted entries with their values
	Blocks  int64 // blocks that only loans and clones still use, including the clones of other users
	Notes   int64 // old expiry times
	Shrunk  int64 // how far UsedBytes is below its value at the cut
	Largest int64 // the largest value that was retired or emitted so far
}

// Retained needs no lock.
func (sn *Snapshot) Retained() Retained {
	return Retained{
		Entries: sn.s.totals.retired.Load(), Blocks: sn.s.pool.Retained(), Notes: sn.noteBytes.Load(),
		Shrunk: max(sn.usedAtCut-sn.s.UsedBytes(), 0), Largest: sn.largest.Load(),
	}
}
