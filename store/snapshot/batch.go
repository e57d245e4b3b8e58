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
	pinned  int64         // bytes of the objects
	held    int64         // what it counts as held pre-images; 0 in a batch of the walk
	taken   chan struct{} // closed when no reader has it any more; nil when nobody waits for that

	sp   *Snapshot
	room int          // what it was made for; immutable
	refs atomic.Int32 // readers that still have it
}

// item is one entry without its bytes. It holds no pointer, so that the collector need not
// look at batches.
type item struct {
	expireAt int64
	idle     int64
	valLen   int
	keyLen   int32
	object   int32 // one more than the index in objects; 0: the value is a payload
	db       int32
	slot     slot.Slot
	typ      value.Type
	enc      value.Encoding
	freq     uint8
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
				ExpireAt: it.expireAt, IdleSeconds: it.idle, Freq: it.freq,
			}
			img.Key, data = data[:it.keyLen:it.keyLen], data[it.keyLen:]
			if it.object != 0 {
				img.Object = b.objects[it.object-1]
			} else {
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

// add copies an entry in.
func (b *Batch) add(img *store.Image) {
	it := item{
		expireAt: img.ExpireAt, idle: img.IdleSeconds, keyLen: int32(len(img.Key)), db: int32(img.DB),
		slot: img.Slot, typ: img.Type, enc: img.Encoding, freq: img.Freq,
	}
	b.data = append(b.data, img.Key...)
	if img.Object != nil {
		b.objects = append(b.objects, img.Object)
		b.pinned += img.Object.MemBytes()
		it.object = int32(len(b.objects))
	} else {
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
	if b.held != 0 {
		sp.held.Add(-b.held)
	}
	if cap(b.data) <= 2*walkBatchBytes { // do not keep a giant's memory
		b.data, b.items, b.held = b.data[:0], b.items[:0], 0
		sp.free.Lock()
		if sp.free.bytes+b.room <= freeBytes {
			sp.free.batches = append(sp.free.batches, b)
			sp.free.bytes += b.room
		}
		sp.free.Unlock()
	}
}

// releaseObjects lets the store free what only b's objects still use. b may be nil. REQUIRES: no reader has b.
func (b *Batch) releaseObjects() {
	if b == nil {
		return
	}
	for _, o := range b.objects {
		value.Release(o)
	}
	clear(b.objects)
	b.objects, b.pinned = b.objects[:0], 0
}
