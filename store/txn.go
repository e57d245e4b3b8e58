package store

import (
	"math/bits"

	"github.com/sextantdb/sextant/store/internal/density"
	"github.com/sextantdb/sextant/store/internal/dictionary"
	"github.com/sextantdb/sextant/store/internal/lockqueue"
	"github.com/sextantdb/sextant/store/slot"
)

// View says whose eyes a Txn sees expired keys with.
type View uint8

const (
	// ViewPrimary: an expired key is absent; met, it is deleted and noted in Expired.
	ViewPrimary View = iota
	// ViewReplica: an expired key is absent, and stays until the primary deletes it.
	ViewReplica
	// ViewStream: the replication stream and the loaders see expired keys as they are.
	ViewStream
)

// Txn is one critical section over the keyspace: it holds the stripes it was begun with,
// knows the time and the current database, and notes what changed. The zero value is
// ready; embed one and reuse it, Begin and End do not allocate. A Txn is used by one
// goroutine. Keys outside its stripes must not be touched (checked with the build tag
// invariants).
type Txn struct {
	s     *Store
	now   int64
	db    int
	space int // what db means
	view  View
	open  bool
	touch bool // somebody asks for Touched notes

	held lockqueue.Set // bit = stripe is held
	only *stripe       // the one stripe held, or nil when there are several

	known     *byte // where the key lies whose spot is knownSpot; see Know
	knownLen  int
	knownSpot Spot
	upcoming  []KnownKey // see KnowAll
	nextKnown int        // the index in upcoming of the key that is expected next

	// found is where Lookup last searched. While located is true, that is the known key's place, and no search has followed.
	found   place
	located bool

	locker  stripeLocker
	reading bool // see ExpectReads
	mutated bool // memory or key counts may have changed since Begin
	flushed bool // it has set totals.flushing

	hits, misses, dirty int64

	edits []edit // objects given out by Edit, settled at End

	fieldNotes   []FieldNote
	fieldNames   [][]byte // backs their Fields
	fieldScratch []byte
	dropping     bool // dropFields is at work
	retyped      bool // see Retyped

	img Image // scratch of preImage

	tracker keyTracker

	notes, touched         []note
	noteBytes, touchedKeys []byte
	scratch                []KeyNote // what Expired and Touched return
	reported               int       // leading notes of touched already reported to the Observer

	decompressed []byte // the values that this transaction has read; see decompress
	compressed   dictionary.Buffer
	leftPlain    int64       // bytes of the values that it has expanded or queued for compression
	relievedAt   int64       // leftPlain when NextCommand last compressed
	flattened    []byte      // scratch of wholeText
	accesses     density.Log // kept from one use to the next
}

// maxNotesKept is how much room for notes a Txn keeps from one use to the next.
const maxNotesKept = 4096

type note struct {
	db, from, n int  // n < 0: the whole database
	expired     bool // its time had come
	aside, new  bool // see KeyNote
}

// edit is an object that may have changed its size.
type edit struct {
	st     *stripe
	handle uint32
}

// KeyNote names a key of a database. Key is the Txn's own copy, valid until the next
// Begin (or ClearExpired); it is nil for a whole database (Touched).
type KeyNote struct {
	DB      int
	Key     []byte
	Expired bool // deleted because its time had come, on behalf of nobody
	Aside   bool // changed by Amended: who waits for the key has nothing to expect
	New     bool // see Appeared
}

// Begin locks the stripes of slots. nowMs is Unix time; it stays the Txn's now until End.
// The Txn starts in database 0 with ViewPrimary.
func (t *Txn) Begin(s *Store, nowMs int64, slots ...slot.Slot) {
	t.reset(s, nowMs)
	for _, sl := range slots {
		t.hold(sl & s.stripeMask)
	}
	t.lock()
}

// BeginSet is Begin for a set of slots.
func (t *Txn) BeginSet(s *Store, nowMs int64, slots *slot.Set) {
	t.reset(s, nowMs)
	for at, ok := slots.Next(0); ok; at, ok = slots.Next(int(at) + 1) {
		t.hold(at & s.stripeMask)
	}
	t.lock()
}

// BeginAll locks all stripes.
func (t *Txn) BeginAll(s *Store, nowMs int64) {
	t.reset(s, nowMs)
	for i := range s.stripes {
		t.hold(uint16(i))
	}
	t.lock()
}

