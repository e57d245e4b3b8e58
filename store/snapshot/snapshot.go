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
// goroutine of the caller's choice calls Run, which walks slot by slot; the readers take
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
// us (store.Sink). It is copied into a batch beside the walk's own; order does not matter,
// because every entry of the cut comes exactly once, by one way or the other. So an image need
// not wait for the walk to reach its slot: full batches of images are passed on before each
// step of the walk, and what is held is only what the readers could not yet take.
//
// # Bounds
//
// Options.MaxPreImageBytes bounds the held pre-images. Draining them always goes before
// walking, which is the best that can be done: each byte a reader takes either frees a held
// byte or forestalls one, and only the first is certain. Letting the writer walk its slot
// itself would hold the same bytes in another place. At the bound the
// snapshot aborts; the client never waits and never fails. Besides, each reader's queue holds
// at most queueBatches batches of about walkBatchBytes; behind one that is larger than all those the walk waits.
// What the store keeps of detached tables
// (FLUSHALL) is not new memory and not counted here: see Progress.DetachedBytes.
//
// A large key that is always being written must not make every snapshot fail. So the largest image does not count against the
// bound, and a collection that lives on counts for what its first change copies. What later changes copy of it before a
// reader has it is not counted: its size at most.
//
// # Locks
//
// The walk holds one stripe's lock per step, for at most holdEntries looked at or holdBytes copied
// (one larger value is copied whole). A pre-image is copied under its stripe's lock and then a
// shard's, which nothing else is taken under but free.mu and ready.mu.
package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
	"github.com/sextantdb/sextant/store/value"
)

const (
	// holdEntries and holdBytes bound one lock hold of the walk: some tens of microseconds.
	holdEntries = 256
	holdBytes   = 64 << 10

	walkBatchBytes  = 256 << 10
	imageBatchBytes = 16 << 10

	// queueBatches bounds what the walk is ahead of a reader.
	queueBatches = 8

	// shards divide the writers that hand over pre-images.
	shards = 16

	// firstEditBytes is about what a collection copies when it is first changed after a clone was made: two chunks.
	firstEditBytes = 16 << 10
)

// PreImageBound is the usual Options.MaxPreImageBytes for so many bytes of data: a tenth of them, and 256 MiB at least.
func PreImageBound(dataBytes int64) int64 { return max(256<<20, dataBytes/10) }

