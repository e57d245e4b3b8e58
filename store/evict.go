package store

import (
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/slot"
)

// Policy is a maxmemory-policy.
type Policy uint8

const (
	NoEviction Policy = iota
	AllKeysLRU
	AllKeysLFU
	AllKeysRandom
	VolatileLRU
	VolatileLFU
	VolatileRandom
	VolatileTTL
	VolatileLRM // least recently modified
	AllKeysLRM
	AllKeysAdaptive // by learned hit density; see adaptive.go
)

func policyNames() [11]string {
	return [11]string{"noeviction", "allkeys-lru", "allkeys-lfu", "allkeys-random",
		"volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl", "volatile-lrm", "allkeys-lrm", "allkeys-adaptive"}
}

// String is the name in redis.conf.
func (p Policy) String() string { return policyNames()[p] }

// LFU reports whether access clocks are LFU counters under p, else they are LRU times.
func (p Policy) LFU() bool { return p == AllKeysLFU || p == VolatileLFU }

// Clocks reports whether p looks at when or how often single keys were used.
func (p Policy) Clocks() bool {
	return p.LFU() || p == AllKeysLRU || p == VolatileLRU || p.lrm() || p == AllKeysAdaptive
}

// lrm reports whether only writes advance access clocks under p.
// AllKeys reports whether p may evict keys that have no expiry.
func (p Policy) AllKeys() bool { return p != NoEviction && !p.volatile() }

func (p Policy) lrm() bool { return p == VolatileLRM || p == AllKeysLRM }

// volatile reports whether p evicts only keys that have an expiry.
func (p Policy) volatile() bool { return p >= VolatileLRU && p <= VolatileLRM }

// random reports whether to p any key is as good as another.
func (p Policy) random() bool { return p == AllKeysRandom || p == VolatileRandom }

type eviction struct {
	policy        Policy
	logFactor     int
	decayInterval uint32 // minutes
}

// SetEviction sets the maxmemory-policy in force (it decides what touching does),
// lfu-log-factor and lfu-decay-time (minutes). Any time, from anywhere.
func (s *Store) SetEviction(p Policy, lfuLogFactor, lfuDecayMinutes int) {
	s.SetEvictionScope(EvictionScope{Policy: p}, lfuLogFactor, lfuDecayMinutes)
}

// SetEvictionScope is SetEviction with cache databases.
func (s *Store) SetEvictionScope(scope EvictionScope, lfuLogFactor, lfuDecayMinutes int) {
	p := scope.Policy
	s.scope.Store(&scope)
	s.planCacheSurvey(scope.Caches)
	old := s.eviction.Swap(uint64(p) | uint64(uint16(lfuDecayMinutes))<<8 | uint64(uint32(lfuLogFactor))<<32)
	s.planClockConversion(Policy(old&0xff), p)
	if p != AllKeysAdaptive && s.EvictionHistoryBytes() > 0 {
		for i := range s.stripes {
			s.stripes[i].markDefragDue() // Defrag frees the ghosts
		}
	}
}

// SuspendEviction says that no key will be evicted to make room, whatever the policy, as on a standby. It needs no Txn.
func (s *Store) SuspendEviction(on bool) { s.evictionSuspended.Store(on) }

func (s *Store) evictionNow() eviction {
	x := s.eviction.Load()
	return eviction{Policy(x & 0xff), int(x >> 32), uint32(x >> 8 & 0xffff)}
}

// The access clock has 24 bits: under LRU policies the time of the last touch in seconds;
// under LFU policies 16 bits of minutes and 8 of a counter that grows with the logarithm of
// the touches and falls with time.

const (
	lruMask = 1<<24 - 1
	lfuInit = 5
)

func lruClock(nowMs int64) uint32 { return uint32(nowMs/1000) & lruMask }

func lruIdle(clock uint32, nowMs int64) int64 { return int64((lruClock(nowMs) - clock) & lruMask) }

func lfuMinutes(nowMs int64) uint32 { return uint32(nowMs/60000) & 0xffff }

