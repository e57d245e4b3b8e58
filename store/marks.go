package store

import "github.com/sextantdb/sextant/store/slot"

// A mark is the position in the journal just after a change. A reply may be sent once the marks of the data that it reveals are
// committed. The store keeps the marks by key, including those of deleted keys, so that a read does not wait for writes to other keys.

// maxTrackedKeys bounds the keys that a transaction tracks as read, and as changed. Beyond it, whole stripes count instead.
const maxTrackedKeys = 4096

// stripeMarks holds the marks of a stripe. Guarded by the stripe's lock.
type stripeMarks struct {
	latest int64 // the highest mark in the stripe
	floor  int64 // applies to every key. Invariant: floor <= latest.
	byID   markTable
	burst  int // marks set since all were last committed
}

// markTarget identifies a key of one database, or all keys of a slot. Two targets with the same id share a mark.
type markTarget struct {
	id   uint64
	slot slot.Slot
}

func slotTarget(sl slot.Slot) markTarget { return markTarget{uint64(sl), sl} }

func (p *place) markTarget() markTarget { return markTarget{p.hash + uint64(p.space), p.slot} }

// set applies mark to the whole stripe if too many are uncommitted.
func (m *stripeMarks) set(id uint64, mark, committed int64) {
	if m.latest <= committed {
		if oversized := len(m.byID.buckets) > 16*max(m.burst, minMarkBuckets); oversized {
			m.byID = markTable{}
		}
		m.burst = 0
	}
	m.burst++
	m.latest = mark
	if !m.byID.set(id, mark, committed) {
		m.setAll(mark)
	}
}

func (m *stripeMarks) setAll(mark int64) {
	*m = stripeMarks{latest: mark, floor: mark}
}

// targetList is a set of keys and slots, with repetitions.
type targetList struct {
	targets []markTarget
	all     bool // it includes everything in the stripes held
}

func (l *targetList) add(x markTarget) {
	switch n := len(l.targets); {
	case n > 0 && l.targets[n-1] == x:
	case n == maxTrackedKeys:
		l.all = true
	default:
		l.targets = append(l.targets, x)
	}
}

func (l *targetList) clear() { l.targets, l.all = l.targets[:0], false }

// keyTracker records which keys a transaction uses.
type keyTracker struct {
	enabled bool       // Store.TrackKeys was on at Begin; otherwise marks apply to whole stripes
	read    targetList // since Begin
	changed targetList // since Begin or SetMark
	mark    int64      // the last one that this transaction has set, or 0
}

func (k *keyTracker) reset(enabled bool) {
	k.enabled, k.mark = enabled, 0
	k.read.clear()
	k.changed.clear()
}

// TrackKeys sets whether transactions that begin from now on keep marks by key. Without it, a mark applies to a whole stripe.
func (s *Store) TrackKeys(on bool) { s.tracksKeys.Store(on) }

func (t *Txn) trackRead(p *place) {
	if t.tracker.enabled {
		t.tracker.read.add(p.markTarget())
	}
}

func (t *Txn) trackChange(p *place) {
	if t.tracker.enabled {
		t.tracker.changed.add(p.markTarget())
	}
}

// TrackKeyspace records that the transaction reads or changes more than the keys that it looks up. Mark and the next SetMark then
// cover all stripes held.
func (t *Txn) TrackKeyspace() { t.tracker.read.all, t.tracker.changed.all = true, true }

// TrackSlots makes the next SetMark cover all keys of the slots. REQUIRES: their stripes are held.
func (t *Txn) TrackSlots(slots []slot.Slot) {
	if t.tracker.enabled {
		for _, sl := range slots {
			t.tracker.changed.add(slotTarget(sl))
		}
	}
}

// SetMark gives a mark to the keys that have changed since Begin or the last SetMark. If none has, the journaled change concerns
// other state, and the mark applies to all stripes held. Marks up to committed may be forgotten.
// REQUIRES: mark is not above committed, or not below any earlier mark.
func (t *Txn) SetMark(mark, committed int64) {
	k := &t.tracker
	defer k.changed.clear()
	if mark <= committed {
		return
	}
	k.mark = mark
	if !k.enabled || k.changed.all || len(k.changed.targets) == 0 {
		t.eachStripe(func(st *stripe) { st.marks.setAll(mark) })
		return
	}
	for _, x := range k.changed.targets {
		t.marksOf(x.slot).set(x.id, mark, committed)
	}
}

// Mark returns the highest mark of the data that the transaction has used. Marks up to committed may be left out. held is false if the
// transaction holds no stripe.
func (t *Txn) Mark(committed int64) (mark int64, held bool) {
	k := &t.tracker
	if !k.enabled || k.read.all {
		t.eachStripe(func(st *stripe) { mark = max(mark, st.marks.latest) })
		return mark, t.holdsAny()
	}
	if k.mark != 0 { // no mark in the stripes held is higher
		return k.mark, t.holdsAny()
	}
	t.eachStripe(func(st *stripe) { mark = max(mark, st.marks.floor) })
	for _, x := range k.read.targets {
		if m := t.marksOf(x.slot); m.latest > committed {
			mark = max(mark, m.byID.get(x.id), m.byID.get(slotTarget(x.slot).id))
		}
	}
	return mark, t.holdsAny()
}

func (t *Txn) marksOf(sl slot.Slot) *stripeMarks { return &t.s.stripes[sl&t.s.stripeMask].marks }

// spreadMarks applies the highest mark to all keys, because keys have moved to other stripes. REQUIRES: BeginAll.
func (t *Txn) spreadMarks() {
	var latest int64
	t.eachStripe(func(st *stripe) { latest = max(latest, st.marks.latest) })
	t.eachStripe(func(st *stripe) { st.marks.setAll(latest) })
}

// lockSkipped locks the stripes of the slots from first up to end, which a scan skips as empty. An uncommitted deletion may have
// emptied them, so Mark must cover them. If a stripe is busy, lockSkipped returns its slot and false. only is as in Scan.
func (t *Txn) lockSkipped(first, end int, only *slot.Set) (busy int, ok bool) {
	end = min(end, int(t.s.slotMask)+1)
	for sl := first; sl < end; sl++ {
		if only != nil {
			next, found := only.Next(sl)
			sl = int(next)
			if !found || sl >= end {
				break
			}
		}
		if t.HoldsStripe(sl & int(t.s.stripeMask)) {
			if t.HoldsAll() {
				break
			}
		} else if !t.tryExtend(slot.Slot(sl)) {
			return sl, false
		}
	}
	return 0, true
}
