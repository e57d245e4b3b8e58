package dispatch

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// warmFrom is the size of the data set below which it lies in the processor's caches anyway.
const warmFrom = 1 << 20

// warmArgs is the number of arguments from which a single command may have enough keys to gain from prefetching.
const warmArgs = 6

// warmFromKeys is the number of keys below which their entries are cached, however long their strings are.
const warmFromKeys = 1024

// worthPrefetching reports whether lookups are likely to miss the cache. A few keys can still hold large collections, which are
// the only values with memory on the Go heap.
func (d *Dispatcher) worthPrefetching() bool {
	s := d.store
	first, _ := s.CountedKeys(0) // usually spares the sums over all stripes
	return s.UsedBytes() > warmFrom && (first >= warmFromKeys || s.Stats().HeapBytes > 0 || s.TotalKeys() >= warmFromKeys)
}

// Foresee implements server.Foreseer: it brings the keys of the next requests into the
// processor's cache, all of them at a time.
func (d *Dispatcher) Foresee(l *server.Loop, next []server.Next) {
	w := d.workers[l.Index()]
	if !w.prefetch.worthwhile {
		return
	}
	w.prefetch.begin()
	for i := range next {
		c := next[i].Conn.Context.(*client)
		if c.hook().IsEntry() && !d.singleShard() {
			continue // most keys of an endpoint client are on other nodes
		}
		next[i].Note = w.foresee(c.sess.DB(), next[i].Argv)
	}
	w.warmer.Run(d.store)
	w.ended = 0 // the time this took is no call's
}

// prefetchKeys bounds the keys of multi-key commands in one batch. More would push the first ones out of the cache.
const prefetchKeys = 1024

// hashedKeys is how many keys of a call that was not prefetched are hashed once for routing and all lookups.
const hashedKeys = 16

// prefetcher is a worker's state for the latest batch of requests.
type prefetcher struct {
	finder     command.Finder
	refs       []command.KeyRef
	batch      uint64
	worthwhile bool             // see worthPrefetching
	keys       []store.KnownKey // of its multi-key commands
}

func (p *prefetcher) begin() {
	clear(p.keys)
	p.batch, p.keys = p.batch+1, p.keys[:0]
}

// Kinds of Note, in its first word.
const (
	spotted = 1 << 32 // the slot and the hash of the only key
	listed  = 1 << 33 // a range of prefetcher.keys, and the batch

	epochShift = 40 // the bits from here on have worker.groupsEpoch
)

func (w *worker) noteEpoch() uint64 { return uint64(w.groupsEpoch) << epochShift }

// foresee queues the keys of a call for prefetching. The note saves hashing them again.
func (w *worker) foresee(db int, argv [][]byte) server.Note {
	if len(argv) < 2 {
		return server.Note{}
	}
	p := &w.prefetch
	cmd, refusal := p.finder.Find(argv)
	if refusal != "" {
		return server.Note{}
	}
	if k := cmd.SoleKey(); k > 0 && k < len(argv) {
		var elements [2][]byte // the arguments after the key may name elements of a large value
		for i := 0; i < len(elements) && k+1+i < len(argv); i++ {
			elements[i] = argv[k+1+i]
		}
		if cmd.ElementLast {
			elements[0] = argv[len(argv)-1]
		}
		spot := w.warm(db, argv[k], elements)
		return server.Note{w.noteEpoch() | spotted | uint64(spot.Slot), spot.Hash}
	}
	from := len(p.keys)
	p.refs, _ = cmd.KeysOf(argv, p.refs[:0], false)
	for _, r := range p.refs[:min(len(p.refs), prefetchKeys-from)] {
		key := argv[r.Index]
		p.keys = append(p.keys, store.KnownKey{})
		known := &p.keys[len(p.keys)-1]
		known.Key, known.Spot = key, w.warm(db, key, [2][]byte{})
	}
	return server.Note{w.noteEpoch() | listed | uint64(from)<<16 | uint64(len(p.keys)), p.batch}
}

func (w *worker) warm(db int, key []byte, elements [2][]byte) store.Spot {
	if w.warmer.Full() {
		w.warmer.Run(w.d.store)
	}
	spot, _ := w.warmer.Add(w.d.store, db, key, elements)
	return spot
}

// spotOf returns where the only key of the call with this note belongs.
func (w *worker) spotOf(key []byte, note server.Note) store.Spot {
	if note[0]&spotted != 0 {
		return store.Spot{Slot: slot.Slot(note[0]), Hash: note[1]}
	}
	return w.d.store.SpotOf(key)
}

// keysOf returns the leading keys of the call with this note, unless a later batch has replaced them.
func (p *prefetcher) keysOf(note server.Note) []store.KnownKey {
	if note[0]&listed == 0 || note[1] != p.batch {
		return nil
	}
	return p.keys[uint16(note[0]>>16):uint16(note[0])]
}

// hashKeys computes the spots of the leading keys of a call that was not prefetched.
func (w *worker) hashKeys(argv [][]byte) {
	refs := w.refs[:min(len(w.refs), len(w.hashed))]
	for i, r := range refs {
		w.hashed[i].Key = argv[r.Index]
		w.hashed[i].Spot = w.d.store.SpotOf(argv[r.Index])
	}
	w.known = w.hashed[:len(refs)]
}

// slotOf returns the slot of key, the call's key number i.
func (w *worker) slotOf(i int, key []byte) slot.Slot {
	if i < len(w.known) && w.known[i].Is(key) {
		return w.known[i].Spot.Slot
	}
	return w.d.store.Slot(key)
}