// lfuDecayed is the counter after the time that has passed since it was last touched.
func lfuDecayed(clock uint32, nowMs int64, ev eviction) uint8 {
	counter := clock & 0xff
	if ev.decayInterval == 0 {
		return uint8(counter)
	}
	periods := ((lfuMinutes(nowMs) - clock>>8) & 0xffff) / ev.decayInterval
	return uint8(counter - min(counter, periods))
}

// newClock is the access clock of a key just made.
func (t *Txn) newClock(p *place) uint32 {
	switch policy := t.s.evictionNow().policy; {
	case policy.LFU():
		return lfuMinutes(t.now)<<8 | lfuInit
	case policy == AllKeysAdaptive && t.s.EvictionScope().protects(t.db): // it has no ghost
		return t.s.density.Now(t.now).Stamp(0)
	case policy == AllKeysAdaptive:
		return t.s.density.Inserted(&t.accesses, &p.st.ghosts, p.ghostHash(), t.s.density.Now(t.now))
	}
	return lruClock(t.now)
}

// rewrittenClock is the access clock of a key whose value was replaced: frequency stays
// with the key.
func (t *Txn) rewrittenClock(old uint32) uint32 {
	switch policy := t.s.evictionNow().policy; {
	case policy.LFU():
		return old
	case policy == AllKeysAdaptive:
		return t.s.density.Now(t.now).Stamp(old)
	}
	return lruClock(t.now)
}

// touchedClock is the access clock after a touch.
func (t *Txn) touchedClock(st *stripe, b block) uint32 {
	ev, old := t.s.evictionNow(), entryClock(b)
	if ev.policy.lrm() {
		return old
	}
	if ev.policy == AllKeysAdaptive {
		if t.s.EvictionScope().protects(t.db) || blessed(b) { // the model must learn only from the keys that it ranks
			return t.s.density.Now(t.now).Stamp(old)
		}
		return t.s.density.Hit(&t.accesses, old, t.s.density.Now(t.now))
	}
	if !ev.policy.LFU() {
		return lruClock(t.now)
	}
	c := uint32(lfuDecayed(old, t.now, ev))
	if c < 255 {
		// It grows with probability 1/((c-lfuInit)·factor+1).
		odds := 1
		if c > lfuInit {
			odds += int(c-lfuInit) * ev.logFactor
		}
		if st.random(odds) == 0 {
			c++
		}
	}
	return lfuMinutes(t.now)<<8 | c
}

// stampModified sets the access clock of a key that has changed, unless it was deleted. Only the space of changed is used.
func (t *Txn) stampModified(changed *place, key []byte) {
	var p place
	if t.s.findKey(&p, changed.space, key); p.b != nil {
		setEntryClock(p.b, lruClock(t.now))
	}
}

// evictionPool is how many candidates an Evictor keeps.
const evictionPool = 16

// Evictor keeps the best eviction candidates seen (as Redis' pool of 16). It is owned by
// one goroutine. Use: Sample a stripe if it Wants that, then evict the Best, and so on. Who takes out
// all that was sampled evicts at random.
type Evictor struct {
	pool    [evictionPool]candidate // [0,n), ascending by worth
	n       int
	best    []byte
	policy  Policy  // by which their worth was told
	drawn   []block // room for a sample
	prepaid int     // calls of Best that the last sample still covers

	// Where Next is: each stripe brings credit for its keys, and a sample costs price.
	stripe        int
	credit, price int64
}

type candidate struct {
	db    int
	entry uintptr // its address when sampled, to recognize it cheaply; a key that has moved may be in the pool twice
	key   []byte
	worth uint64 // the greater, the sooner it goes
}

// Wants reports whether Sample is to come before the next Best.
func (e *Evictor) Wants(p Policy) bool {
	return e.n == 0 || p != e.policy || !p.random() && e.prepaid == 0
}