// BeginStripe locks one stripe by number: housekeeping goes through them in turn.
func (t *Txn) BeginStripe(s *Store, nowMs int64, stripe int) {
	t.reset(s, nowMs)
	t.hold(uint16(stripe))
	t.lock()
}

// TryBegin is Begin that does not wait: it reports false, and has locked nothing, when a stripe is held by another.
func (t *Txn) TryBegin(s *Store, nowMs int64, slots ...slot.Slot) bool {
	t.reset(s, nowMs)
	if len(slots) == 1 {
		n := slots[0] & s.stripeMask
		t.hold(n)
		t.only = &s.stripes[n]
		t.open = t.locker.try(t.only, false)
		t.touch = s.noting.Load() != 0
		return t.open
	}
	for _, sl := range slots {
		t.hold(sl & s.stripeMask)
	}
	return t.tryLock(0, false) == noStripe
}

// TryBeginAll is BeginAll that does not wait.
func (t *Txn) TryBeginAll(s *Store, nowMs int64) bool {
	t.reset(s, nowMs)
	for i := range s.stripes {
		t.hold(uint16(i))
	}
	return t.tryLock(0, false) == noStripe
}

// TryBeginStripe is BeginStripe that does not wait. It takes a stripe that is reserved for a request, because background
// work has no place in the queue, and would never run beside requests that use all stripes.
func (t *Txn) TryBeginStripe(s *Store, nowMs int64, stripe int) bool {
	t.reset(s, nowMs)
	t.hold(uint16(stripe))
	return t.tryLock(0, true) == noStripe
}

// Extend takes the stripe of one more slot into the open Txn, out of order. It waits for it until giveUp says so, and then
// reports false. Two transactions that extend at once can deadlock, which giveUp must prevent. No other transaction holds
// stripes while it waits for more.
// With a nil giveUp, Extend blocks until it has the stripe.
func (t *Txn) Extend(sl slot.Slot, giveUp func() bool) bool {
	if t.Holds(sl) {
		return true
	}
	n := sl & t.s.stripeMask
	r := lockqueue.Request{Urgent: true, Holding: true}
	r.Want.Add(int(n))
	if r.Blocker = t.locker.tryAll(t.s, &r.Want, lockSpins, true); r.Blocker != noStripe && !t.locker.await(t.s, r, giveUp) {
		return false
	}
	t.hold(n)
	t.only = nil
	return true
}

// Retract undoes an Extend, of a stripe in which nothing was done.
func (t *Txn) Retract(sl slot.Slot) {
	n := sl & t.s.stripeMask
	t.held[n>>6] &^= 1 << (n & 63)
	t.locker.release(t.s, &t.s.stripes[n])
}

// tryLock takes all stripes of held, or none and returns the one that stopped it; see stripeLocker.tryAll.
func (t *Txn) tryLock(spins int, priority bool) (blocker int) {
	blocker = t.locker.tryAll(t.s, &t.held, spins, priority)
	if t.open = blocker == noStripe; t.open {
		t.noteLocked()
	}
	return blocker
}

// noteLocked completes a Begin that has taken the stripes of held.
func (t *Txn) noteLocked() {
	t.open, t.only, t.touch = true, nil, t.s.noting.Load() != 0
	for i := range t.held.All() {
		if t.only != nil {
			t.only = nil
			break
		}
		t.only = &t.s.stripes[i]
	}
}

func (t *Txn) reset(s *Store, nowMs int64) {
	if t.open {
		panic("store: Begin of a Txn that is open")
	}
	t.s, t.now, t.open = s, nowMs, true
	t.view = ViewPrimary
	t.dirty, t.reading, t.mutated = 0, false, false
	t.held, t.only = [MaxStripes / 64]uint64{}, nil
	t.Forget()
	t.upcoming, t.nextKnown = nil, 0
	t.notes, t.touched, t.reported = t.notes[:0], t.touched[:0], 0
	t.fieldNotes, t.fieldNames = t.fieldNotes[:0], t.fieldNames[:0]
	t.decompressed, t.leftPlain, t.relievedAt = t.decompressed[:0], 0, 0
	t.noteBytes, t.touchedKeys = t.noteBytes[:0], t.touchedKeys[:0]
	if cap(t.notes)+cap(t.touched)+cap(t.fieldNames)/2 > maxNotesKept || cap(t.noteBytes)+cap(t.touchedKeys) > maxNotesKept*16 {
		t.notes, t.touched, t.noteBytes, t.touchedKeys, t.scratch = nil, nil, nil, nil, nil
		t.fieldNotes, t.fieldNames = nil, nil
	}
	if tracks := s.tracksKeys.Load(); tracks || t.tracker.enabled {
		t.tracker.reset(tracks)
	}
	t.SelectDB(0)
}

