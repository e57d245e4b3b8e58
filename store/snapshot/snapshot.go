// Package snapshot reads the whole keyspace as it was at one instant while clients go on
// changing it: BGSAVE, the rewrite of the append-only file and full syncs of replicas are
// made from it. The store package makes the cut and tells it apart; this package copies
// entries out in short lock holds and hands them to readers in batches. It must not know in
// which format they are written, nor to where.
//
// # How it goes
//
// Source.Begin locks all stripes for a moment: the cut. There the caller's function runs, which
// notes the replication offset that belongs to the data. Then readers join (Stream), and one
// goroutine of the caller's choice calls Run, which walks a few slots at a time; the readers take
// batches with Next, each in a goroutine of its own. Run must be called for every Snapshot
// that Begin returned, also to abandon one (Abort, then Run). Read does all that for one reader.
//
// With Options.Lockstep Read needs no second goroutine: Next walks until a batch is full. On
// two cores that event loops and their clients want for themselves, two goroutines that take
// turns cost more than they gain: each turn wakes a thread, and two threads compete with the loops.
// There even one thread is one too many: what a reader does in Stream.Write is done by the event loops themselves, in steps
// of 50 µs between their rounds (Gaps), and only the output is written by the reader's goroutine.
//
// # Pre-images
//
// Before a client changes an entry the walk has not reached, the store hands its old image to
// us (store.Sink). It goes into a batch beside the walk's own; order does not matter,
// because every entry of the cut comes exactly once, by one way or the other. So an image need
// not wait for the walk to reach its slot: full batches of images are passed on before each
// step of the walk, and what is held is only what the readers could not yet take. A batch copies keys and
// small values. It borrows large values and clones collections. Expiry updates and most
// deletions produce no image: the store retains the old state for the walk.
//
// # Bounds
//
// Options.MaxPreImageBytes bounds the extra memory of a snapshot (memory.go). Near the bound, what
// is held goes to the readers before anything else, and Pressure tells them to spill their output.
// At the bound, Source.Throttle makes writers wait until the readers have caught up. The
// snapshot aborts only if its readers stop altogether (ErrStalled). The largest value does not count
// against the bound. Besides, each reader's queue holds at most queueBatches batches of about
// walkBatchBytes; behind one that is larger than all those the walk waits.
//
// # Locks
//
// The walk holds one stripe's lock per step, for at most holdEntries looked at or holdBytes copied.
// A pre-image is added under its stripe's lock and then a shard's, under which come only free.mu, ready.mu
// and the locks of the store's pool. meter.mu is taken under a stripe's lock.
package snapshot

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

const (
	// holdEntries and holdBytes bound one lock hold of the walk: some tens of microseconds.
	holdEntries = 256
	holdBytes   = 64 << 10

	walkBatchBytes  = 256 << 10
	imageBatchBytes = 16 << 10
	// smallBatchBytes is the room of a batch of pre-images under a small bound, or if it begins with a shared value.
	smallBatchBytes = 2 << 10

	// backlogBytes is how much deleted data may wait for the walk to reach its stripe.
	backlogBytes = 1 << 20

	// queueBatches bounds what the walk is ahead of a reader.
	queueBatches = 8

	// shards divide the writers that hand over pre-images.
	shards = 16

	// shareBytes is about what the store needs to track one loan or clone.
	shareBytes = 128
)

// PreImageBound is the usual Options.MaxPreImageBytes for so many bytes of data: a tenth of them, and 256 MiB at least.
func PreImageBound(dataBytes int64) int64 { return max(256<<20, dataBytes/10) }

var (
	// ErrNoReader aborts a snapshot that all readers have left, or that none has joined.
	ErrNoReader = errors.New("no reader is left")
	// ErrStarted refuses a reader that comes after Run has begun.
	ErrStarted = errors.New("the snapshot is already being read")
)

// Options are fixed for one snapshot.
type Options struct {
	// MaxPreImageBytes bounds the memory held for old images of changed entries; 0 means
	// PreImageBound of what the store holds at the cut.
	MaxPreImageBytes int64
	// Lockstep has the reader that Read runs walk itself, whenever it asks for a batch, so that a
	// snapshot keeps one core busy, not two, and wakes no second thread for each batch; and event loops help in
	// their Gaps. It means nothing to Run.
	Lockstep bool
	// StallTimeout is how long writers wait for readers that make no progress at all; 0 means a minute.
	StallTimeout time.Duration
}