// Next is the stripe to sample now: they take turns, each as often as it has keys. A slot may have more than all others together
// (hash tags), and keys in use are not to go because their slots are small.
func (e *Evictor) Next(s *Store, p Policy) int {
	if e.price > 0 && e.credit >= e.price && s.evictable(e.stripe, p) > 0 {
		e.credit -= e.price
		return e.stripe
	}
	for range 2 * len(s.stripes) {
		if e.stripe++; e.stripe >= len(s.stripes) {
			e.stripe = 0
			total := int64(0)
			for i := range s.stripes {
				total += s.evictable(i, p)
			}
			e.price = max(1, total/int64(len(s.stripes)))
		}
		// What an emptied stripe did not use up is not for the next one.
		n := s.evictable(e.stripe, p)
		if e.credit = min(e.credit, e.price) + n; n > 0 && e.price > 0 && e.credit >= e.price {
			e.credit -= e.price
			break
		}
	}
	return e.stripe
}

// skippableShare bounds the locked stripes that eviction may skip, as a fraction of the evictable keys and of the memory.
const skippableShare = 8

// MaySkip reports whether the other stripes can stand in for one that the caller has failed to lock. They cannot if it has values that
// wait for compression, or if the locked stripes hold a large share of the data, as under a common hash tag. It needs no Txn.
func (e *Evictor) MaySkip(s *Store, p Policy, stripe int) bool {
	if s.stripes[stripe].backlog.length.Load() > 0 {
		return false
	}
	keys := e.price * int64(len(s.stripes)) / skippableShare // as of the last pass of Next
	bytes := s.UsedBytes() / skippableShare
	for n := 0; n < len(s.stripes) && keys >= 0 && bytes >= 0; n++ {
		i := (stripe + n) % len(s.stripes)
		if i != stripe && !s.stripes[i].mu.Held() {
			continue
		}
		if evictable := s.evictable(i, p); evictable > 0 {
			keys -= evictable
			bytes -= s.stripes[i].used.Load()
		}
	}
	return keys >= 0 && bytes >= 0
}

// Evictable reports whether there is a key that p lets go, outside the protected databases.
func (s *Store) Evictable(p Policy) bool {
	if p == NoEviction {
		return false
	}
	scope := s.EvictionScope()
	for db := range s.databases {
		if scope.protects(db) {
			continue
		}
		space := s.spaces[db].Load()
		for i := range s.stripes {
			if part := s.stripes[i].parts[space].Load(); part != nil && part.evictable(p) > 0 {
				return true
			}
		}
	}
	return false
}

func (p *part) evictable(by Policy) int64 {
	if by.volatile() {
		return p.volatile() - p.blessedKeys(true)
	}
	return p.keys() - p.blessedKeys(false)
}

// evictable is how many keys of a stripe p may evict, outside the protected databases.
func (s *Store) evictable(stripe int, p Policy) int64 { return s.evictableIn(&s.stripes[stripe], p) }

func (s *Store) evictableIn(st *stripe, p Policy) (n int64) {
	scope := s.EvictionScope()
	for db := range s.databases {
		if part := st.parts[s.spaces[db].Load()].Load(); part != nil && !scope.protects(db) {
			n += part.evictable(p)
		}
	}
	return n
}

// evictableKeys counts the keys that are neither blessed nor in a protected database. It takes no lock.
func (s *Store) evictableKeys() (n int64) {
	scope := s.EvictionScope()
	for db := range s.databases {
		if !scope.protects(db) {
			n += s.DBSize(db) - s.BlessedKeys(db)
		}
	}
	return n
}

// Sample looks at n random keys (maxmemory-samples) per held stripe and database, and keeps
// the best candidates under the policy in force. REQUIRES: t is begun, in the usual case
// with BeginStripe.
func (e *Evictor) Sample(t *Txn, n int) {
	ev, scope := t.s.evictionNow(), t.s.EvictionScope()
	if e.policy != ev.policy {
		e.policy, e.n = ev.policy, 0
	}
	if ev.policy == NoEviction {
		return
	}
	if e.prepaid = 0; ev.policy == AllKeysAdaptive {
		e.prepaid, n = adaptiveBatch, adaptiveBatch*min(n, 1<<24)
	}
	t.eachStripe(func(st *stripe) {
		for db := range t.s.databases {
			space := int(t.s.spaces[db].Load())
			p := st.parts[space].Load()
			if p == nil || scope.protects(db) || p.evictable(ev.policy) == 0 {
				continue
			}
			e.drawn = t.s.draw(st, space, p, e.drawn[:0], int(min(int64(n), p.evictable(ev.policy))), ev.policy)
			if ev.policy == AllKeysAdaptive {
				e.offerByDensity(t, st, db)
			} else {
				for _, b := range e.drawn {
					e.offer(db, b, e.worth(st, b, t.now, ev))
				}
			}
			clear(e.drawn[:cap(e.drawn)]) // their memory may be Go's one day
		}
	})
}