func (t *Txn) hold(stripe uint16) { t.held[stripe>>6] |= 1 << (stripe & 63) }

// lock takes the stripes of held. It holds none of them while it waits.
func (t *Txn) lock() {
	if blocker := t.tryLock(lockSpins, false); blocker != noStripe {
		t.awaitLock(blocker, nil)
	}
}

// awaitLock blocks until it has the stripes of held, after tryLock has returned blocker. It returns false, with nothing locked, once
// giveUp returns true. giveUp may be nil.
func (t *Txn) awaitLock(blocker int, giveUp func() bool) bool {
	if !t.locker.await(t.s, lockqueue.Request{Want: t.held, Blocker: blocker}, giveUp) {
		return false
	}
	t.noteLocked()
	return true
}

// HoldsStripe reports whether the stripe of that number is held.
func (t *Txn) HoldsStripe(n int) bool { return t.held[n>>6]&(1<<(n&63)) != 0 }

// Holds reports whether the stripes of all of slots are held.
func (t *Txn) Holds(slots ...slot.Slot) bool {
	for _, sl := range slots {
		if !t.HoldsStripe(int(sl & t.s.stripeMask)) {
			return false
		}
	}
	return true
}

// eachStripe calls fn for the stripes held, ascending.
func (t *Txn) eachStripe(fn func(*stripe)) {
	for i, w := range t.held {
		for ; w != 0; w &= w - 1 {
			fn(&t.s.stripes[i<<6+bits.TrailingZeros64(w)])
		}
	}
}

// End unlocks. Everything got from the Txn becomes invalid but the notes (Expired,
// Touched, Dirty), which stay until the next Begin.
func (t *Txn) End() {
	if len(t.touched) > 0 {
		t.ReportKeys()
	}
	if !t.reading || t.mutated || t.dirty != 0 || t.hiddenCountsStale() {
		t.account()
	}
	if t.flushed {
		t.flushed = false
		t.s.totals.flushing.Store(false)
	}
	if st := t.only; st != nil {
		t.count(st)
		t.unlock(st)
	} else {
		first := true
		t.eachStripe(func(st *stripe) {
			if first {
				t.count(st)
				first = false
			}
			t.unlock(st)
		})
	}
	t.hits, t.misses = 0, 0
	t.open = false
}

// ExpectReads lets End skip the memory accounting, unless the transaction changes or expires a key.
func (t *Txn) ExpectReads() { t.reading = t.holdsAny() && t.s.snap == nil }

// holdsAny reports whether a stripe is held, without which Store.snap must not be read.
func (t *Txn) holdsAny() bool { return t.only != nil || t.held != [len(t.held)]uint64{} }

// account publishes what the transaction has changed in memory and key counts.
func (t *Txn) account() {
	t.settle()
	if t.s.codec.Active() {
		t.relieve()
	}
	if t.only != nil {
		t.publish(t.only)
	} else {
		t.eachStripe(t.publish)
	}
	if !t.locker.borrowed {
		t.updateTotals()
	}
}

func (t *Txn) unlock(st *stripe) {
	t.checkStripe(st)
	t.locker.release(t.s, st)
}

// publish makes the stripe's memory count readable without its lock.
func (t *Txn) publish(st *stripe) {
	if t.dirty != 0 {
		st.markDefragDue()
	}
	if st.dropped != nil {
		st.freeDropped(freeBudget)
	}
	if n := st.objectBytes.heap + handleBytes*int64(len(st.objects)-st.liveObjects); n != st.heapBytes.Load() {
		st.heapBytes.Store(n)
	}
	if t.s.snap != nil {
		st.heldBytes.Store(st.garbageBytes())
	}
}

func (t *Txn) count(st *stripe) {
	if t.hits != 0 {
		st.hits.Add(t.hits)
	}
	if t.misses != 0 {
		st.misses.Add(t.misses)
	}
	if t.dirty != 0 {
		st.changes.Add(t.dirty)
	}
}

