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
	// A batch is sent when it holds insertBatchBytes, and an inserter has insertBatches of them. A key that exceeds maxBatchedBytes with
	// its value joins no batch. With their spare capacity, the batches of a load take less than 512 KB per inserter.
	insertBatchBytes = 48 << 10
	maxBatchedBytes  = 16 << 10
	insertBatches    = 3
	// keysPerLock bounds how long an inserter keeps a stripe from the clients that read the old data during a full sync.
	keysPerLock = 64
)

// inserters stores the keys of one load on several goroutines, while the load's goroutine decodes. That goroutine calls all methods.
//
// One inserter gets all keys of a stripe, in the order of the file. The result is therefore that of a serial load, also if a key repeats.
type inserters struct {
	all    []*inserter
	direct keyWriter // for the keys that join no batch
	failed atomic.Bool
}

// inserter is one goroutine with its batches.
type inserter struct {
	filling *keyBatch // owned by the load's goroutine; may be nil
	full    chan *keyBatch
	empty   chan *keyBatch
	pending sync.WaitGroup // counts the batches that are sent and not yet stored
	writer  keyWriter      // owned by the inserter's goroutine while a batch is pending
}

// placedRecord is a key's record with its place in the store.
type placedRecord struct {
	rdb.Record
	spot   store.Spot
	groups *slot.Groups // those that gave spot
}

// keyBatch is a copy of some records. It owns their objects.
type keyBatch struct {
	records []placedRecord
	text    []byte // the keys and payloads of records; it never grows
	bytes   int
}

// startInserters starts count goroutines. With none, the load's goroutine stores each key itself. The caller must call stop.
func startInserters(s *store.Store, nowMs int64, o *LoadOptions, count int) *inserters {
	in := new(inserters)
	in.direct = keyWriter{store: s, nowMs: nowMs, lfu: o.Policy.LFU(), merge: o.Merge, failed: &in.failed}
	for range min(count, maxInserters) {
		w := &inserter{full: make(chan *keyBatch, insertBatches), empty: make(chan *keyBatch, insertBatches), writer: in.direct}
		for range insertBatches {
			w.empty <- new(keyBatch)
		}
		in.all = append(in.all, w)
		go w.run()
	}
	return in
}

// add stores a record now or later. rec need not stay valid.
func (in *inserters) add(rec *placedRecord) {
	var w *inserter
	if len(in.all) > 0 {
		w = in.all[in.direct.store.Stripe(rec.spot.Slot)%len(in.all)]
		if size, ok := batchedSize(rec); ok {
			w.add(rec, size)
			return
		}
		w.send()
		w.pending.Wait() // for an earlier record of the same key
	}
	in.direct.write(unsafe.Slice(rec, 1))
}

// batchedSize returns the memory that rec takes in a batch, and whether it may join one. The reader frees a staged collection at its
// next call unless the store has it by then.
func batchedSize(rec *placedRecord) (size int, ok bool) {
	size = int(unsafe.Sizeof(*rec)) + len(rec.Key) + len(rec.Value.Payload)
	if o := rec.Value.Object; o != nil {
		if blocks := value.Blocks(o); blocks != nil && blocks.Owner().Staged() {
			return 0, false
		}
		size += int(o.MemBytes())
	}
	return size, size <= maxBatchedBytes
}

// wait returns when every added record is stored. Its error names the first key of the file that was repeated.
func (in *inserters) wait() error {
	for _, w := range in.all {
		w.send()
	}
	first := in.direct.repeated
	for _, w := range in.all {
		w.pending.Wait()
		if r := w.writer.repeated; r != nil && (first == nil || r.Offset < first.Offset) {
			first = r
		}
	}
	if first == nil {
		return nil
	}
	return damaged(fmt.Errorf("RDB has duplicated key '%s' in DB %d (RDB offset %d)", first.Key, first.DB, first.Offset))
}

// stop is wait, and then ends the goroutines.
func (in *inserters) stop() error {
	err := in.wait()
	for _, w := range in.all {
		close(w.full)
	}
	return err
}

func (w *inserter) add(rec *placedRecord, size int) {
	if w.filling == nil {
		if w.filling = <-w.empty; w.filling.text == nil {
			w.filling.text = make([]byte, 0, insertBatchBytes+maxBatchedBytes)
		}
	}
	b := w.filling
	b.records = append(b.records, *rec)
	kept := &b.records[len(b.records)-1]
	kept.Key, kept.Value.Payload = b.keep(rec.Key), b.keep(rec.Value.Payload)
	if b.bytes += size; b.bytes >= insertBatchBytes {
		w.send()
	}
}

func (b *keyBatch) keep(text []byte) []byte {
	from := len(b.text)
	b.text = append(b.text, text...)
	return slices.Clip(b.text[from:])
}

func (w *inserter) send() {
	if w.filling != nil {
		w.pending.Add(1)
		w.full <- w.filling
		w.filling = nil
	}
}

func (w *inserter) run() {
	for b := range w.full {
		for records := range slices.Chunk(b.records, keysPerLock) {
			w.writer.write(records)
		}
		clear(b.records)
		b.records, b.text, b.bytes = b.records[:0], b.text[:0], 0
		w.empty <- b
		w.pending.Done()
	}
}

// keyWriter stores records on one goroutine.
type keyWriter struct {
	// Immutable.
	store      *store.Store
	nowMs      int64
	lfu, merge bool
	failed     *atomic.Bool // set with repeated

	txn      store.Txn
	repeated *rdb.Record // the first record whose key existed, without its value
}

// write stores records. Neighbours of one stripe share a transaction.
func (k *keyWriter) write(records []placedRecord) {
	t := &k.txn
	for i := range records {
		rec := &records[i]
		if t.Open() && (rec.groups != k.store.Groups() || !t.Holds(rec.spot.Slot)) {
			t.End()
		}
		if !t.Open() {
			t.BeginKey(k.store, k.nowMs, rec.Key)
			t.SetView(store.ViewStream)
		}
		if rec.groups == k.store.Groups() {
			t.Know(rec.Key, rec.spot)
		}
		t.SelectDB(rec.DB)
		if rec.Insert(t, k.lfu) && !k.merge && k.repeated == nil {
			k.repeated = &rdb.Record{Key: slices.Clone(rec.Key), DB: rec.DB, Offset: rec.Offset}
			k.failed.Store(true)
		}
	}
	t.End()
}