// Snapshot is one point-in-time reading of the keyspace.
type Snapshot struct {
	// Immutable after Begin.
	sn        *store.Snapshot
	databases int
	keysTotal int64
	maxHeld   int64
	aborted   chan struct{} // closed by Abort
	lockstep  bool
	source    *Source

	stallTimeout time.Duration

	// Owned by whoever walks: Run, or the reader in lockstep.
	readers []*Stream // scratch of pass
	errand  *errand   // in which the reader walks; may be nil
	yielder *yielder  // of a background thread that walks; may be nil
	walk    struct {
		lanes lanes
		batch *Batch // being filled; may be nil

		drained bool // the last step emitted a backlog of deleted entries
	}

	shard [shards]shard

	ready struct {
		sync.Mutex
		batches []*Batch // full batches of pre-images, to be passed on
	}
	free struct {
		sync.Mutex
		batches []*Batch // for reuse
		bytes   int      // for which they were made; at most freeBytes
	}

	streams struct {
		sync.Mutex
		all     []*Stream
		started bool
	}

	abort struct {
		sync.Once
		reason error // written before aborted is closed, read after
	}

	// Counters, any goroutine.
	keysDone  atomic.Int64
	bytesDone atomic.Int64
	slotsDone atomic.Int64
	images    atomic.Int64 // pre-images so far
	over      atomic.Bool  // Run has returned

	meter meter
}

// shard is where writers of some slots collect pre-images.
type shard struct {
	mu    sync.Mutex
	batch *Batch // guarded by mu; nil when empty
	_     [48]byte
}

// Keys is how many keys database db had at the cut, and Expires how many of them expire.
func (sp *Snapshot) Keys(db int) int64    { return sp.sn.Keys(db) }
func (sp *Snapshot) Expires(db int) int64 { return sp.sn.Expires(db) }

// Content is what the store may have held at the cut.
func (sp *Snapshot) Content() store.Content { return sp.sn.Content() }

// Progress is how far a snapshot is.
type Progress struct {
	KeysDone, KeysTotal int64 // passed to the readers, and at the cut
	Bytes               int64 // keys and values passed on
	SlotsDone           int64
	PreImages           int64 // entries that writers handed over
	PreImageBytes       int64 // extra memory now, which Options.MaxPreImageBytes bounds
	PreImageBytesPeak   int64
	DetachedBytes       int64 // kept by the store: deleted and flushed entries not yet walked
}

// Progress may be called by any goroutine, also after the end.
func (sp *Snapshot) Progress() Progress {
	p := Progress{
		KeysDone: sp.keysDone.Load(), KeysTotal: sp.keysTotal,
		Bytes: sp.bytesDone.Load(), SlotsDone: sp.slotsDone.Load(),
		PreImages: sp.images.Load(), PreImageBytesPeak: sp.meter.peak.Load(),
	}
	if !sp.over.Load() {
		p.PreImageBytes, p.DetachedBytes = sp.usage().extra(), sp.sn.HeldBytes()
	}
	return p
}

// Abort ends the snapshot early: Run and all Nexts return reason. Any goroutine may call it;
// only the first reason counts, and none after the end.
func (sp *Snapshot) Abort(reason error) {
	sp.abort.Do(func() {
		sp.abort.reason = reason
		close(sp.aborted) // before any entry is lost, so that next cannot report a complete snapshot
		sp.sn.Abort()
		sp.closeMeter()
	})
}

// AwaitAbort returns the reason of an abort, even while the readers are blocked. It returns nil if done is closed without one.
func (sp *Snapshot) AwaitAbort(done <-chan struct{}) error {
	select {
	case <-sp.aborted:
	case <-done:
	}
	return sp.reason()
}

// reason is why the snapshot was aborted, or nil.
func (sp *Snapshot) reason() error {
	select {
	case <-sp.aborted:
		return sp.abort.reason
	default:
		return nil
	}
}

