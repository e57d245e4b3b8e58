package store

import (
	"encoding/binary"
	"runtime"
	"slices"
	"sync/atomic"

	"github.com/sextantdb/sextant/store/slot"
)

// keyGroups decides the slots of a store's keys.
type keyGroups struct {
	// Written with all stripes held.
	current atomic.Pointer[slot.Groups]
	epoch   atomic.Uint32

	others atomic.Pointer[[]*slot.Groups] // see SetOtherGroups
	moving atomic.Bool                    // see SetMovingKeys
}

// Groups returns the key groups. They do not change while a stripe is held, so a slot that was computed without one must be
// checked after locking; see GroupsEpoch and BeginKey.
func (s *Store) Groups() *slot.Groups { return s.groups.current.Load() }

// GroupsEpoch counts the changes of the key groups.
func (s *Store) GroupsEpoch() uint32 { return s.groups.epoch.Load() }

// Slot returns the slot of key.
func (s *Store) Slot(key []byte) slot.Slot { return s.Groups().Of(key) }

// BeginKey is Begin for the slot of key.
func (t *Txn) BeginKey(s *Store, nowMs int64, key []byte) {
	for {
		g := s.Groups()
		t.Begin(s, nowMs, g.Of(key))
		if g == s.Groups() {
			return
		}
		t.End()
	}
}

// SetOtherGroups lists the key groups that other nodes may be using instead of the store's.
func (s *Store) SetOtherGroups(others []*slot.Groups) {
	if len(others) == 0 {
		s.groups.others.Store(nil)
	} else {
		s.groups.others.Store(&others)
	}
}

// HasOtherGroups reports whether any key can be Ambiguous.
func (s *Store) HasOtherGroups() bool { return s.groups.others.Load() != nil }

// SetMovingKeys says whether another store may have copies of the Ambiguous keys.
func (s *Store) SetMovingKeys(moving bool) { s.groups.moving.Store(moving) }

// MovingKeys returns the last argument of SetMovingKeys.
func (s *Store) MovingKeys() bool { return s.groups.moving.Load() }

// Ambiguous reports whether other nodes may compute another slot for key.
func (s *Store) Ambiguous(key []byte) bool {
	others := s.groups.others.Load()
	return others != nil && slices.ContainsFunc(*others, func(g *slot.Groups) bool { return g.Of(key) != s.Slot(key) })
}

// Regrouping tracks the keys whose slot differs under other key groups. It finds them without stopping the store, so that Finish
// takes time only for those keys. A store has at most one, which one goroutine owns.
type Regrouping struct {
	s        *Store
	from, to *slot.Groups
	keys     []map[spaceKey]struct{} // by stripe, and guarded by it; may include flushed keys
	count    atomic.Int64
	example  atomic.Pointer[string]
}

type spaceKey struct {
	space int
	key   string
}

// Regroup begins a Regrouping, which needs Scan and then Finish, or Cancel. It waits for all open transactions.
func (s *Store) Regroup(to *slot.Groups) *Regrouping {
	r := &Regrouping{s: s, from: s.Groups(), to: to, keys: make([]map[spaceKey]struct{}, len(s.stripes))}
	var t Txn
	t.BeginAll(s, 0)
	defer t.End()
	for i := range s.stripes {
		r.keys[i], s.stripes[i].regrouping = map[spaceKey]struct{}{}, r
	}
	r.touchWatches() // another shard may write these keys before Finish
	return r
}

// Moves reports whether the slot of key changes.
func (r *Regrouping) Moves(key []byte) bool {
	_, was := r.from.Match(key)
	_, will := r.to.Match(key)
	return (was || will) && r.from.Of(key) != r.to.Of(key)
}

// Found returns the number of tracked keys, and the name of the first.
func (r *Regrouping) Found() (n int64, example string) {
	if key := r.example.Load(); key != nil {
		example = *key
	}
	return r.count.Load(), example
}

// note records whether a key exists. REQUIRES: its stripe is held.
func (r *Regrouping) note(space int, key []byte, exists bool) {
	if !r.Moves(key) {
		return
	}
	keys, name := r.keys[r.s.Stripe(r.from.Of(key))], string(key)
	before := len(keys)
	if exists {
		keys[spaceKey{space, name}] = struct{}{}
		r.example.CompareAndSwap(nil, &name)
	} else {
		delete(keys, spaceKey{space, name})
	}
	r.count.Add(int64(len(keys) - before))
}

