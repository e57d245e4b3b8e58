package store

import (
	"github.com/sextantdb/sextant/store/internal/dictionary"
	"github.com/sextantdb/sextant/store/internal/pool"
	"github.com/sextantdb/sextant/store/value"
)

// A collection is compressed in one of three ways. A payload is compressed like a string. A small hash table or JSON tree is first
// flattened to a payload. A list or stream keeps its Object, and compresses its nodes. backlog.go decides when.

// flattenedBytes is about how much more a small table takes than its flattened payload.
const flattenedBytes = 300

// objectHandle REQUIRES: b has flagObject.
func objectHandle(b block) uint32 {
	off, _ := inlineAt(b)
	return get32(b, off)
}

// segmented returns nil unless c is a list or a stream.
func segmented(c pool.Collection) pool.Segmented {
	nodes, _ := c.(pool.Segmented)
	return nodes
}

// segmented returns nil unless b holds a list or stream whose blocks the store manages.
func (st *stripe) segmented(b block) pool.Segmented {
	if entryFlags(b)&flagObject == 0 {
		return nil
	}
	return segmented(st.pooled(st.objects[objectHandle(b)]))
}

// cloned reports whether a clone shares the blocks of b. REQUIRES: st.segmented(b) != nil.
func (st *stripe) cloned(b block) bool {
	return !st.pooled(st.objects[objectHandle(b)]).Owner().Movable()
}

// plainBytes returns about how many bytes of b are left to compress, or would be if b were expanded. It reports false if b cannot be
// compressed. A list or stream always qualifies, because the current command may add nodes.
func (st *stripe) plainBytes(b block) (n int, ok bool) {
	if entryFlags(b)&flagObject == 0 {
		n = st.originalLen(b)
		return n, value.Compressible(entryType(b), entryEnc(b)) && st.codec.Accepts(n) && !edited(b)
	}
	if nodes := st.segmented(b); nodes != nil {
		return nodes.PendingNodes() * pendingNodeBytes, true
	}
	if o := st.objects[objectHandle(b)]; value.Flattens(o) {
		return int(o.MemBytes()), true
	}
	return 0, false
}

// wholeText returns the bytes that compression replaces in v, and their encoding. It returns nil if v is not compressed as a whole.
// It flattens an Object into scratch.
func wholeText(scratch *[]byte, v *value.Value) (value.Encoding, []byte) {
	switch {
	case v.Type == value.String && accessedInParts(v.Payload):
	case v.Object == nil && value.Compressible(v.Type, v.Encoding):
		return v.Encoding, v.Payload
	case v.Object != nil && value.Flattens(v.Object):
		enc, text, ok := value.Flatten(*scratch, v.Object)
		*scratch = text
		if ok {
			return enc, text
		}
	}
	return 0, nil
}

// storeCompressed stores v under key, and reports false instead if v does not compress as a whole.
func (t *Txn) storeCompressed(key []byte, v *value.Value, at int64) (existed, stored bool) {
	enc, text := wholeText(&t.flattened, v)
	data := t.s.codec.Compress(&t.compressed, key, text)
	if data == nil {
		return false, false
	}
	var p place
	existed = t.putBytes(&p, key, v.Type, enc, flagCompressed, withFieldExpiry(data, v.Type, enc, text), at)
	t.changed(&p, key)
	return existed, true
}

// compressWhole compresses the plain value at p as a whole, if it can. It returns the work done in bytes.
func (t *Txn) compressWhole(p *place) (work int) {
	v := Entry{p.b, t, p.st}.Value()
	enc, text := wholeText(&t.flattened, &v)
	if data := t.s.codec.Compress(&t.compressed, entryKey(p.b), text); data != nil {
		p.recode(enc, withFieldExpiry(data, v.Type, enc, text), flagCompressed)
	}
	return min(len(text), dictionary.MaxLen)
}

// compressNodes compresses about budget bytes of the list or stream with the given handle, and returns the work done in bytes.
func (t *Txn) compressNodes(st *stripe, handle uint32, budget int) (work int) {
	work = segmented(st.pooled(st.objects[handle])).CompressNodes(&t.compressed, budget)
	st.measure(handle)
	return work
}
