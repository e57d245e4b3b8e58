package store

import (
	"sync/atomic"

	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
	"github.com/sextantdb/sextant/store/value"
)

// How an entry of the cut comes out exactly once: every entry has a mark bit (flagMark).
// Between snapshots all entries carry Store.mark's value. Cut flips Store.mark, so all
// entries of the cut differ from it; an entry is given the new value when it is emitted,
// by the walk or as a pre-image, and when it is created. So "must it still be saved" is one
// comparison, wherever the walk is and however tables grow. End visits what was not walked,
// so that all marks agree again.
//
// An entry that is deleted or flushed before it was emitted stays until the walk comes to its
// stripe (retain.go). A space keeps the database number it had at the cut.

// Image is an entry as it was at a snapshot's cut.
type Image struct {
	DB       int // the number of its database at the cut
	Slot     slot.Slot
	Key      []byte
	Type     value.Type
	Encoding value.Encoding
	ExpireAt int64 // or NoExpire
	// IdleSeconds or Freq is the access clock, whichever the policy in force keeps.
	IdleSeconds int64
	Freq        uint8
	Blessed     bool
	// Payload as Entry.Payload, nil when Object is set. Int encoding: 8 bytes little endian.
	Payload []byte
	Object  value.Object
	// Shared tells a Sink that Object is a clone: its memory is the live value's, but for what that changes from now on.
	Shared bool

	outline Loan // the block of a payload that Borrow can lend
}

// Value returns the value, for reading only.
func (img *Image) Value() value.Value {
	return value.Value{Type: img.Type, Encoding: img.Encoding, Payload: img.Payload, Object: img.Object}
}

// Sink receives pre-images while a snapshot runs.
type Sink interface {
	// PreImage is called under a stripe's lock, before a change of an entry the walk has not
	// reached, unless the store retains the old state for the walk; at most once per entry. Key and
	// Payload are valid only during the call: the sink copies them, or see Image.Borrow. Object belongs to the sink (which should
	// pass it to value.Release). It must not block on
	// anything but a short mutex and must not call the store. Calls of different stripes
	// run at the same time.
	PreImage(*Image)
}

// Snapshot is a point-in-time view of the whole keyspace that is being walked. While it
// exists every entry of the cut comes out exactly once: either by Walk or through the
// Sink. One at a time.
type Snapshot struct {
	// Immutable after Cut.
	s             *Store
	sink          Sink
	db            []int // by space: its database number at the cut, or unsaved
	keys, expires []int64
	spaces        []int // those that had keys at the cut
	now           int64
	content       Content

	usedAtCut    int64
	meter        Meter // sink, if it is one
	maxNoteBytes int64

	aborted   atomic.Bool
	noteBytes atomic.Int64 // of the stripes' cutExpiry
	largest   stat.Level   // see Retained

	// Owned by the walker's goroutine.
	txn  Txn
	done slot.Set // slots that were walked, or had no key at the cut
}

// unsaved is the database number, at the cut, of a space of the shadow. Its entries are marked
// like all others, so that all marks agree in the end, but come out by neither way.
const unsaved = -1

// Cut begins a snapshot at this instant. The caller takes its replication offset in the
// same Txn. REQUIRES: BeginAll; no snapshot exists.
func (t *Txn) Cut(sink Sink) *Snapshot {
	t.requireAll()
	s := t.s
	if s.snap != nil {
		panic("store: Cut while a snapshot exists")
	}
	sn := &Snapshot{s: s, sink: sink, now: t.now, content: Content(s.content.Load()), db: make([]int, len(s.spaces)),
		keys: make([]int64, s.databases), expires: make([]int64, s.databases)}
	if s.HasBlessedKeys() {
		sn.content |= BlessedKeys
	}
	for i := range sn.db {
		sn.db[i] = unsaved
	}
	for db := range s.databases {
		sn.db[s.spaces[db].Load()] = db
		sn.keys[db], sn.expires[db] = s.DBSize(db), s.Expires(db)
	}
	var occupied slot.Set
	for db := range s.spaces {
		if space := int(s.spaces[db].Load()); s.DBSize(db) > 0 {
			sn.spaces = append(sn.spaces, space)
			s.occupancyOf(space).addTo(&occupied)
		}
	}
	for i, word := range occupied {
		sn.done[i] = ^word
	}
	sn.usedAtCut = s.UsedBytes()
	t.eachStripe(func(st *stripe) { st.retired.holesAtCut = st.holes() })
	sn.attachMeter()
	s.mark ^= flagMark
	s.snap = sn
	return sn
}

// Snapshotting reports whether a snapshot exists. REQUIRES: t is begun.
func (t *Txn) Snapshotting() bool { return t.s.snap != nil }

// Keys is how many keys database db had at the cut (RDB's RESIZEDB).
func (sn *Snapshot) Keys(db int) int64 { return sn.keys[db] }

