package sketch

import (
	"bytes"
	"iter"
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/pool"
)

// PageBytes fills the arena's largest size class, and is a multiple of every record size.
const PageBytes = 32752

// blockHeaderBytes is the distance from a block to its content.
const blockHeaderBytes = uint64(unsafe.Sizeof(pool.Block{}))

var zeroPage [PageBytes]byte

// pages is an array of bytes in copy-on-write blocks. A page is allocated at its first write, so creating a large sketch is quick,
// but its memory is counted from the start.
type pages struct {
	owner pool.Owner
	table []*pool.Block // nil stands for zeros; the last page may be short
	size  uint64
}

// Owner implements pool.Collection.
func (p *pages) Owner() *pool.Owner { return &p.owner }

// Walk implements pool.Collection.
func (p *pages) Walk(cursor uint64, v *pool.Visitor) uint64 {
	return walk(len(p.table), func(i uint64) **pool.Block { return &p.table[i] }, cursor, v)
}

func walk(n int, block func(i uint64) **pool.Block, cursor uint64, v *pool.Visitor) uint64 {
	for ; cursor < uint64(n); cursor++ {
		if v.Spent() {
			return cursor
		}
		if b := block(cursor); *b != nil {
			if moved := v.Visit(*b); moved != nil {
				*b = moved
			}
		}
	}
	return 0
}

// Len implements Sketch.
func (p *pages) Len() int { return int(p.size) }

func (p *pages) memBytes() int64 { return p.owner.Bytes() + 8*int64(cap(p.table)) }

func (p *pages) clone() pages {
	return pages{owner: p.owner.Clone(), table: slices.Clone(p.table), size: p.size}
}

func (p *pages) pageLen(i int) int { return int(min(PageBytes, p.size-uint64(i)*PageBytes)) }

// grow appends n zeros.
func (p *pages) grow(n uint64, budget Budget) error {
	switch {
	case n > MaxBytes-p.size:
		return ErrTooLarge
	case budget != nil && !budget.MayAllocate(int64(n)):
		return ErrNoMemory
	}
	p.resize(p.size + n)
	return nil
}

// resize truncates the array or extends it with zeros.
func (p *pages) resize(size uint64) {
	first := int(min(size, p.size) / PageBytes) // earlier pages do not change
	var edge *pool.Block
	for i := first; i < len(p.table); i++ {
		switch b := p.table[i]; {
		case b == nil:
			p.owner.Reserve(-pool.SizeFor(p.pageLen(i)))
		case i == first:
			edge = b
		default:
			p.owner.Free(b)
		}
	}
	count := int((size + PageBytes - 1) / PageBytes)
	clear(p.table[first:])
	p.table, p.size = slices.Grow(p.table[:first], count-first)[:count], size
	for i := first; i < count; i++ {
		p.owner.Reserve(pool.SizeFor(p.pageLen(i)))
	}
	if edge != nil {
		if first < count {
			copy(p.own(first).Bytes(), edge.Bytes())
		}
		p.owner.Free(edge)
	}
}

// own makes a page writable. REQUIRES: it is absent or shared.
func (p *pages) own(i int) *pool.Block {
	b := p.table[i]
	if b == nil {
		b = p.owner.Alloc(p.pageLen(i))
		p.owner.Reserve(-b.Size())
		clear(b.Bytes())
	} else {
		b = p.owner.Move(b)
	}
	p.table[i] = b
	return b
}

// byteAt does not read the header of the block, which would cost a second cache miss. REQUIRES: offset < p.size.
func (p *pages) byteAt(offset uint64) byte {
	b := p.table[offset/PageBytes]
	if b == nil {
		return 0
	}
	return *byteIn(b, offset)
}

// byteIn returns the byte at an offset of the array. REQUIRES: b is the page of that offset.
func byteIn(b *pool.Block, offset uint64) *byte {
	return (*byte)(unsafe.Add(unsafe.Pointer(b), blockHeaderBytes+offset%PageBytes))
}

func (p *pages) prefetch(offset uint64) {
	if b := p.table[offset/PageBytes]; b != nil {
		arena.Prefetch(uintptr(unsafe.Pointer(b)) + uintptr(blockHeaderBytes+offset%PageBytes))
	}
}

// view returns the bytes from offset to the end of its page, for reading.
func (p *pages) view(offset uint64) []byte {
	i := int(offset / PageBytes)
	if b := p.table[i]; b != nil {
		return b.Bytes()[offset%PageBytes:]
	}
	return zeroPage[offset%PageBytes : p.pageLen(i)]
}

// edit is view for writing.
func (p *pages) edit(offset uint64) []byte {
	b := p.table[offset/PageBytes]
	if b == nil || p.owner.Shared(b) {
		b = p.own(int(offset / PageBytes))
	}
	return b.Bytes()[offset%PageBytes:]
}

// Write copies data to offset. It does not allocate or unshare a page that would not change. REQUIRES: data ends within Len.
func (p *pages) Write(offset uint64, data []byte) {
	for at, old := range p.Spans(offset, offset+uint64(len(data))) {
		if part := data[at-offset:][:len(old)]; !bytes.Equal(old, part) {
			copy(p.edit(at), part)
		}
	}
}

// Spans yields the bytes in [from, to) with their offsets, a page at a time.
func (p *pages) Spans(from, to uint64) iter.Seq2[uint64, []byte] {
	return func(yield func(uint64, []byte) bool) {
		for at := from; at < to; {
			data := p.view(at)
			data = data[:min(uint64(len(data)), to-at)]
			if !yield(at, data) {
				return
			}
			at += uint64(len(data))
		}
	}
}

// indexByte returns the offset of the first c in [from, to).
func (p *pages) indexByte(from, to uint64, c byte) (uint64, bool) {
	for at, data := range p.Spans(from, to) {
		if i := bytes.IndexByte(data, c); i >= 0 {
			return at + uint64(i), true
		}
	}
	return 0, false
}

// AppendRange appends the bytes in [from, to) to dst.
func (p *pages) AppendRange(dst []byte, from, to uint64) []byte {
	dst = slices.Grow(dst, int(to-from))
	for _, data := range p.Spans(from, to) {
		dst = append(dst, data...)
	}
	return dst
}

// chunks yields the allocated pages within [from, to), and reports whether to continue.
func (p *pages) chunks(from, to uint64, yield func(int64, []byte) bool) bool {
	for at, data := range p.Spans(from, to) {
		if p.table[at/PageBytes] != nil && !yield(int64(at)+int64(len(data))+1, data) {
			return false
		}
	}
	return true
}

// chunkOffset returns the offset at which a chunk starts.
func (p *pages) chunkOffset(position int64, data []byte) (uint64, error) {
	if position <= 0 || position < int64(len(data)) {
		return 0, ErrInvalid
	}
	offset := uint64(position) - uint64(len(data)) - 1
	if offset >= p.size {
		return 0, ErrOffset
	}
	return offset, nil
}

// loadChunk writes a chunk, which must not extend beyond the offset that end returns for its start.
func (p *pages) loadChunk(position int64, data []byte, end func(offset uint64) uint64) error {
	offset, err := p.chunkOffset(position, data)
	if err != nil {
		return err
	}
	if offset+uint64(len(data)) > end(offset) {
		return ErrChunkSize
	}
	p.Write(offset, data)
	return nil
}

func (p *pages) end(uint64) uint64 { return p.size }

func (p *pages) digest(add func([]byte)) {
	for _, data := range p.Spans(0, p.size) {
		add(data)
	}
}
