package transfer

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

var noLimits = resp.Limits{MaxBulk: math.MaxInt}

// feed produces the commands that build a copy of slots while clients change them. It needs no snapshot: a cursor passes over the
// keys in order of slot, database and hash. Writes to keys behind the cursor are forwarded, and those ahead of it are dropped.
//
// A command that involves keys on both sides cannot be replayed. Its keys become stale: their writes are dropped too, and they
// are copied again before the cursor leaves the slot.
type feed struct {
	store *store.Store
	table *command.Table

	// The queue's lock guards the fields below. The cursor moves only while its slot's stripe is held too.
	queue
	copied  slot.Set
	slot    int // of the cursor; -1 between slots
	db      int
	hash    uint64
	stale   map[string]struct{}
	recopy  int          // how many more stale keys may be copied in short steps
	usedDBs map[int]bool // databases in which the target may have keys

	// Scratch.
	txn     store.Txn
	encoder value.CommandEncoder
	record  record
	entries []hashedEntry
	argv    [][]byte
	refs    []command.KeyRef
}

type hashedEntry struct {
	store.Entry
	hash uint64
}

func newFeed(s *store.Store, table *command.Table, throttle func(on bool)) *feed {
	f := &feed{store: s, table: table, slot: -1, stale: map[string]struct{}{}, usedDBs: map[int]bool{}}
	f.limit, f.floor, f.throttle = copyBacklog, copyBacklog, throttle
	f.encoder.Emit = func(argv [][]byte, _ int) error {
		f.addCopy(f.txn.DB(), argv...)
		return nil
	}
	return f
}

func (f *feed) observe(e *journal.Effects) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.keepLinksTogether(e.Links)
	defer f.keepLinksTogether(e.Links) // a command may make one of their keys stale
	from := 0
	for _, mark := range e.Marks {
		if encoded := e.Buf[from:mark.End]; !f.closed && f.forwards(mark.DB, encoded) {
			f.addChange(mark.DB, encoded)
		}
		from = mark.End
	}
}

// keepLinksTogether makes linked keys stale unless the target has either both or neither. It applies compaction rules itself.
func (f *feed) keepLinksTogether(links []journal.Link) {
	for before := -1; len(links) > 0 && before != len(f.stale); { // a key may be in several links
		before = len(f.stale)
		for _, l := range links {
			a, b := []byte(l.Keys[0]), []byte(l.Keys[1])
			apart := f.isStale(a) || f.isStale(b) || f.isBehind(l.DB, a) != f.isBehind(l.DB, b)
			if apart && int(f.store.Slot(a)) == f.slot {
				f.stale[l.Keys[0]], f.stale[l.Keys[1]] = struct{}{}, struct{}{}
			}
		}
	}
}

// forwards reports whether the target must replay a command.
func (f *feed) forwards(db int, encoded []byte) bool {
	f.argv, _ = parseCommand(encoded, f.argv)
	cmd, refusal := f.table.FindJournaled(f.argv)
	if refusal != "" {
		return true // the target fails the job, which is better than losing a write
	}
	f.refs, _ = cmd.KeysOf(f.argv, f.refs[:0], false)
	if len(f.refs) == 0 {
		return false
	}
	if s := f.store.Slot(f.argv[f.refs[0].Index]); int(s) != f.slot {
		return f.copied.Has(s)
	}
	behind := 0
	for _, ref := range f.refs {
		if f.isBehind(db, f.argv[ref.Index]) {
			behind++
		}
	}
	switch {
	case cmd.Dist.Has(dist.OtherKeys):
	case behind == 0:
		return false
	case behind == len(f.refs):
		f.usedDBs[db] = true
		return true
	}
	for _, ref := range f.refs {
		f.stale[string(f.argv[ref.Index])] = struct{}{}
	}
	return false
}

func (f *feed) isStale(key []byte) bool {
	_, stale := f.stale[string(key)]
	return stale
}

func (f *feed) isBehind(db int, key []byte) bool {
	return !f.isStale(key) && (db < f.db || db == f.db && f.store.SpotOf(key).Hash < f.hash)
}