// draw appends about n entries of a part that the policy may evict. Among blessed keys, it may find none.
func (s *Store) draw(st *stripe, space int, p *part, into []block, n int, by Policy) []block {
	if x := st.evictablesFor(space, p, by.volatile()); x != nil {
		return x.sample(s, st, p, into, n)
	}
	tables, reach := s.tablesOf(p), int(p.keys())
	if !by.random() {
		reach = min(reach, sampleReach*reach/len(tables)+1)
	}
	if p.blessedKeys(by.volatile()) == 0 {
		return st.sample(into, n, tables, by.volatile(), reach, s.hiddenSlots.Load())
	}
	into = slices.DeleteFunc(st.sample(into, indexFromShare*n, tables, by.volatile(), reach, s.hiddenSlots.Load()), blessed)
	return into[:min(len(into), n)]
}

func (e *Evictor) worth(st *stripe, b block, nowMs int64, ev eviction) uint64 {
	switch ev.policy {
	case AllKeysLRU, VolatileLRU, AllKeysLRM, VolatileLRM:
		return uint64(lruIdle(entryClock(b), nowMs))
	case AllKeysLFU, VolatileLFU:
		return 255 - uint64(lfuDecayed(entryClock(b), nowMs, ev))
	case VolatileTTL:
		return ^uint64(entryExpire(b))
	}
	return uint64(st.random(1 << 30))
}

const (
	// sampleTries bounds the search for more volatile keys among many that are not, once there is one.
	sampleTries = 64
	// sampleRight is how many segments a sample looks through at most to set their bounds right.
	sampleRight = 16
	// sampleReach is how many tables of the usual size are passed by at most to find a large one, where the choice among
	// what is sampled makes up for the rest of the difference.
	sampleReach = 2
	// sampleSegments is how many segments of a table compete for one sample.
	sampleSegments = 4
)

// sample appends n entries of tables, or fewer, but at least one: REQUIRES that there is one. From a random table on, up to reach keys are
// passed by: as many as there are for a fair draw. The entries are neighbours, whose order is that of their hashes: the memory of n
// random places would take far longer to come than all else that an eviction does.
func (st *stripe) sample(into []block, n int, tables []table, volatile bool, reach int, hidden *slot.Set) []block {
	at, left, seen := st.random(len(tables)), st.random(reach), 0
	right := sampleRight
	for tries, i := 0, 0; len(into) < n && i < 3*len(tables) && (tries < sampleTries || len(into) == 0); i++ {
		if i == len(tables) && left >= 0 && seen > 0 {
			left %= seen
		}
		tab := &tables[at]
		if at++; at == len(tables) {
			at = 0
		}
		if !tab.used() || volatile && tab.bound == never || hides(hidden, tab.slot()) {
			continue
		}
		keys := st.keysOf(tab)
		seen += keys
		if left -= keys; left >= 0 {
			continue
		}
		tries++
		g := st.drawSegment(tab, volatile)
		if volatile && g.volatile == 0 {
			g = st.volatileSegment(tab, g, &right)
		}
		if g == nil || g.n == 0 {
			continue
		}
		w := g.all()
		for j, k := st.random(len(w)), 0; k < len(w) && len(into) < n; k++ {
			b := st.entryAt(w[(j+k)%len(w)])
			if !volatile {
				arena.Prefetch(uintptr(b))
			} else if entryFlags(b)&flagExpire == 0 {
				continue
			}
			into = append(into, b)
		}
	}
	return into
}

