package pool

import (
	"unsafe"

	"github.com/sextantdb/sextant/store/internal/dictionary"
)

// A block with flagCompressed holds a result of Pool.Codec and one reference to its dictionary. The reference ends when the block
// is freed, so a clone can decode the block for as long as it can read it.

// Segmented is a collection that consists of nodes, and compresses them one by one. The nodes at its ends stay plain, because most
// commands use them. An inner node is pending from its creation or expansion until CompressNodes has tried it.
type Segmented interface {
	// PendingNodes returns an upper bound for the number of pending nodes, in constant time.
	PendingNodes() int
	// EachPendingNode visits the content of the pending nodes.
	EachPendingNode(fn func(text []byte))
	// CompressNodes tries pending nodes of about budget bytes, and returns the work done in bytes. REQUIRES: the owner is attached.
	CompressNodes(buf *dictionary.Buffer, budget int) (work int)
	// MigrateNodes applies Owner.Migrate to the nodes that Codec.ShouldMove selects. It starts at a cursor (0 at first) and stops after
	// about budget bytes. It returns the next cursor, or 0 at the end, and the work done in bytes. If nodes are removed between calls,
	// it may skip others. REQUIRES: the owner is attached, and budget > 0.
	MigrateNodes(buf *dictionary.Buffer, cursor uint64, budget int) (next uint64, work int)
	// SavedBytes returns by how much CompressNodes has shortened the current nodes.
	SavedBytes() int64
	// HasCompressedNodes reports in constant time whether SavedBytes may be above 0.
	HasCompressedNodes() bool
}

// NodeVisitBytes is the work that CompressNodes counts for looking at a node.
const NodeVisitBytes = 8

// MaxExpandedBytes is how much of a collection one command may leave expanded. The store compresses only between commands, so a
// command that edits more nodes has the collection compress them again; see Recompress.
const MaxExpandedBytes = 2 << 20

var buffers Scratch[dictionary.Buffer]

// Recompress calls compress with a scratch buffer. It does not if o is a clone, or if compression is off and memory has no limit.
func (o *Owner) Recompress(compress func(*dictionary.Buffer)) {
	if o.pool == nil || !o.pool.Codec.Enabled() && o.pool.Codec.Limit() == dictionary.NoLimit {
		return
	}
	buf := buffers.Get()
	compress(buf)
	buffers.Put(buf)
}

// Padding returns the bytes between the end of a compressed block and the end of its size class. The collection may fill them before
// it publishes the block, and copies of the block keep them.
func Padding(data []byte) []byte {
	return unsafe.Slice(unsafe.SliceData(data), Room(len(data)))[len(data):]
}

// Codec returns the codec of the compressed blocks. REQUIRES: o is attached, or is a clone of an attached owner.
func (o *Owner) Codec() *dictionary.Codec {
	if o.pool != nil {
		return o.pool.Codec
	}
	return o.pin.lease.pool.Codec
}

// Compress returns the content of a new block with the compressed form of text, or nil if text should stay as it is. The block has
// no spare room and must not be written. REQUIRES: o is attached.
func (o *Owner) Compress(buf *dictionary.Buffer, text []byte) []byte {
	// A node has no key. A part of its content tells it from other nodes instead.
	middle := text[len(text)/2:]
	data := o.pool.Codec.Compress(buf, middle[:min(len(middle), 256)], text)
	if data == nil {
		return nil
	}
	return o.storeCompressed(data)
}

// Migrate replaces a compressed block with one that uses the current dictionary, or with a plain one if that does not compress it.
// It also returns the original bytes. REQUIRES: o is attached.
func (o *Owner) Migrate(buf *dictionary.Buffer, old []byte) (block, text []byte, compressed bool) {
	text = o.pool.Codec.Decode(nil, old)
	o.Free(Of(old))
	if data := o.pool.Codec.Recompress(buf, text); data != nil {
		return o.storeCompressed(data), text, true
	}
	return append(o.Make(len(text)), text...), text, false
}

func (o *Owner) storeCompressed(data []byte) []byte {
	b := o.Store(data)
	b.word |= flagCompressed
	return b.Bytes()
}

// retainCompressed completes to, a copy of the compressed block from, and makes it a further user of the dictionary.
func (o *Owner) retainCompressed(to, from *Block) {
	if o.pin != nil && o.pin.lease.pool != o.pool {
		panic("pool: a compressed block is copied out of its pool")
	}
	to.word |= flagCompressed
	copy(Padding(to.Bytes()), Padding(from.Bytes()))
	o.pool.Codec.Retain(to.Bytes())
}
