package migrate

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

// Ledger is the migration state that a shard replicates and persists with its data: the slot marks, the unconfirmed keys,
// the slots in atomic migration and the receipts.
//
// A key is unconfirmed from just before MIGRATE sends it until the source deletes it in favour of the target's copy. If the
// transfer is interrupted the key stays unconfirmed, because the target may hold a copy that goes stale. The source then remains
// responsible for the name even after the key is deleted or expires: it does not redirect clients to the target, it lists the name
// among the slot's keys, and the next MIGRATE overwrites or deletes the target's copy.
//
// Any goroutine may call any method.
type Ledger struct {
	self     func() string
	journal  func(*journal.Effects)
	transit  atomic.Pointer[topology.Transit]  // nil: empty
	receipts atomic.Pointer[topology.Receipts] // nil: empty

	mu     sync.Mutex // taken after stripes and before the stream's lock
	writer string     // the primary that last changed keys
	keys   map[slot.Slot]map[dbKey]struct{}
	groups *slot.Groups
	marks  topology.Marks // last written by this node; zero on a replica
}

type dbKey struct {
	db   int
	name string
}

// NewLedger returns an empty Ledger. self returns this node's id; journal appends to the replication stream.
func NewLedger(self func() string, journal func(*journal.Effects)) *Ledger {
	return &Ledger{self: self, journal: journal, keys: map[slot.Slot]map[dbKey]struct{}{}}
}

// Unconfirmed reports whether a migration target may hold a stale copy of key.
func (l *Ledger) Unconfirmed(db int, key []byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ok := l.keys[l.groups.Of(key)][dbKey{db, string(key)}]
	return ok
}

// Len returns the number of unconfirmed keys.
func (l *Ledger) Len() (n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, keys := range l.keys {
		n += int64(len(keys))
	}
	return n
}

// Tombstones returns the unconfirmed keys of s that no longer exist in t's database. REQUIRES: t holds the slot's stripe.
func (l *Ledger) Tombstones(t *store.Txn, s slot.Slot) (names [][]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer t.SetView(t.View())
	t.SetView(store.ViewStream) // the store still lists an expired key until it is removed
	for key := range l.keys[s] {
		if name := []byte(key.name); key.db == t.DB() && !t.Exists(name) {
			names = append(names, name)
		}
	}
	return names
}

// Apply applies a record from the primary or from disk. It returns the record's marks, or nil if there are none.
func (l *Ledger) Apply(encoded []byte) (*topology.Marks, error) {
	r, marks, err := decode(encoded)
	if err != nil {
		return nil, err
	}
	if r.Transit != nil {
		t, err := r.Transit.decode()
		if err != nil {
			return nil, err
		}
		l.transit.Store(t)
	}
	if r.Receipts != nil {
		receipts, err := r.Receipts.decode()
		if err != nil {
			return nil, err
		}
		l.receipts.Store(receipts)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.applyLocked(&r)
	return marks, nil
}

func (l *Ledger) applyLocked(r *record) {
	if r.Reset || len(r.Add)+len(r.Remove)+len(r.AddIn)+len(r.RemoveIn) > 0 {
		l.writer = r.Writer
	}
	if r.Reset {
		clear(l.keys)
	}
	l.changeLocked(0, r.Add, r.Remove)
	for db, keys := range r.AddIn {
		l.changeLocked(db, keys, nil)
	}
	for db, keys := range r.RemoveIn {
		l.changeLocked(db, nil, keys)
	}
}

func (l *Ledger) changeLocked(db int, add, remove [][]byte) {
	for _, key := range add {
		s := l.groups.Of(key)
		if l.keys[s] == nil {
			l.keys[s] = make(map[dbKey]struct{})
		}
		l.keys[s][dbKey{db, string(key)}] = struct{}{}
	}
	for _, key := range remove {
		s := l.groups.Of(key)
		delete(l.keys[s], dbKey{db, string(key)})
		if len(l.keys[s]) == 0 {
			delete(l.keys, s)
		}
	}
}

// SetGroups sets the key groups that decide the slots of the unconfirmed keys.
func (l *Ledger) SetGroups(g *slot.Groups) {
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.keys
	l.groups, l.keys = g, map[slot.Slot]map[dbKey]struct{}{}
	for _, keys := range old {
		for key := range keys {
			l.changeLocked(key.db, [][]byte{[]byte(key.name)}, nil)
		}
	}
}

// Clear forgets all unconfirmed keys on this node only.
func (l *Ledger) Clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.keys)
}