// drawSegment returns a random segment of tab. It draws a few places and chooses among them in proportion to their keys, or to
// those with an expiry time. Without that weight, steady eviction empties some segments while others grow, and a new key in a
// sparse segment is evicted almost at once.
func (st *stripe) drawSegment(tab *table, volatile bool) *segment {
	d := st.directoryOf(tab)
	if d == nil {
		return st.seg(st.refAt(tab, 0))
	}
	var drawn [sampleSegments]*segment
	for i := range drawn {
		drawn[i] = st.seg(d.refs[st.random(len(d.refs))])
		arena.Prefetch(uintptr(unsafe.Pointer(drawn[i])))
	}
	chosen, total := drawn[0], 0
	for _, g := range drawn {
		keys := g.n
		if volatile {
			keys = g.volatile
		}
		weight := d.drawWeight(g, int(keys))
		if total += weight; weight > 0 && st.random(total) < weight {
			chosen = g
		}
	}
	return chosen
}

// volatileSegment is the first segment behind g, and around the end of the directory, that has a key with an expiry; nil when tab has
// none. The bounds of expiry times lead there, past all that never had one. Where such keys have gone since, a bound has stayed:
// right is for how many segments it may yet be set right, so that no sample takes long and the next ones have less to pass by.
func (st *stripe) volatileSegment(tab *table, g *segment, right *int) *segment {
	correct := func(g *segment) {
		if *right > 0 {
			*right--
			st.setBound(tab, g, st.fieldsBound(g))
		}
	}
	d := st.directoryOf(tab)
	if d == nil {
		correct(g)
		return nil
	}
	first, n := d.places(g)
	for _, part := range [2][2]int{{first + n, len(d.refs)}, {0, first}} {
		for i := d.bounded(part[0]); i < part[1]; i = d.bounded(i + n) {
			g := st.seg(d.refs[i])
			if g.volatile > 0 {
				return g
			}
			correct(g)
			_, n = d.places(g)
		}
	}
	return nil
}

// offer keeps the entry if it is worth more than the least one kept.
func (e *Evictor) offer(db int, b block, worth uint64) {
	if e.n == evictionPool && worth <= e.pool[0].worth {
		return
	}
	key := entryKey(b)
	at := e.n
	for i := range e.pool[:e.n] {
		if c := &e.pool[i]; c.entry == uintptr(b) && c.db == db && string(c.key) == string(key) {
			return
		}
		if at == e.n && e.pool[i].worth > worth {
			at = i
		}
	}
	if e.n == evictionPool {
		// Drop the least one, and use its key's memory again.
		at--
		first := e.pool[0]
		copy(e.pool[:at], e.pool[1:at+1])
		e.pool[at] = first
	} else {
		last := e.pool[e.n]
		copy(e.pool[at+1:e.n+1], e.pool[at:e.n])
		e.pool[at] = last
		e.n++
	}
	c := &e.pool[at]
	c.db, c.entry, c.worth, c.key = db, uintptr(b), worth, append(c.key[:0], key...)
}

// Best removes and returns the best candidate. The caller begins a Txn on its slot and
// calls Evict; key is valid until the next call of Best or Sample.
func (e *Evictor) Best() (db int, key []byte, ok bool) {
	if e.n == 0 {
		return 0, nil, false
	}
	e.n, e.prepaid = e.n-1, max(e.prepaid-1, 0)
	c := &e.pool[e.n]
	e.best = append(e.best[:0], c.key...)
	return c.db, e.best, true
}

// Evict deletes key, if it is still there and the scope in force does not exempt it: since it was sampled, it may have lost its
// expiry or been blessed, or its database may have become protected. Under NoEviction, Sample offers no key, but the caller may choose one.
// A large value counts in UsedBytes until Reclaim has freed it, so the caller should
// reclaim before it evicts again.
func (t *Txn) Evict(key []byte) bool {
	var p place
	if t.s.Hidden(t.s.Slot(key)) || !t.locate(&p, key) || blessed(p.b) || t.s.EvictionScope().exempts(t.db, entryFlags(p.b)&flagExpire != 0) {
		return false
	}
	if t.s.evictionNow().policy == AllKeysAdaptive {
		t.evictToGhost(&p)
	} else {
		t.discardUnseen(&p)
	}
	t.changed(&p, key)
	return true
}