// settle counts what edited objects have become.
func (t *Txn) settle() {
	for _, e := range t.edits {
		if t.s.codec.Active() {
			t.leftPlain += e.st.noteGrowth(e.handle)
		}
		e.st.measure(e.handle)
	}
	clear(t.edits)
	t.edits = t.edits[:0]
}

// Store is the store the Txn was begun on.
func (t *Txn) Store() *Store { return t.s }

// Now is the Unix time in ms the Txn was begun with.
func (t *Txn) Now() int64 { return t.now }

// Advance moves Now on, for the next of several units run under one hold of the stripes.
func (t *Txn) Advance(nowMs int64) { t.now = max(t.now, nowMs) }

// DB is the current database.
func (t *Txn) DB() int { return t.db }

// SelectDB makes n the current database. REQUIRES: 0 <= n < Databases().
func (t *Txn) SelectDB(n int) { t.db, t.space = n, int(t.s.spaces[n].Load()) }

// View is whose eyes expired keys are seen with.
func (t *Txn) View() View { return t.view }

// SetView changes how expired keys are seen; SetView(ViewReplica) for clients of a replica.
func (t *Txn) SetView(v View) { t.view = v }

// dbOf is the number of the database that a space is.
func (t *Txn) dbOf(space int) int {
	if space == t.space {
		return t.db
	}
	for db := range t.s.spaces {
		if int(t.s.spaces[db].Load()) == space {
			return db
		}
	}
	panic("store: a space without a database")
}

// Dirty is the number of changes made in this Txn.
func (t *Txn) Dirty() int64 { return t.dirty }

// Join says that the last two changes were one (LMOVE): they count once. REQUIRES: two changes.
func (t *Txn) Join() { t.dirty-- }

// Expired is what this Txn deleted because its time had come, in order, since Begin or
// the last ClearExpired. The caller propagates a deletion for each before the effect of
// the command that met it, and fires "expired". The slice is valid until the next call of
// Expired or Touched.
func (t *Txn) Expired() []KeyNote { return t.render(t.notes, t.noteBytes) }

// HasExpired reports whether there is anything in Expired or ExpiredFields.
func (t *Txn) HasExpired() bool { return len(t.notes)+len(t.fieldNotes) > 0 }

// ClearExpired forgets the notes of Expired and ExpiredFields, after they have been propagated.
func (t *Txn) ClearExpired() {
	t.notes, t.noteBytes, t.fieldNotes, t.fieldNames = t.notes[:0], t.noteBytes[:0], t.fieldNotes[:0], t.fieldNames[:0]
}

// Touched is every key changed or expired in this Txn, in order, with repetitions, but for the
// first notes, while somebody asks for them (Store.NoteTouched); FlushDB, SwapDB and their like
// leave one note with a nil Key per database. The slice is valid until the next call of
// Expired or Touched, the keys until the next Begin.
func (t *Txn) Touched(first int) []KeyNote { return t.render(t.touched[first:], t.touchedKeys) }

// TouchedKeys is how many notes Touched(0) has.
func (t *Txn) TouchedKeys() int { return len(t.touched) }

func (t *Txn) render(notes []note, keys []byte) []KeyNote {
	t.scratch = t.scratch[:0]
	for _, n := range notes {
		k := KeyNote{DB: n.db, Expired: n.expired, Aside: n.aside, New: n.new}
		if n.n >= 0 {
			k.Key = keys[n.from : n.from+n.n : n.from+n.n]
		}
		t.scratch = append(t.scratch, k)
	}
	return t.scratch
}

func (t *Txn) noteTouched(db int, key []byte, expired bool) {
	t.touched = append(t.touched, note{db: db, from: len(t.touchedKeys), n: len(key), expired: expired})
	t.touchedKeys = append(t.touchedKeys, key...)
}

// Appeared notes that key was absent, or taken away, before its last change.
func (t *Txn) Appeared(key []byte) {
	for i := len(t.touched) - 1; i >= 0; i-- { // it is one of the last
		if n := &t.touched[i]; n.db == t.db && n.n >= 0 && string(t.touchedKeys[n.from:n.from+n.n]) == string(key) {
			n.new = true
			return
		}
	}
}

func (t *Txn) noteDatabase(db int) {
	if t.touch && db < t.s.databases {
		t.touched = append(t.touched, note{db: db, n: -1})
	}
}

// Open reports whether the Txn has been begun and not ended.
func (t *Txn) Open() bool { return t.open }