// Snapshot returns the whole state as one record, or nil if it is empty.
// REQUIRES: all stripes are held, and the snapshot's stream offset has been read already (marks are written without stripes).
func (l *Ledger) Snapshot() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := record{Writer: l.writer, Reset: true}.withKeys(l.namesLocked(everySlot), nil)
	if t := l.Transit(); !t.Incoming.Empty() || !t.Outgoing.Empty() {
		r.Transit = encodeTransit(t)
	}
	if receipts := l.Receipts(); len(receipts.From) > 0 {
		r.Receipts = encodeReceipts(receipts)
	}
	if len(l.marks.Open) > 0 {
		r.Writer, r.Marks = l.marks.Primary.String(), encodeMarks(&l.marks)
	} else if len(l.keys) == 0 && r.Transit == nil && r.Receipts == nil {
		return nil
	}
	return r.encode()
}

func everySlot(slot.Slot) bool { return true }

func (l *Ledger) namesLocked(in func(slot.Slot) bool) keyNames {
	names := keyNames{}
	for s, keys := range l.keys {
		if in(s) {
			for key := range keys {
				names[key.db] = append(names[key.db], []byte(key.name))
			}
		}
	}
	return names
}

// WriteMarks sends a primary's marks to its replicas if they have changed, and reports whether they had. The append-only file
// does not need them: each node keeps its marks in its cluster state file.
func (l *Ledger) WriteMarks(v *topology.View) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.Equal(v.OpenSlots, l.marks.Open) {
		return false
	}
	l.marks = topology.Marks{Primary: v.Self, Shard: v.Shard, MapVersion: v.SlotVer, Open: v.OpenSlots}
	l.writeLocked(&record{Writer: v.Self.String(), Marks: encodeMarks(&l.marks)}, journal.ToAOF)
	return true
}

// Demote forgets which marks were written, so that this node writes them again if it is promoted.
func (l *Ledger) Demote() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.marks = topology.Marks{}
}

// Maintain takes over the keys that an earlier primary left, and drops those of slots that have gone to another shard.
// REQUIRES: this node is a primary, writes are not paused, and a stripe is held so that no snapshot begins.
func (l *Ledger) Maintain(gone func(slot.Slot) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.adoptLocked()
	if names := l.namesLocked(gone); len(names) > 0 {
		l.writeLocked(record{Writer: l.self()}.withKeys(nil, names), 0)
	}
}

// adoptLocked restates inherited keys under this node's id, because a replica of release 0.11.0 otherwise drops them.
func (l *Ledger) adoptLocked() {
	if self := l.self(); l.writer != self && len(l.keys) > 0 {
		l.writeLocked(record{Writer: self, Reset: true}.withKeys(l.namesLocked(everySlot), nil), 0)
	}
}

// begin logs keys that are about to be sent. It writes to the stream directly: inside a transaction the caller's effects would
// be appended only after the transfer. REQUIRES: the keys' stripes are held.
func (l *Ledger) begin(db int, keys [][]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.adoptLocked()
	l.writeLocked(record{Writer: l.self()}.withKeys(keyNames{db: keys}, nil), 0)
}

// settle logs the outcome of a transfer in the same unit as the deletion of the keys. A replica that applied only the deletion
// would take the keys for tombstones and delete the target's copies. pending is restated because a transaction that migrates a key
// twice has both begin records ahead of both outcomes.
func (l *Ledger) settle(c *command.Ctx, settled, pending [][]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.adoptLocked()
	r := record{Writer: l.self()}.withKeys(keyNames{c.Txn.DB(): pending}, keyNames{c.Txn.DB(): settled})
	l.applyLocked(r)
	c.PropagateAs(rdb.MigrationCommand(r.encode())...)
}

// DiscardCopy reports whether a key that another node sends here is the stale copy of an unconfirmed key, on its way back after
// an abandoned migration. The sender deletes that copy, so the key is settled.
func (l *Ledger) DiscardCopy(c *command.Ctx, key []byte) bool {
	if !l.Unconfirmed(c.Txn.DB(), key) {
		return false
	}
	l.settle(c, [][]byte{key}, nil)
	return true
}

func (l *Ledger) writeLocked(r *record, withhold journal.Targets) {
	l.applyLocked(r)
	e := journal.Effects{Withhold: withhold}
	e.Append(0, rdb.MigrationCommand(r.encode())...)
	l.journal(&e)
}

// UnconfirmedIn returns the unconfirmed keys of a slot in one database.
func (l *Ledger) UnconfirmedIn(db int, s slot.Slot) (names [][]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key := range l.keys[s] {
		if key.db == db {
			names = append(names, []byte(key.name))
		}
	}
	return names
}
