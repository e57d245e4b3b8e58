package store

import (
	"fmt"
	"math"
	"sync/atomic"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/density"
	"github.com/sextantdb/sextant/store/internal/dictionary"
	"github.com/sextantdb/sextant/store/internal/lockqueue"
	"github.com/sextantdb/sextant/store/internal/pool"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

const (
	// NoExpire is the expiry time of a key that does not expire.
	NoExpire = value.NoExpire
	// KeepTTL, given as a new value's expiry, keeps the expiry the key has.
	KeepTTL int64 = -2

	// MaxStripes bounds Options.Stripes.
	MaxStripes = 256
	// MaxDatabases bounds Options.Databases.
	MaxDatabases = 4096

	never = math.MaxInt64
)

// Options are fixed for the life of a Store.
type Options struct {
	Databases int       // how many databases, default 16
	Shadow    bool      // a hidden second set of them, to load a full sync into: see shadow.go
	Stripes   int       // locks; a power of two, at most MaxStripes, default 32
	HashSeed  [2]uint64 // secret key of the tables' hash; random in production
	RandSeed  uint64    // seed of RANDOMKEY, sampling and LFU increments

	// PoolObjects moves the elements of stored Objects to the arena and frees them with their key, which bounds the resident
	// size. The caller must then not use an Object after the Txn that stored or found it, nor store it under a second key,
	// unless it is a Clone. By default Objects are ordinary Go values.
	PoolObjects bool

	// NoSlots keeps all keys of a stripe in one table, which saves memory outside a cluster. The methods that take a slot, and
	// Image.Slot in a walk, then treat every key as belonging to the lowest slot of its stripe. Hide and SetHeld must not be used.
	NoSlots bool
}

// Store is the keyspace. All access to keys goes through a Txn; Store's own methods need
// no lock and may be called from anywhere, also while a Txn is open.
type Store struct {
	// Immutable after New.
	databases   int
	stripeBits  uint
	stripeMask  uint16
	noSlots     bool
	slotMask    slot.Slot // selects the bits of a key's slot that choose its table
	segMax      int       // keys at which a segment splits
	exemptBytes int64     // of a stripe's parts; see exemptDatabases
	seed        [2]uint64
	randSeed    uint64
	arena       *arena.Arena
	pool        *pool.Pool
	stripes     []stripe
	hints       []tableHint // by slot & slotMask
	codec       *dictionary.Codec
	density     *density.Model

	groups keyGroups

	occupancies []occupancy // see occupancyOf

	totals totals

	// Written with all stripes held, read with any one held.
	snap *Snapshot // the running snapshot, or nil
	mark uint8     // flagMark's value in entries that a snapshot need not save; flips at each Cut

	// spaces[db] is the space that database number db means; with a shadow, databases+db is
	// the number of db's. Written with all stripes held (SwapDB, InstallShadow), read from
	// anywhere.
	spaces []atomic.Int32

	eviction atomic.Uint64 // packed Policy, lfu-log-factor, lfu-decay-time: see SetEviction

	lockQueue *lockqueue.Queue // of the stripes; immutable

	noting atomic.Int64 // who asks for Touched notes: see NoteTouched

	tracksKeys atomic.Bool // see TrackKeys

	observer atomic.Pointer[Observer] // written with all stripes held

	content atomic.Uint32 // a Content

	blessedKeys atomic.Int64 // of all spaces

	hiddenSlots atomic.Pointer[slot.Set] // see Hide; nil if none
	held        heldSlots                // see SetHeld
	frozen      heldSlots                // see SetFrozen
	keysAtHide  atomic.Int64             // keys of database 0 when hiding began
	generation  atomic.Uint64            // see Generation
	keyLists    keyLists

	recompressions atomic.Int64 // how often a pass of Recompress has been requested
	activations    atomic.Int64 // those of the requests that SetCompression made
	shortFrom      atomic.Int64 // UsedBytes from which memory is short, or 0; see SetCompressionLimit

	evictionSuspended atomic.Bool // see SuspendEviction

	hot hotBudget

	conversion atomic.Pointer[clockConversion] // the latest one, or nil

	scope       atomic.Pointer[EvictionScope] // decides every eviction; eviction has a copy of its policy for the access clocks
	cacheSurvey atomic.Pointer[cacheSurvey]   // nil without cache databases
}

// stripe is the unit of locking. Its lock guards all that is in it, but for the atomics,
// which are written under it and read from anywhere.
type stripe struct {
	// What nearly every command writes is kept together, so that one cache line moves between event loops.
	mu                          stripeLock
	hits, misses, changes, used atomic.Int64
	counted                     int64     // keys of database 0 at the last End
	hidden                      *slot.Set // Store.hiddenSlots at the last End
	marks                       stripeMarks
	_                           [32]byte

	entries arena.Heap  // the keys' blocks
	values  largeValues // payloads beyond inlineMax
	tables  arena.Heap  // segments of tables

	directories     []directory // by the handle in table.root
	freeDirectories []uint32    // unused handles

	objects     []value.Object // by handle; nil is free
	objectSizes []objectSize   // by handle; MemBytes as last asked
	freeObjects []uint32       // free handles
	liveObjects int            // handles in use
	objectBytes objectSize     // sum of objectSizes
	goBytes     int64          // of the directories, ghosts, evictables and labels
	fixedBytes  int64          // of the parts; see exemptDatabases

	pool         *pool.Pool   // for objects; nil without Options.PoolObjects
	visitor      pool.Visitor // scratch
	defragDue    atomic.Bool  // see due.go; also set without the lock
	compaction   compaction
	repacking    repacking
	dropped      pool.Collection // the object that last lost its key in the open Txn; see objects.go
	dying        []dyingObject   // to be freed by Reclaim
	dyingBytes   int64           // of their remaining blocks
	dyingObjects atomic.Int64    // len(dying)

	expiry   expiryCursor
	versions slotVersions

	watches  watchSet  // keys under WATCH
	keyLists *keyLists // the store's; immutable

	blessedKeys *atomic.Int64       // the store's; immutable
	evictables  map[int]*evictables // by space; nil if there is none

	regrouping *Regrouping // nil unless the key groups are about to change

	garbage     []*detached  // to be freed by Reclaim
	garbageKeys atomic.Int64 // keys in them
	unfreed     int64        // len(garbage) + len(dying) at the last End

	retired retiredEntries // for the running snapshot; see retain.go
	imaged  bool           // the open Txn has produced a pre-image
	// cutExpiry has the expiry times at the cut of the entries with flagCutExpiry, by address. An entry that is absent had none.
	cutExpiry map[uintptr]int64

	rand uint64 // state of xorshift

	// parts[space] is the part of a space in this stripe, nil until it has had a key.
	parts []atomic.Pointer[part]

	expired, expiredFields, nextExpire, heldBytes, heapBytes, lazyFreed atomic.Int64

	ghosts        density.Ghosts
	codec         *dictionary.Codec // the store's; immutable
	recompression recompression
	recompressed  atomic.Int64 // the request of the last complete pass
	backlog       backlog
	hot           hotSet

	labels    series.Index // see series.go
	hadSeries atomic.Bool
	hadRules  bool // guarded by mu

	_ [64]byte // keep neighbours' locks off this one's cache line
}

// New makes an empty keyspace.
func New(o Options) (*Store, error) {
	if o.Databases == 0 {
		o.Databases = 16
	}
	if o.Stripes == 0 {
		o.Stripes = 32
	}
	if o.Databases < 0 || o.Databases > MaxDatabases {
		return nil, fmt.Errorf("store: %d databases: must be 1 to %d", o.Databases, MaxDatabases)
	}
	if o.Stripes < 0 || o.Stripes > MaxStripes || o.Stripes&(o.Stripes-1) != 0 {
		return nil, fmt.Errorf("store: %d stripes: must be a power of two up to %d", o.Stripes, MaxStripes)
	}
	s := &Store{
		databases:  o.Databases,
		stripeMask: uint16(o.Stripes - 1),
		seed:       o.HashSeed,
		arena:      arena.NewArena(),
		stripes:    make([]stripe, o.Stripes),
		noSlots:    o.NoSlots,
		slotMask:   slot.Count - 1,
		segMax:     segMax,
		randSeed:   o.RandSeed,
	}
	if o.NoSlots {
		s.slotMask, s.segMax = s.stripeMask, smallSegMax
	}
	s.hints = make([]tableHint, s.slotMask+1)
	s.pool = pool.New(s.arena)
	s.codec, s.density = s.pool.Codec, density.New(s.evictableKeys)
	numbers := o.Databases
	if o.Shadow {
		numbers *= 2
	}
	s.spaces = make([]atomic.Int32, numbers)
	s.occupancies = make([]occupancy, min(numbers, maxOccupancies))
	for n := o.Stripes; n > 1; n >>= 1 {
		s.stripeBits++
	}
	s.exemptBytes = exemptDatabases * s.maxPartBytes()
	for i := range s.spaces {
		s.spaces[i].Store(int32(i))
	}
	locks := make([]*lockqueue.Lock, len(s.stripes))
	s.lockQueue = lockqueue.New(locks)
	for i := range s.stripes {
		st := &s.stripes[i]
		locks[i] = &st.mu.Lock
		st.entries, st.tables = *s.arena.NewHeap(), *s.arena.NewHeap()
		if o.PoolObjects {
			st.pool = s.pool
		}
		st.keyLists, st.blessedKeys, st.codec = &s.keyLists, &s.blessedKeys, s.codec
		st.visitor.Attach(&st.values, s.pool)
		st.parts = make([]atomic.Pointer[part], numbers)
		st.rand = mix(o.RandSeed+uint64(i)+1, 0x9e3779b97f4a7c15) | 1
		st.nextExpire.Store(never)
	}
	s.SetEviction(NoEviction, 10, 1)
	return s, nil
}

// Close gives all memory back to the system. REQUIRES: no Txn open, none begun later.
func (s *Store) Close() { s.pool.Close() }

// Databases is the number of databases, those of the shadow left out.
func (s *Store) Databases() int { return s.databases }

// Stripes is the number of locks; stripe numbers for BeginStripe run from 0.
func (s *Store) Stripes() int { return len(s.stripes) }

// NoteTouched says that n more (or -n fewer) ask for the keys that Txns change: parked clients,
// client-side caching. While anybody does, every Txn keeps Touched notes; that costs the
// others one atomic load per Txn.
//
// A Txn looks once its stripes are locked. So whoever asks while holding a key's stripe,
// having looked at the key, hears of every change of it made afterwards.
func (s *Store) NoteTouched(n int) {
	if s.noting.Add(int64(n)) < 0 {
		panic("store: fewer than nobody ask for touched keys")
	}
}

// Stripe is the number of the stripe that sl lies in.
func (s *Store) Stripe(sl slot.Slot) int { return int(sl & s.stripeMask) }

// eachPart calls fn for what every stripe holds of database db.
func (s *Store) eachPart(db int, fn func(*part)) {
	space := s.spaces[db].Load()
	for i := range s.stripes {
		if p := s.stripes[i].parts[space].Load(); p != nil {
			fn(p)
		}
	}
}

// DBSize is the number of keys of a database, expired ones not yet removed included.
func (s *Store) DBSize(db int) (n int64) {
	s.eachPart(db, func(p *part) { n += p.keys() })
	return n
}

// Expires is the number of keys of a database that have an expiry.
func (s *Store) Expires(db int) (n int64) {
	s.eachPart(db, func(p *part) { n += p.volatile() })
	return n
}

// AvgTTL is the mean remaining life in ms of the keys of a database that have an expiry.
func (s *Store) AvgTTL(db int, nowMs int64) int64 {
	var n, sum int64
	s.eachPart(db, func(p *part) {
		if t := p.timed(); t != nil {
			v := t.expiring.Load()
			n += v
			sum += t.sumExpire.Load() - v*nowMs // wraps and unwraps
		}
	})
	if n == 0 || sum < 0 {
		return 0
	}
	return sum / n
}

// UsedBytes is what the keyspace holds by its own count: blocks as allocated, tables,
// objects, and detached data not yet freed, without what only a snapshot still needs. maxmemory
// is compared with it. It is current as of the last End of a Txn.
func (s *Store) UsedBytes() int64 { return s.totals.used.Load() }

// Changes counts the changes of keys since New; it is never reset.
func (s *Store) Changes() (n int64) {
	for i := range s.stripes {
		n += s.stripes[i].changes.Load()
	}
	return n
}

// Stats is what INFO and the metrics tell about the keyspace.
type Stats struct {
	Hits, Misses int64 // keyspace_hits, keyspace_misses
	ExpiredKeys  int64 // expired_keys: removed because their time had come

	ExpiredFields int64 // expired_subkeys: hash fields and set members, removed because their time had come
	Changes       int64 // as Changes; rdb_changes_since_last_save is a difference of two

	BlessedKeys int64 // blessed_keys

	LazyPending int64 // lazyfree_pending_objects: keys detached and not yet freed
	LazyFreed   int64 // lazyfreed_objects: keys and objects that Reclaim has freed

	UsedBytes   int64 // as UsedBytes
	HeapBytes   int64 // what objects take of the Go heap; UsedBytes reserves half as much again for garbage
	MappedBytes int64 // memory the arena holds from the system
	FreeBytes   int64 // of it, whole pages that are free
	DirtyBytes  int64 // of those, pages that ReleaseFree has not returned yet
}

// Stats returns the counters since New or the last ResetStats, and the gauges of now.
func (s *Store) Stats() (x Stats) {
	for i := range s.stripes {
		st := &s.stripes[i]
		x.Hits += st.hits.Load()
		x.Misses += st.misses.Load()
		x.ExpiredKeys += st.expired.Load()
		x.ExpiredFields += st.expiredFields.Load()
		x.LazyPending += st.garbageKeys.Load() + st.dyingObjects.Load()
		x.HeapBytes += st.heapBytes.Load()
		x.LazyFreed += st.lazyFreed.Load()
	}
	x.Changes, x.BlessedKeys = s.Changes(), s.blessedKeys.Load()
	x.UsedBytes = s.UsedBytes()
	x.MappedBytes = s.arena.Mapped()
	x.FreeBytes = s.arena.Free()
	x.DirtyBytes = s.arena.Dirty()
	return x
}

// ResetStats zeroes the counters (CONFIG RESETSTAT).
func (s *Store) ResetStats() {
	for i := range s.stripes {
		st := &s.stripes[i]
		st.hits.Store(0)
		st.misses.Store(0)
		st.expired.Store(0)
		st.expiredFields.Store(0)
		st.lazyFreed.Store(0)
	}
}

// MemStats is where the memory of the stripes held went (MEMORY STATS, MEMORY DOCTOR).
type MemStats struct {
	Entries, Values, Tables arena.Stats // blocks in the arena
	Objects                 int64       // bytes of objects, in the arena and on Go's heap
	Directories             int64       // bytes of tables' directories on Go's heap
	Garbage                 int64       // bytes detached and not yet freed, within the above
	Watched                 int         // keys under WATCH
}

// MemStats sums over the stripes held.
func (t *Txn) MemStats() (m MemStats) {
	t.eachStripe(func(st *stripe) {
		m.Entries.Add(st.entries.Stats())
		m.Values.Add(st.values.stats)
		m.Tables.Add(st.tables.Stats())
		m.Objects += st.objectBytes.used()
		m.Directories += st.goBytes + st.fixedBytes
		m.Garbage += st.garbageBytes()
		m.Watched += st.watches.Len()
	})
	return m
}

// usedNow is what the stripe holds. REQUIRES: its lock.
func (st *stripe) usedNow() int64 {
	return st.entries.BlockBytes() + st.values.stats.Block + st.tables.BlockBytes() + st.objectBytes.used() + st.dyingBytes + st.goBytes
}

// random returns a number in [0, n). REQUIRES: the stripe's lock, n > 0.
func (st *stripe) random(n int) int {
	x := st.rand
	x ^= x << 13
	x ^= x >> 7
	x ^= x << 17
	st.rand = x
	return int((x >> 33) % uint64(n))
}

// garbageBytes estimates what detached tables hold: their share of the stripe's blocks.
func (st *stripe) garbageBytes() int64 {
	keys := st.garbageKeys.Load()
	if keys == 0 {
		return 0
	}
	perKey := st.usedNow() / max(st.entries.Stats().Blocks, 1)
	return keys * perKey
}