// Expires is how many of them had an expiry.
func (sn *Snapshot) Expires(db int) int64 { return sn.expires[db] }

// Content is what the store may have held at the cut.
func (sn *Snapshot) Content() Content { return sn.content }

// image describes the entry b.
func (sn *Snapshot) image(t *Txn, img *Image, st *stripe, b block, sl slot.Slot, space int) {
	*img = Image{
		DB: sn.db[space], Slot: sl, Key: entryKey(b), Type: entryType(b), Encoding: entryEnc(b),
		ExpireAt: st.expiryAtCut(b), Payload: st.payload(b), Blessed: blessed(b),
	}
	if entryFlags(b)&flagCompressed != 0 {
		img.Payload = t.decompressOnce(st, b)
	} else if entryFlags(b)&flagOutline != 0 {
		off, _ := inlineAt(b)
		img.outline = Loan{sn.s.pool, st.values.blocks[get64(b, off)]}
	}
	if entryFlags(b)&(flagOutline|flagObject) != 0 {
		sn.largest.Max(Entry{b: b, st: st}.MemoryUsage())
	}
	if ev := sn.s.evictionNow(); ev.policy.LFU() {
		img.Freq = lfuDecayed(entryClock(b), sn.now, ev)
	} else if ev.policy == AllKeysAdaptive {
		img.IdleSeconds = sn.s.density.IdleSeconds(entryClock(b), sn.now)
	} else {
		img.IdleSeconds = lruIdle(entryClock(b), sn.now)
	}
}

// preImage hands the image of the entry at p to the sink and marks it. gone: the entry is
// about to be removed or overwritten, so the sink becomes the only user of its object.
func (t *Txn) preImage(p *place, gone bool) {
	sn := t.s.snap
	if !sn.aborted.Load() && sn.db[p.space] != unsaved {
		img := &t.img
		sn.image(t, img, p.st, p.b, p.slot, p.space)
		if gone && len(img.Payload) <= copyBytes {
			img.outline = Loan{}
		}
		if o := (Entry{p.b, t, p.st}).Object(); o != nil {
			img.Object, img.Shared = o, !gone
			if !gone || p.st.pooled(o) != nil { // the store is about to free it
				img.Object = o.Clone()
			}
			img.Encoding = o.Encoding()
		}
		sn.sink.PreImage(img)
		img.Object, p.st.imaged = nil, true
	}
	sn.setMark(p.st, p.b)
}

// setMark notes that the snapshot has seen b.
func (sn *Snapshot) setMark(st *stripe, b block) {
	if entryFlags(b)&flagCutExpiry != 0 {
		delete(st.cutExpiry, uintptr(b))
	}
	*at8(b, 1) = entryFlags(b)&^(flagMark|flagCutExpiry) | sn.s.mark
}

// WalkPos is where a walk stands within one slot. The zero value is its beginning.
type WalkPos struct {
	space    int       // index in Snapshot.spaces of the live table being walked; past the last: the detached ones
	pos      uint64    // in its order of hashes
	detached *detached // the detached table being walked

	drainOnly bool // see DrainPos
}

// Walk locks the stripe of sl and emits the entries of sl as at the cut, of all databases,
// from pos on, until about maxEntries are looked at or maxBytes emitted, and unlocks; then
// pos is where to go on. Deleted entries of any slot of the stripe come first. It returns true when the slot is done. Images are valid only
// within emit, except Object, which is a clone that emit may keep; emit must not call the
// store. A value larger than maxBytes is emitted whole. The walker calls it for every slot
// in any order, each until done, from one goroutine.
func (sn *Snapshot) Walk(sl slot.Slot, pos *WalkPos, maxEntries, maxBytes int, emit func(*Image)) (done bool) {
	if sn.finished(sl, pos) {
		return true
	}
	sn.txn.Begin(sn.s, sn.now, sl)
	defer sn.txn.End()
	w := walker{sn: sn, slot: sl, entries: maxEntries, bytes: maxBytes, emit: emit}
	return w.walkSlot(pos)
}

// WalkBriefly is Walk that takes no longer than its bounds say: brief is false when somebody has the stripe, or a value larger than
// maxBytes is next. Then pos is unchanged or before that value, and Walk goes on from there.
func (sn *Snapshot) WalkBriefly(sl slot.Slot, pos *WalkPos, maxEntries, maxBytes int, emit func(*Image)) (done, brief bool) {
	if sn.finished(sl, pos) {
		return true, true
	}
	if !sn.txn.TryBeginStripe(sn.s, sn.now, int(sl&sn.s.stripeMask)) {
		return false, false
	}
	defer sn.txn.End()
	w := walker{sn: sn, slot: sl, entries: maxEntries, bytes: maxBytes, emit: emit, most: maxBytes}
	done = w.walkSlot(pos)
	return done, !w.large
}

// finished reports whether a walk from pos has nothing to do. Deleted entries can be left, because each is of a slot that is not done.
func (sn *Snapshot) finished(sl slot.Slot, pos *WalkPos) bool {
	return !pos.drainOnly && sn.done.Has(sl)
}