// Run walks the keyspace and returns when every reader that stayed has been passed every
// batch, or with the reason why not. It calls no one but the store; it blocks while a reader's
// queue is full. After it no lock is taken and no memory held for the snapshot, except the
// batches in queues.
func (sp *Snapshot) Run(ctx context.Context) error {
	sp.start()
	stop := context.AfterFunc(ctx, func() { sp.Abort(context.Cause(ctx)) })
	err := sp.passAll()
	stop()
	return sp.end(err)
}

// start keeps further readers away.
func (sp *Snapshot) start() {
	sp.streams.Lock()
	sp.streams.started = true
	sp.streams.Unlock()
}

// end gives everything back after a walk that ended with err, and returns how the snapshot ended.
func (sp *Snapshot) end(err error) error {
	if err != nil {
		sp.Abort(err)
	}
	sp.abort.Do(func() {}) // from here on Abort comes too late
	err = sp.reason()
	sp.closeMeter()
	sp.sn.End()
	sp.streams.Lock()
	for _, st := range sp.streams.all {
		close(st.queue)
	}
	sp.streams.Unlock()
	sp.walk.batch.releaseObjects()
	sp.dropImages()
	sp.over.Store(true)
	sp.source.ended()
	return err
}

// passAll passes on everything there is.
func (sp *Snapshot) passAll() error {
	for {
		b, err := sp.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = sp.pass(b)
		}
		if err != nil {
			return err
		}
	}
}

// next returns the next batch: of pre-images, if one is full, else of what the walk finds now. The error is io.EOF after the
// last one, or the reason of an abort.
func (sp *Snapshot) next() (*Batch, error) {
	w := &sp.walk
	for {
		if err := sp.reason(); err != nil {
			return nil, err
		}
		if b := sp.takeReady(); b != nil {
			return sp.counted(b), nil
		}
		if w.lanes.finished() {
			break
		}
		if w.batch == nil {
			w.batch = sp.take(walkBatchBytes)
		}
		var sl slot.Slot
		if sl, w.drained = sp.backlog(); w.drained {
			pos := store.DrainPos()
			sp.step(sl, &pos)
		} else if sp.level() == throttled && sp.collect() {
			continue
		} else if sp.step(w.lanes.next()) {
			sp.slotsDone.Add(1)
			w.lanes.slotDone()
		}
		sp.errand.rest()
		sp.yielder.offer()
		if w.lanes.finished() {
			sp.collect()
		}
		if b := w.batch; b.bytes()+b.pinned >= walkBatchBytes-holdBytes {
			w.batch = nil
			return sp.counted(b), nil
		}
	}
	if b := w.batch; b != nil && b.Len() > 0 {
		w.batch = nil
		return sp.counted(b), nil
	}
	if err := sp.reason(); err != nil {
		return nil, err
	}
	return nil, io.EOF
}

// backlog returns where deleted entries wait that should go before the rest of the walk. The walk frees only those of the stripes
// that it is in, and stays in them for long if a slot is large or the store has no slots. So even without memory pressure,
// a backlog above backlogBytes gets every other step.
func (sp *Snapshot) backlog() (slot.Slot, bool) {
	if sp.level() == relaxed && (sp.walk.drained || sp.sn.Retained().Entries <= backlogBytes) {
		return 0, false
	}
	return sp.sn.Backlog()
}

// step walks on a little and reports whether the slot is done. An event loop that does it is not held up: neither by another
// who has the stripe, nor by a large value.
func (sp *Snapshot) step(sl slot.Slot, pos *store.WalkPos) (done bool) {
	if sp.errand == nil {
		return sp.sn.Walk(sl, pos, holdEntries, holdBytes, sp.walk.batch.addWalked)
	}
	done, brief := sp.sn.WalkBriefly(sl, pos, holdEntries, holdBytes, sp.walk.batch.addWalked)
	if !brief {
		done, *pos = sp.stepAside(sl, *pos)
	}
	return done
}

func (sp *Snapshot) stepAside(sl slot.Slot, pos store.WalkPos) (done bool, next store.WalkPos) {
	sp.errand.do(func() { done = sp.sn.Walk(sl, &pos, holdEntries, holdBytes, sp.walk.batch.addWalked) })
	return done, pos
}

