package persist

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

const (
	// maxInserters is more than one decoding goroutine can keep busy.
	maxInserters = 16
	// A batch is sent when it holds insertBatchBytes. A key that exceeds maxBatchedBytes with its value joins no batch.
	insertBatchBytes = 48 << 10
	maxBatchedBytes  = 128 << 10
	// insertBatches is divided among the inserters. It bounds the queued keys to 8.5 MB, and to 2.5 MB if values are small. Spare
	// capacity can double that. Shorter queues run empty while a sleeping thread wakes up.
	insertBatches = 3 * maxInserters
	// keysPerLock bounds how long an inserter keeps a stripe from the clients that read the old data during a full sync.
	keysPerLock = 64
)

// InsertOptions say how Inserters store keys.
type InsertOptions struct {
	Now    func() int64 // Unix time in milliseconds; any goroutine may call it
	LFU    bool         // see rdb.Record.Insert
	Merge  bool         // a key may replace an existing one
	Shadow bool         // the keys go to the shadow databases
}

// Inserters stores the keys of one load on several goroutines, while the load's goroutine decodes. That goroutine calls all methods.
//
// One inserter gets all keys of a stripe, in the order of the file. The result is therefore that of a serial load, also if a key repeats.
type Inserters struct {
	store   *store.Store
	all     []*inserter     // a single one stores each key at once, on the load's goroutine
	current [1]placedRecord // scratch of Add
	failed  atomic.Bool
}

// inserter is one goroutine with its batches. The load's goroutine owns the fields, except writer while a batch is pending.
type inserter struct {
	filling *keyBatch      // may be nil
	full    chan *keyBatch // nil while the goroutine is not running
	empty   chan *keyBatch
	pending sync.WaitGroup // counts the batches that are sent and not yet stored
	writer  keyWriter
}

// placedRecord is a key's record with its place in the store.
type placedRecord struct {
	rdb.Record
	spot   store.Spot
	groups *slot.Groups // the key groups used to compute spot
}

// keyBatch is a copy of some records. It owns their objects.
type keyBatch struct {
	records []placedRecord
	text    []byte // the keys and payloads of records; when it grows, the earlier records keep the old array
	bytes   int
}

// NewInserters returns one inserter for each processor. The caller must call Wait after the last Add.
func NewInserters(s *store.Store, o InsertOptions) *Inserters { return newInserters(s, o, processors) }

func newInserters(s *store.Store, o InsertOptions, count int) *Inserters {
	in := &Inserters{store: s}
	count = min(count, maxInserters)
	for range count {
		w := &inserter{empty: make(chan *keyBatch, insertBatches/count), writer: keyWriter{store: s, InsertOptions: o, failed: &in.failed}}
		for range cap(w.empty) {
			w.empty <- new(keyBatch)
		}
		in.all = append(in.all, w)
	}
	return in
}

// Add stores a record of rdb.KindKey now or later, so rec need not stay valid. It returns Wait's error once that is known.
func (in *Inserters) Add(rec *rdb.Record) error {
	placed := &in.current[0]
	placed.Record, placed.groups = *rec, in.store.Groups()
	placed.spot = in.store.SpotOf(rec.Key)
	w := in.all[in.store.Stripe(placed.spot.Slot)%len(in.all)]
	if size := batchedSize(rec); size <= maxBatchedBytes && len(in.all) > 1 {
		w.add(placed, size)
	} else {
		w.finish() // for an earlier record of the same key
		w.writer.write(in.current[:])
	}
	if in.failed.Load() {
		return in.Wait()
	}
	return nil
}

// batchedSize returns the memory that rec takes in a batch. A staged collection never fits, because the reader frees it at its next call
// unless the store has it by then.
func batchedSize(rec *rdb.Record) int {
	size := int(unsafe.Sizeof(placedRecord{})) + len(rec.Key) + len(rec.Value.Payload)
	if o := rec.Value.Object; o != nil {
		if blocks := value.Blocks(o); blocks != nil && blocks.Owner().Staged() {
			return maxBatchedBytes + 1
		}
		size += int(o.MemBytes())
	}
	return size
}

// Wait returns when every added record is stored, and ends the goroutines until Add needs them again. Its error names the first record
// since the last Wait whose key existed.
func (in *Inserters) Wait() error {
	var first *rdb.Record
	for _, w := range in.all {
		w.finish()
		if w.full != nil {
			close(w.full)
			w.full = nil
		}
		if r := w.writer.repeated; r != nil && (first == nil || r.Offset < first.Offset) {
			first = r
		}
		w.writer.repeated = nil
	}
	in.failed.Store(false)
	if first == nil {
		return nil
	}
	return damaged(fmt.Errorf("RDB has duplicated key '%s' in DB %d (RDB offset %d)", first.Key, first.DB, first.Offset))
}

func (w *inserter) add(rec *placedRecord, size int) {
	if w.filling == nil {
		w.filling = <-w.empty
	}
	b := w.filling
	b.records = append(b.records, *rec)
	kept := &b.records[len(b.records)-1]
	kept.Key, kept.Value.Payload = b.keep(rec.Key), b.keep(rec.Value.Payload)
	b.bytes += size
	if b.bytes < insertBatchBytes {
		return
	}
	if w.full == nil {
		w.full = make(chan *keyBatch, cap(w.empty))
		go w.run(w.full)
	}
	w.pending.Add(1)
	w.full <- b
	w.filling = nil
}

func (w *inserter) run(full <-chan *keyBatch) {
	for b := range full {
		b.moveTo(&w.writer)
		w.empty <- b
		w.pending.Done()
	}
}

// finish waits for the sent batches, and stores the partial one on the load's goroutine.
func (w *inserter) finish() {
	w.pending.Wait()
	if w.filling != nil {
		w.filling.moveTo(&w.writer)
	}
}

func (b *keyBatch) keep(text []byte) []byte {
	from := len(b.text)
	b.text = append(b.text, text...)
	return slices.Clip(b.text[from:])
}

func (b *keyBatch) moveTo(k *keyWriter) {
	for records := range slices.Chunk(b.records, keysPerLock) {
		k.write(records)
	}
	clear(b.records)
	b.records, b.text, b.bytes = b.records[:0], b.text[:0], 0
}

// keyWriter stores records on one goroutine at a time.
type keyWriter struct {
	// Immutable.
	InsertOptions
	store  *store.Store
	failed *atomic.Bool // set with repeated

	txn      store.Txn
	repeated *rdb.Record // the first record whose key existed, without its value
}

// write stores records. Neighbours of one stripe share a transaction.
func (k *keyWriter) write(records []placedRecord) {
	t, now := &k.txn, k.Now()
	for i := range records {
		rec := &records[i]
		if t.Open() && (rec.groups != k.store.Groups() || !t.Holds(rec.spot.Slot)) {
			t.End()
		}
		if !t.Open() {
			t.BeginKey(k.store, now, rec.Key)
			t.SetView(store.ViewStream) // an expired key stays until the primary deletes it
		}
		if rec.groups == k.store.Groups() {
			t.Know(rec.Key, rec.spot)
		}
		if k.Shadow {
			t.SelectShadow(rec.DB)
		} else {
			t.SelectDB(rec.DB)
		}
		if rec.Insert(t, k.LFU) && !k.Merge && k.repeated == nil {
			k.repeated = &rdb.Record{Key: slices.Clone(rec.Key), DB: rec.DB, Offset: rec.Offset}
			k.failed.Store(true)
		}
	}
	t.End()
}