// walkSlot goes on from pos in the walker's slot, whose stripe is held.
func (w *walker) walkSlot(pos *WalkPos) (done bool) {
	sn, sl := w.sn, w.slot
	st := &sn.s.stripes[sl&sn.s.stripeMask]
	w.st = st
	if drained := w.drain(); !drained || pos.drainOnly {
		return drained
	}
	for ; pos.space < len(sn.spaces); pos.space++ {
		space := sn.spaces[pos.space]
		if tab := sn.s.table(st.parts[space].Load(), sl); tab == nil {
			pos.pos = 0
		} else if !w.walk(tab, space, &pos.pos) {
			return false
		}
	}
	for _, tab := range st.garbage {
		if tab.slot() != sl || tab.heldBy != sn || tab.walked {
			continue
		}
		if pos.detached != tab {
			pos.detached, pos.pos = tab, 0
		}
		pos.pos = max(pos.pos, uint64(tab.reaped)<<(64-st.bitsOf(&tab.table))) // Reclaim has retired the entries before that
		if !w.walk(&tab.table, tab.space, &pos.pos) {
			return false
		}
		tab.walked = true
	}
	sn.done.Add(sl)
	return true
}

// walker is one lock hold of a walk.
type walker struct {
	sn             *Snapshot
	st             *stripe
	slot           slot.Slot
	entries, bytes int  // left to look at and to emit
	most           int  // leave a larger value alone; 0: none is too large
	large          bool // one was met
	emit           func(*Image)
	img            Image
}

// walk goes through tab from pos until its end or the budget's.
func (w *walker) walk(tab *table, space int, pos *uint64) (done bool) {
	for {
		if w.entries <= 0 || w.bytes <= 0 {
			return false
		}
		// Near the budget of bytes go in small steps: each ends at a position.
		seen, next := w.st.scanStep(tab, *pos, min(w.entries, 16), func(b block) { w.visit(b, w.slot, space) })
		if w.large {
			return false
		}
		w.entries -= seen + 1
		if *pos = next; next == 0 {
			return true
		}
	}
}

func (w *walker) visit(b block, sl slot.Slot, space int) {
	sn := w.sn
	if entryFlags(b)&flagMark == sn.s.mark {
		return
	}
	emitted := w.emit != nil && sn.db[space] != unsaved
	if emitted && w.most > 0 && w.size(b) > w.most {
		w.large = true
		return
	}
	if !emitted {
		sn.setMark(w.st, b)
		return
	}
	sn.image(&sn.txn, &w.img, w.st, b, sl, space)
	sn.setMark(w.st, b)
	w.bytes -= len(w.img.Key) + len(w.img.Payload)
	if o := (Entry{b: b, st: w.st}).Object(); o != nil {
		w.img.Object, w.img.Encoding = o.Clone(), o.Encoding()
		w.bytes -= int(o.MemBytes())
	}
	w.emit(&w.img)
}

// size is how many bytes of a value are to be copied.
func (w *walker) size(b block) int {
	if o := (Entry{b: b, st: w.st}).Object(); o != nil {
		return int(o.MemBytes())
	}
	return w.st.originalLen(b)
}

// Abort stops the pre-images at the next change; the snapshot is worthless from then on.
// Any goroutine may call it, also a Sink from PreImage. End must still be called.
func (sn *Snapshot) Abort() { sn.aborted.Store(true) }

// Aborted reports whether Abort was called.
func (sn *Snapshot) Aborted() bool { return sn.aborted.Load() }

// endStep is how many entries End visits in one lock hold.
const endStep = 1000

// End finishes the snapshot: what was not walked is visited without being emitted, in
// bounded lock holds, so that the next snapshot can tell old entries from new. Call it
// from the walker's goroutine with no Txn open. After it, no PreImage is called.
func (sn *Snapshot) End() {
	for sl := range slot.Slot(slot.Count) {
		if sn.done.Has(sl) {
			continue
		}
		sn.Abort() // the rest is not emitted, so neither need pre-images be
		for pos := (WalkPos{}); !sn.Walk(sl, &pos, endStep, endStep<<20, nil); {
		}
	}
	sn.txn.BeginAll(sn.s, sn.now)
	sn.s.snap = nil
	sn.txn.eachStripe(func(st *stripe) { st.cutExpiry = nil })
	sn.txn.End()
	for i := range sn.s.stripes {
		sn.s.stripes[i].heldBytes.Store(0)
	}
}

// HeldBytes estimates the memory kept only for the snapshot by the store itself: deleted
// entries and detached tables not yet walked. The sink counts its own.
func (sn *Snapshot) HeldBytes() int64 {
	n := sn.s.totals.retired.Load()
	for i := range sn.s.stripes {
		n += sn.s.stripes[i].heldBytes.Load()
	}
	return n
}
