package jsondoc

import (
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// handle identifies a block of a Doc. It stays valid when the block moves.
type handle uint32

// Doc is a document and the blocks of its large values. The lock of its key guards it.
type Doc struct {
	owner  pool.Owner
	root   []byte
	blocks []*pool.Block // by handle; nil if unused
	unused []handle
}

// Root returns the top-level value.
func (d *Doc) Root() Node { return Node{d, d.root} }

// Packed reports whether the document has no large value, so that Payload is all of it.
func (d *Doc) Packed() bool { return len(d.blocks) == len(d.unused) }

// Payload returns the argument for the function Packed. REQUIRES: d.Packed().
func (d *Doc) Payload() []byte { return d.root }

// Load replaces a document that no store holds with a copy of a payload. After Load(nil), the first edit must set the root.
func (d *Doc) Load(payload []byte) { *d = Doc{root: append(d.root[:0], payload...)} }

// Take moves the contents of a document that no store holds into the result.
func (d *Doc) Take() Doc {
	moved := *d
	moved.root, *d = slices.Clone(d.root), Doc{root: d.root[:0]}
	return moved
}

// MemBytes returns the memory of the document.
func (d *Doc) MemBytes() int64 {
	return d.owner.Bytes() + int64(int(unsafe.Sizeof(*d))+cap(d.root)+8*cap(d.blocks)+4*cap(d.unused))
}

// Clone returns a copy that shares all blocks until either document changes them.
func (d *Doc) Clone() Doc {
	return Doc{owner: d.owner.Clone(), root: slices.Clone(d.root), blocks: slices.Clone(d.blocks), unused: slices.Clone(d.unused)}
}

// Owner implements pool.Collection.
func (d *Doc) Owner() *pool.Owner { return &d.owner }

// Walk implements pool.Collection. The cursor is a handle.
func (d *Doc) Walk(cursor uint64, v *pool.Visitor) uint64 {
	for h := cursor; h < uint64(len(d.blocks)); h++ {
		if v.Spent() {
			return h
		}
		if d.blocks[h] == nil {
			v.Budget--
		} else if moved := v.Visit(d.blocks[h]); moved != nil {
			d.blocks[h] = moved
		}
	}
	return 0
}

// alloc returns a block with at least n bytes of arbitrary content.
func (d *Doc) alloc(n int) handle {
	b := d.owner.Alloc(pool.Room(n))
	if last := len(d.unused) - 1; last >= 0 {
		h := d.unused[last]
		d.blocks[h], d.unused = b, d.unused[:last]
		return h
	}
	d.blocks = append(d.blocks, b)
	return handle(len(d.blocks) - 1)
}

func (d *Doc) free(h handle) {
	d.owner.Free(d.blocks[h])
	d.blocks[h], d.unused = nil, append(d.unused, h)
}

// writable returns the block of h, unshared and with room for n bytes. If it reallocates, it preserves the first n bytes and
// adds room for spare more.
func (d *Doc) writable(h handle, n, spare int) *pool.Block {
	const toleratedWaste = 64
	b := d.blocks[h]
	if n <= b.Len() && b.Len() <= 2*n+toleratedWaste && !d.owner.Shared(b) {
		return b
	}
	to := d.owner.Alloc(pool.Room(n + spare))
	copy(to.Bytes(), b.Bytes())
	d.owner.Free(b)
	d.blocks[h] = to
	return to
}

// itemsOf returns the n items that follow a header of offset bytes in the content of b.
func itemsOf[T chunkRef | handle | uint64](b *pool.Block, offset, n int) []T {
	if n == 0 {
		return nil
	}
	return unsafe.Slice((*T)(unsafe.Pointer(&b.Bytes()[offset])), n)
}

// release frees the blocks of a value that is being removed.
func (d *Doc) release(value []byte) { Node{d, value}.eachBlock(d.free) }

// releaseElements is release for consecutive values.
func (d *Doc) releaseElements(values []byte) {
	for len(values) > 0 && !d.Packed() {
		n := valueSize(values)
		d.release(values[:n])
		values = values[n:]
	}
}

// appendCopy appends a copy of a value of another document, whose large parts it allocates in d.
func (d *Doc) appendCopy(dst []byte, v Node) []byte {
	if v.selfContained() {
		return append(dst, v.b...)
	}
	if v.Kind() == String {
		l := d.newLarge(String)
		for segment := range v.Segments {
			l.push(segment)
		}
		return l.appendHandle(dst)
	}
	var c container
	dst = c.open(dst, v.Kind())
	for it := v.Entries(0); it.Next(); {
		if it.object {
			dst = appendInlineText(dst, it.Name)
		}
		dst = c.added(d, d.appendCopy(dst, it.Value))
	}
	return c.close(d, dst)
}

// appendString appends a string value.
func (d *Doc) appendString(dst, text []byte) []byte {
	if len(text) <= maxInline {
		return appendInlineText(dst, text)
	}
	l := d.newLarge(String)
	l.push(text)
	return l.appendHandle(dst)
}