var (
	// ErrPreImages aborts a snapshot whose readers are too slow for the writers.
	ErrPreImages = errors.New("copy-on-write memory reached its limit")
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
	ended     func() // told at the end of Run
	gaps      *Gaps  // the Source's

	// Owned by whoever walks: Run, or the reader in lockstep.
	readers []*Stream // scratch of pass
	errand  *errand   // in which the reader walks; may be nil
	walk    struct {
		slot  int           // the next; slot.Count at the end
		pos   store.WalkPos // in it
		batch *Batch        // being filled; may be nil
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
	held      atomic.Int64 // bytes of pre-images not yet taken by all readers
	heldPeak  stat.Level
	largest   stat.Level  // bytes of the largest pre-image so far
	over      atomic.Bool // Run has returned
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

// MayHaveTimedFields reports whether there may be a hash in it with a field that expires.
func (sp *Snapshot) MayHaveTimedFields() bool { return sp.sn.MayHaveTimedFields() }

// Databases is the number of databases.
func (sp *Snapshot) Databases() int { return sp.databases }

// Progress is how far a snapshot is.
type Progress struct {
	KeysDone, KeysTotal int64 // passed to the readers, and at the cut
	Bytes               int64 // keys and values passed on
	SlotsDone           int64
	PreImages           int64 // entries that writers handed over
	PreImageBytes       int64 // held now
	PreImageBytesPeak   int64
	DetachedBytes       int64 // kept by the store: emptied tables not yet walked
}

// Progress may be called by any goroutine, also after the end.
func (sp *Snapshot) Progress() Progress {
	p := Progress{
		KeysDone: sp.keysDone.Load(), KeysTotal: sp.keysTotal,
		Bytes: sp.bytesDone.Load(), SlotsDone: sp.slotsDone.Load(),
		PreImages: sp.images.Load(), PreImageBytes: sp.held.Load(), PreImageBytesPeak: sp.heldPeak.Load(),
	}
	if sp.over.Load() {
		p.PreImageBytes = 0
	} else {
		p.DetachedBytes = sp.sn.HeldBytes()
	}
	return p
}

// Abort ends the snapshot early: Run and all Nexts return reason. Any goroutine may call it;
// only the first reason counts, and none after the end.
func (sp *Snapshot) Abort(reason error) {
	sp.abort.Do(func() {
		sp.abort.reason = reason
		sp.sn.Abort()
		close(sp.aborted)
	})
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
	sp.sn.End()
	sp.streams.Lock()
	for _, st := range sp.streams.all {
		close(st.queue)
	}
	sp.streams.Unlock()
	sp.dropImages()
	sp.over.Store(true)
	sp.ended()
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
		if w.slot == slot.Count {
			break
		}
		if w.batch == nil {
			w.batch = sp.take(walkBatchBytes)
		}
		if sp.step() {
			sp.slotsDone.Add(1)
			w.slot, w.pos = w.slot+1, store.WalkPos{}
		}
		sp.errand.rest()
		if w.slot == slot.Count {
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
	return nil, io.EOF
}

// step walks on a little and reports whether the slot is done. An event loop that does it is not held up: neither by another
// who has the stripe, nor by a large value.
func (sp *Snapshot) step() (done bool) {
	w := &sp.walk
	if sp.errand == nil {
		return sp.sn.Walk(slot.Slot(w.slot), &w.pos, holdEntries, holdBytes, w.batch.add)
	}
	done, brief := sp.sn.WalkBriefly(slot.Slot(w.slot), &w.pos, holdEntries, holdBytes, w.batch.add)
	if !brief {
		done = sp.stepAside()
	}
	return done
}

func (sp *Snapshot) stepAside() (done bool) {
	w := &sp.walk
	sp.errand.do(func() { done = sp.sn.Walk(slot.Slot(w.slot), &w.pos, holdEntries, holdBytes, w.batch.add) })
	return done
}

// collect makes what is left of the pre-images ready. REQUIRES: every slot is done, so that none will come any more; what
// has come is complete, because it came under the locks the walk has held since.
func (sp *Snapshot) collect() {
	for i := range sp.shard {
		sh := &sp.shard[i]
		sh.mu.Lock()
		if sh.batch != nil {
			sp.makeReady(sh.batch)
			sh.batch = nil
		}
		sh.mu.Unlock()
	}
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
	sp.bytesDone.Add(int64(len(b.data)))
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
	if len(b.data) > queueBatches*walkBatchBytes { // a full queue by itself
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
	sp.walk.batch.releaseObjects()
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

// PreImage copies an entry that is about to change. It runs under a stripe's lock.
func (k sink) PreImage(img *store.Image) {
	sp := k.Snapshot
	if sp.reason() != nil {
		value.Release(img.Object)
		return
	}
	sh := &sp.shard[img.Slot%shards]
	sh.mu.Lock()
	b := sh.batch
	if b == nil {
		b = sp.take(imageBatchBytes)
		sh.batch = b
	}
	before := b.bytes()
	b.add(img)
	cost := b.bytes() - before
	if img.Shared {
		cost += min(img.Object.MemBytes(), firstEditBytes)
	} else if img.Object != nil {
		cost += img.Object.MemBytes()
	}
	b.held += cost
	// No reader can take what waits here for more, so all shards together keep a quarter of the bound at most.
	full := b.bytes() >= imageBatchBytes || b.held >= min(walkBatchBytes, sp.maxHeld/4/shards)
	if full {
		sh.batch = nil
	}
	sh.mu.Unlock()
	if full {
		sp.makeReady(b)
	}
	sp.images.Add(1)
	sp.largest.Max(cost)
	held := sp.held.Add(cost)
	sp.heldPeak.Max(held)
	if held-sp.largest.Load() > sp.maxHeld {
		sp.Abort(fmt.Errorf("%w of %d bytes (snapshot-memory-limit)", ErrPreImages, sp.maxHeld))
	}
}
