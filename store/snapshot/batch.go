package snapshot

import (
	"iter"
	"slices"
	"sync/atomic"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// Batch is a number of entries of the cut. All readers share it: it is read-only, and valid
// for a reader until its next call of Next or Close.
type Batch struct {
	// Owned by whoever fills it; immutable from when it is passed on.
	data    []byte // keys and payloads, back to back
	items   []item
	objects []value.Object
	loans   []loan
	pinned  int64         // bytes of the objects and loans
	lent    int64         // bytes of the loans
	beside  int64         // what the objects and loans keep on the Go heap
	held    int64         // its share of meter.copied; 0 in a batch of the walk
	taken   chan struct{} // closed when no reader has it any more; nil when nobody waits for that

	sp   *Snapshot
	room int          // what it was made for; immutable
	refs atomic.Int32 // readers that still have it
}

// loan is a payload that stays in the store's memory.
type loan struct {
	store.Loan
	payload []byte
}

// item is one entry without its bytes. It holds no pointer, so that the collector need not
// look at batches.
type item struct {
	expireAt int64
	idle     int64
	valLen   int
	keyLen   int32
	object   int32 // one more than the index in objects, or the negative of that in loans; 0: the payload is in data
	db       int32
	slot     slot.Slot
	typ      value.Type
	enc      value.Encoding
	freq     uint8
	blessed  bool
}

const (
	itemBytes  = 48
	usualEntry = 32 + itemBytes      // a batch has room for this many bytes an entry from the start
	freeBytes  = 16 * walkBatchBytes // of batches that are kept for reuse
)

// Len is the number of entries.
func (b *Batch) Len() int { return len(b.items) }

// All yields the entries. The Image and its bytes are valid until the next one.
func (b *Batch) All() iter.Seq[*store.Image] {
	return func(yield func(*store.Image) bool) {
		var img store.Image
		data := b.data
		for i := range b.items {
			it := &b.items[i]
			img = store.Image{
				DB: int(it.db), Slot: it.slot, Type: it.typ, Encoding: it.enc,
				ExpireAt: it.expireAt, IdleSeconds: it.idle, Freq: it.freq, Blessed: it.blessed,
			}
			img.Key, data = data[:it.keyLen:it.keyLen], data[it.keyLen:]
			switch {
			case it.object > 0:
				img.Object = b.objects[it.object-1]
			case it.object < 0:
				img.Payload = b.loans[-it.object-1].payload
			default:
				img.Payload, data = data[:it.valLen:it.valLen], data[it.valLen:]
			}
			if !yield(&img) {
				return
			}
		}
	}
}

// bytes is the memory the entries take, without their objects.
func (b *Batch) bytes() int64 { return int64(len(b.data) + len(b.items)*itemBytes) }

// payloadBytes is the size of the keys and payloads, copied or borrowed.
func (b *Batch) payloadBytes() int64 { return int64(len(b.data)) + b.lent }

// fits reports whether add needs no more memory for img.
func (b *Batch) fits(img *store.Image, lent bool) bool {
	n := len(img.Key)
	if !lent {
		n += len(img.Payload)
	}
	return len(b.items) < cap(b.items) && len(b.data)+n <= cap(b.data)
}

// charge counts the memory of a batch of pre-images against the limit.
func (b *Batch) charge() {
	if n := int64(cap(b.data)+cap(b.items)*itemBytes) + b.beside; n != b.held {
		b.sp.meter.copied.Add(n - b.held)
		b.held = n
	}
}

// addWalked adds an entry that the walk has found. Copying is cheaper than borrowing unless the value is large.
func (b *Batch) addWalked(img *store.Image) {
	var l store.Loan
	lent := false
	if len(img.Payload) > holdBytes {
		l, lent = img.Borrow()
	}
	b.add(img, l, lent)
}

// pin counts n bytes that the batch shares with the store.
func (b *Batch) pin(n int64) {
	b.pinned += n
	b.beside += shareBytes
	b.sp.meter.shared.Add(n)
}

// heapBytes is the part of an object that the store does not account for once only a clone uses it.
func heapBytes(o value.Object) int64 {
	if c := value.Blocks(o); c != nil {
		return o.MemBytes() - c.Owner().Bytes()
	}
	return o.MemBytes()
}

// add adds an entry. It copies the payload unless that is lent by l.
func (b *Batch) add(img *store.Image, l store.Loan, lent bool) {
	it := item{
		expireAt: img.ExpireAt, idle: img.IdleSeconds, keyLen: int32(len(img.Key)), db: int32(img.DB),
		slot: img.Slot, typ: img.Type, enc: img.Encoding, freq: img.Freq, blessed: img.Blessed,
	}
	b.data = append(b.data, img.Key...)
	switch {
	case img.Object != nil:
		b.objects = append(b.objects, img.Object)
		b.pin(img.Object.MemBytes())
		b.beside += heapBytes(img.Object)
		it.object = int32(len(b.objects))
	case lent:
		b.loans = append(b.loans, loan{l, img.Payload})
		b.pin(l.Size())
		b.lent += int64(len(img.Payload))
		it.object = -int32(len(b.loans))
	default:
		b.data = append(b.data, img.Payload...)
		it.valLen = len(img.Payload)
	}
	b.items = append(b.items, it)
}

// take returns an empty batch with room for about n bytes.
func (sp *Snapshot) take(n int) *Batch {
	sp.free.Lock()
	defer sp.free.Unlock()
	for i := len(sp.free.batches) - 1; i >= 0; i-- {
		// Neither a large one for little, nor a small one that would have to grow: both are kept apart by their first size.
		if b := sp.free.batches[i]; b.room == n {
			sp.free.batches = slices.Delete(sp.free.batches, i, i+1)
			sp.free.bytes -= n
			return b
		}
	}
	return &Batch{sp: sp, room: n, data: make([]byte, 0, n), items: make([]item, 0, n/usualEntry)}
}

// release says that one reader is done with b.
func (b *Batch) release() {
	if b.refs.Add(-1) > 0 {
		return
	}
	b.releaseObjects()
	if b.taken != nil {
		close(b.taken)
	}
	sp := b.sp
	sp.meter.copied.Add(-b.held)
	sp.meter.progress.Add(1)
	sp.measure()
	if cap(b.data) <= 2*b.room { // do not keep a giant's memory
		b.data, b.items, b.held = b.data[:0], b.items[:0], 0
		sp.free.Lock()
		if sp.free.bytes+b.room <= freeBytes {
			sp.free.batches = append(sp.free.batches, b)
			sp.free.bytes += b.room
		}
		sp.free.Unlock()
	}
}

// releaseObjects lets the store free what only b's objects and loans still use. b may be nil. REQUIRES: no reader has b.
func (b *Batch) releaseObjects() {
	if b == nil {
		return
	}
	for _, o := range b.objects {
		value.Release(o)
	}
	for _, l := range b.loans {
		l.Return()
	}
	b.sp.meter.shared.Add(-b.pinned)
	clear(b.objects)
	clear(b.loans)
	b.objects, b.loans, b.pinned, b.lent, b.beside = b.objects[:0], b.loans[:0], 0, 0, 0
}