func (r *Regrouping) touchWatches() {
	for i := range r.s.stripes {
		for rec := range r.s.stripes[i].watches.All() {
			if r.Moves([]byte(rec.key)) {
				rec.version++
			}
		}
	}
}

// regroupStep is about how many keys Scan visits in one lock hold.
const regroupStep = 256

// Scan finds the existing keys. It returns false as soon as proceed does.
func (r *Regrouping) Scan(proceed func() bool) bool {
	var t Txn
	for space := range r.s.spaces {
		for sl, pos := r.s.nextOccupied(space, 0, nil), uint64(0); sl < slot.Count; runtime.Gosched() {
			t.Begin(r.s, 0, slot.Slot(sl))
			if tab, st := t.visitIn(space, slot.Slot(sl)); tab == nil {
				pos = 0
			} else {
				_, pos = st.scanStep(tab, pos, regroupStep, func(b block) { r.note(space, entryKey(b), true) })
			}
			t.End()
			if !proceed() {
				return false
			}
			if pos == 0 {
				sl = r.s.nextOccupied(space, sl+1, nil)
			}
		}
	}
	return true
}

// Each calls visit for the tracked keys that exist, with their stripe held. visit must not change the store.
func (r *Regrouping) Each(visit func(db int, e Entry)) {
	var t Txn
	for stripe := range r.keys {
		t.BeginStripe(r.s, 0, stripe)
		for k := range r.keys[stripe] {
			var p place
			r.s.findKey(&p, k.space, []byte(k.key))
			if p.b != nil {
				visit(t.dbOf(k.space), Entry{p.b, &t, p.st})
			}
		}
		t.End()
	}
}

// Cancel ends the Regrouping without a change. It locks all stripes.
func (r *Regrouping) Cancel() {
	var t Txn
	t.BeginAll(r.s, 0)
	defer t.End()
	t.eachStripe(func(st *stripe) { st.regrouping = nil })
}

// Finish moves the keys to their new slots, installs the groups and notifies the observer. REQUIRES: BeginAll; Scan has returned true.
func (r *Regrouping) Finish(t *Txn) {
	t.requireAll()
	t.rearranging()
	t.eachStripe(func(st *stripe) { st.regrouping = nil })
	r.touchWatches()
	for _, l := range r.s.keyLists.all() {
		l.flushed.Store(true)
	}
	for _, keys := range r.keys {
		for k := range keys {
			t.moveToSlot(k.space, []byte(k.key), r.to.OfString(k.key))
		}
	}
	t.spreadMarks()
	r.s.groups.current.Store(r.to)
	r.s.groups.epoch.Add(1)
	r.s.generation.Add(1)
	t.ReportKeys()
}

// moveToSlot moves an entry, if it exists, without copying a large value or an object.
func (t *Txn) moveToSlot(space int, key []byte, to slot.Slot) {
	var p, q place
	t.s.findKey(&p, space, key)
	if p.b == nil {
		return
	}
	t.changing(&p)
	b, old, src, dst := p.b, p.ref, p.st, &t.s.stripes[t.s.Stripe(to)]
	size, expireAt := entrySize(b), entryExpire(b)
	ref := dst.entries.Alloc(size)
	moved := span(dst.entries.At(ref), 0, size)
	copy(moved, span(b, 0, size))
	switch off, _ := inlineAt(b); {
	case src == dst:
	case entryFlags(b)&flagObject != 0:
		binary.LittleEndian.PutUint32(moved[off:], dst.putObject(src.takeObject(get32(b, off))))
		dst.compaction.requested = dst.compaction.requested || src.compaction.requested || src.compaction.running
	case entryFlags(b)&flagOutline != 0:
		binary.LittleEndian.PutUint64(moved[off:], dst.values.adopt(&src.values, get64(b, off)))
	}
	t.s.remove(&p, expireAt)
	src.entries.Free(old, size)
	t.s.find(&q, space, Spot{to, t.s.hash(key)}, key)
	t.s.insert(&q, ref, expireAt)
	t.s.noteFields(&q)
	t.noteMoved(&q)
	if t.s.observer.Load() != nil {
		t.noteTouched(t.dbOf(space), key, false)
	}
}