// collect makes the partly filled batches of pre-images ready, and reports whether there were any. Once every slot is done,
// these are the last: they came under the locks that the walk has held since.
func (sp *Snapshot) collect() (found bool) {
	for i := range sp.shard {
		sh := &sp.shard[i]
		sh.mu.Lock()
		if sh.batch != nil {
			sp.makeReady(sh.batch)
			sh.batch, found = nil, true
		}
		sh.mu.Unlock()
	}
	return found
}

// takeReady returns a batch of pre-images that is full, or nil.
func (sp *Snapshot) takeReady() *Batch {
	sp.ready.Lock()
	defer sp.ready.Unlock()
	if len(sp.ready.batches) == 0 {
		return nil
	}
	b := sp.ready.batches[0]
	sp.ready.batches = sp.ready.batches[1:]
	return b
}

// counted is b, which is on its way to the readers.
func (sp *Snapshot) counted(b *Batch) *Batch {
	sp.keysDone.Add(int64(len(b.items)))
	sp.bytesDone.Add(b.payloadBytes())
	return b
}

func (sp *Snapshot) makeReady(b *Batch) {
	sp.ready.Lock()
	sp.ready.batches = append(sp.ready.batches, b)
	sp.ready.Unlock()
}

// pass gives b to every reader, waiting where a queue is full.
func (sp *Snapshot) pass(b *Batch) error {
	sp.streams.Lock()
	readers := append(sp.readers[:0], sp.streams.all...)
	sp.streams.Unlock()
	sp.readers = readers
	if len(readers) == 0 {
		b.releaseObjects()
		return ErrNoReader
	}
	b.refs.Store(int32(len(readers)))
	var taken chan struct{}
	if b.payloadBytes() > queueBatches*walkBatchBytes { // a full queue by itself
		taken = make(chan struct{})
	}
	b.taken = taken
	for i, st := range readers {
		select {
		case st.queue <- b:
			if st.hasLeft() {
				st.discard() // Close may have looked into the queue before b came
			}
		case <-st.left:
			b.release()
		case <-sp.aborted:
			for range readers[i:] {
				b.release()
			}
			return sp.abort.reason
		}
	}
	if taken != nil {
		select {
		case <-taken:
		case <-sp.aborted:
			return sp.abort.reason
		}
	}
	return nil
}

// dropImages forgets what an aborted walk has not passed on.
func (sp *Snapshot) dropImages() {
	sp.ready.Lock()
	for _, b := range sp.ready.batches {
		b.releaseObjects()
	}
	sp.ready.batches = nil
	sp.ready.Unlock()
	for i := range sp.shard {
		sh := &sp.shard[i]
		sh.mu.Lock()
		sh.batch.releaseObjects()
		sh.batch = nil
		sh.mu.Unlock()
	}
}

// sink is the Snapshot as the store sees it.
type sink struct{ *Snapshot }

// MaxNoteBytes implements store.Meter. Notes are not freed before the end, so they must leave room for pre-images.
func (k sink) MaxNoteBytes() int64 { return k.maxHeld / 2 }

// MemoryChanged implements store.Meter.
func (k sink) MemoryChanged() { k.measure() }

// PreImage keeps an entry that is about to change. It runs under a stripe's lock.
func (k sink) PreImage(img *store.Image) {
	sp := k.Snapshot
	if sp.reason() != nil {
		value.Release(img.Object)
		return
	}
	loan, lent := img.Borrow()
	// No reader can take what waits in a shard for more, so all shards together keep about a quarter of the bound at most.
	share := min(holdBytes, sp.maxHeld/4/shards)
	sh := &sp.shard[img.Slot%shards]
	sh.mu.Lock()
	b := sh.batch
	if b != nil && !b.fits(img, lent) {
		sp.makeReady(b)
		b = nil
	}
	if b == nil {
		room := imageBatchBytes
		if lent || img.Object != nil || share < 2*imageBatchBytes {
			room = smallBatchBytes
		}
		b = sp.take(room)
	}
	b.add(img, loan, lent)
	b.charge()
	if sh.batch = b; b.bytes()+b.pinned >= share {
		sp.makeReady(b)
		sh.batch = nil
	}
	sh.mu.Unlock()
	sp.images.Add(1)
	if sp.reason() != nil { // aborted since the first check, possibly after the last dropImages
		sp.dropImages()
	}
}