// step copies some keys of s in one lock hold, and returns their size. It must be called for the same slot until done.
func (f *feed) step(s slot.Slot) (size int64, done bool) {
	f.txn.Begin(f.store, nowMs(), s)
	defer f.txn.End()
	f.txn.SetView(store.ViewStream)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.slot != int(s) {
		f.slot, f.db, f.hash = int(s), 0, 0
	}
	if selectNonEmpty(&f.txn, s, f.db) {
		size = f.advance(s)
		f.recopy = 2 * len(f.stale)
		return size, false
	}
	f.db = f.store.Databases()
	size = f.copyStale()
	if len(f.stale) > 0 {
		return size, false
	}
	f.slot = -1
	f.copied.Add(s)
	return size, true
}

// advance moves the cursor within the selected database.
func (f *feed) advance(s slot.Slot) (size int64) {
	if db := f.txn.DB(); db != f.db {
		f.db, f.hash = db, 0
	}
	f.usedDBs[f.db] = true
	f.entries = f.entries[:0]
	var total int64
	next := f.txn.WalkSlot(s, f.hash, stepKeys, func(e store.Entry) {
		if hash := f.store.SpotOf(e.Key()).Hash; hash >= f.hash && !f.isStale(e.Key()) {
			f.entries = append(f.entries, hashedEntry{e, hash})
			total += e.MemoryUsage() + e.SavedBytes()
		}
	})
	defer clear(f.entries)
	if total > frameBytes { // the step will end early, and the walk's order is only approximate
		slices.SortFunc(f.entries, func(a, b hashedEntry) int { return cmp.Compare(a.hash, b.hash) })
	}
	for i, e := range f.entries {
		if size > frameBytes && e.hash != f.entries[i-1].hash {
			next = e.hash
			break
		}
		size += f.copyEntry(e.Entry)
	}
	f.hash = next
	if next == 0 {
		f.db++
	}
	return size
}

// copyStale replaces stale keys at the target. If clients make keys stale faster than that, it finishes in one step.
func (f *feed) copyStale() (size int64) {
	keys := 0
	for name := range f.stale {
		if f.recopy > 0 && (keys == stepKeys || size > frameBytes) {
			break
		}
		key := []byte(name)
		for db := range f.store.Databases() {
			if f.usedDBs[db] {
				f.addCopy(db, []byte("UNLINK"), key)
			}
			f.txn.SelectDB(db)
			if e, ok := f.txn.Lookup(key, store.NoTouch|store.NoStats); ok {
				f.usedDBs[db] = true
				size += f.copyEntry(e)
			}
		}
		delete(f.stale, name)
		keys, f.recopy = keys+1, f.recopy-1
	}
	return size
}

// copyEntry returns the uncompressed size of the key.
func (f *feed) copyEntry(e store.Entry) (size int64) {
	size = e.MemoryUsage()
	r := &f.record
	*r = record{e.Key(), e.Value(), e.ExpireAt(), e.Blessed()}
	if r.UncompressedBytes() <= value.PieceBytes {
		_ = r.encode(&f.encoder) // its Emit cannot fail
	} else {
		f.chunks = append(f.chunks, chunk{db: f.txn.DB(), large: r.clone()})
	}
	*r = record{}
	last := &f.chunks[len(f.chunks)-1]
	last.keys, last.size = last.keys+1, last.size+size
	return size + e.SavedBytes()
}

// clone returns a record that is valid without the stripe, until release. Collections are copied on write.
func (r *record) clone() *record {
	c := *r
	c.key, c.Payload = bytes.Clone(r.key), bytes.Clone(r.Payload)
	if r.Object != nil {
		c.Object = r.Object.Clone()
	}
	return &c
}

func (r *record) release() {
	if r != nil {
		value.Release(r.Object)
	}
}

// parseCommand returns the first command of b and its length, which is 0 if b does not begin with one. It reuses argv.
func parseCommand(b []byte, argv [][]byte) ([][]byte, int) {
	args, n := resp.Whole(b, argv[:0], noLimits)
	if n == 0 && len(b) > 0 && b[0] == '*' {
		var p resp.Parser
		args, n, _ = p.Next(b, argv, noLimits)
	}
	if len(args) == 0 {
		return args, 0
	}
	return args, n
}
