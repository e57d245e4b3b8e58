package jsondoc

import (
	"encoding/binary"
	"slices"
	"sort"
	"unicode/utf8"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// A chunk holds at most chunkEntries entries, and at most chunkBytes unless it has a single entry.
const (
	chunkEntries = 128
	chunkBytes   = 4096 - 16 // leaves room for the headers in a 4 KB block
)

// chunk is a block of consecutive entries, or of bytes of a string. It is never empty.
type chunk struct {
	pool.Block
	used, count uint32
}

const chunkHeader = 8

func (c *chunk) data() []byte { return c.Bytes()[chunkHeader : chunkHeader+c.used] }

func (d *Doc) chunk(h handle) *chunk { return pool.As[chunk](d.blocks[h]) }

func (d *Doc) newChunk(data []byte, count int) handle {
	h := d.alloc(chunkHeader + len(data))
	c := d.chunk(h)
	c.used, c.count = uint32(len(data)), uint32(count)
	copy(c.data(), data)
	return h
}

// editChunk replaces bytes start to end of a chunk, and adds delta to its count.
func (d *Doc) editChunk(h handle, start, end int, data []byte, delta int) {
	used := int(d.chunk(h).used)
	size := used - (end - start) + len(data)
	c := pool.As[chunk](d.writable(h, chunkHeader+max(used, size), 0))
	content := c.Bytes()[chunkHeader:]
	if size != used {
		copy(content[start+len(data):], content[end:used])
	}
	copy(content[start:], data)
	c.used, c.count = uint32(size), c.count+uint32(delta)
	if size < used {
		d.writable(h, chunkHeader+size, 0)
	}
}

// directory is the block that lists the chunks of a large value in order.
type directory struct {
	pool.Block
	count, chunks uint32
	// An object has a hash index of this many slots, in the pages that the block of pages lists.
	slots uint32
	pages handle
}

const (
	directoryHeader = 16
	chunkRefBytes   = 8
)

type chunkRef struct {
	chunk handle
	// first is maintained for arrays. The index of the chunk's first element is first minus that of the first chunk, modulo
	// 2^32, so an insertion or removal adjusts only the chunks on its shorter side.
	first uint32
}

func (dir *directory) refs() []chunkRef {
	return itemsOf[chunkRef](&dir.Block, directoryHeader, int(dir.chunks))
}

// large is a string, array or object that is stored in chunks.
type large struct {
	doc  *Doc
	dir  handle
	kind Kind
}

func (d *Doc) newLarge(kind Kind) large {
	l := large{d, d.alloc(directoryHeader + 2*chunkRefBytes), kind}
	clear(l.directory().Bytes())
	return l
}

func (l large) appendHandle(dst []byte) []byte {
	tag := byte(tagLargeString)
	switch l.kind {
	case Array:
		tag = tagLargeArray
	case Object:
		tag = tagLargeObject
	}
	return binary.LittleEndian.AppendUint32(append(dst, tag), uint32(l.dir))
}

func (l large) directory() *directory { return pool.As[directory](l.doc.blocks[l.dir]) }

// editDirectory returns the directory for writing, with room for more chunks.
func (l large) editDirectory(more int) *directory {
	n := directoryHeader + chunkRefBytes*(int(l.directory().chunks)+more)
	return pool.As[directory](l.doc.writable(l.dir, n, n/8))
}

func (l large) eachBlock(visit func(handle)) {
	dir := l.directory()
	for _, ref := range dir.refs() {
		visit(ref.chunk)
	}
	l.index().eachBlock(visit)
	visit(l.dir)
}

func (l large) findElement(index int) place {
	refs := l.directory().refs()
	base := refs[0].first
	rank := sort.Search(len(refs), func(i int) bool { return int(refs[i].first-base) > index }) - 1
	p := place{chunk: refs[rank].chunk, rank: rank, entries: l.doc.chunk(refs[rank].chunk).data()}
	p.entry = skipEntries(p.entries, Array, index-int(refs[rank].first-base))
	p.value, p.end = p.entry, p.entry+valueSize(p.entries[p.entry:])
	return p
}

// fit returns the size and count of the prefix of data that fits in the given room.
func (l large) fit(data []byte, roomBytes, roomEntries int) (size, count int) {
	if l.kind == String {
		for size = min(len(data), roomBytes); size > 0 && size < len(data) && !utf8.RuneStart(data[size]); {
			size--
		}
		return size, size
	}
	for ; size < len(data) && count < roomEntries; count++ {
		n := entrySize(data[size:], l.kind)
		if size+n > roomBytes {
			break
		}
		size += n
	}
	return size, count
}

// fitNew is fit for a new chunk, which takes at least one entry.
func (l large) fitNew(data []byte, roomBytes, roomEntries int) (size, count int) {
	size, count = l.fit(data, roomBytes, roomEntries)
	if count == 0 {
		return entrySize(data, l.kind), 1
	}
	return size, count
}

// push appends entries, or text. REQUIRES: the names of members are new.
func (l large) push(data []byte) {
	for len(data) > 0 {
		var last chunkRef
		var size, count int
		if refs := l.directory().refs(); len(refs) > 0 {
			last = refs[len(refs)-1]
			c := l.doc.chunk(last.chunk)
			last.first += c.count
			size, count = l.fit(data, chunkBytes-int(c.used), chunkEntries-int(c.count))
			if count > 0 {
				l.doc.editChunk(last.chunk, int(c.used), int(c.used), data[:size], count)
			}
		}
		if count == 0 {
			size, count = l.fitNew(data, chunkBytes, chunkEntries)
			last.chunk = l.doc.newChunk(data[:size], count)
			l.insertChunks(int(l.directory().chunks), last)
		}
		l.editDirectory(0).count += uint32(count)
		if l.kind == Object {
			l.indexMembers(data[:size], last.chunk)
		}
		data = data[size:]
	}
}

func (l large) insertChunks(rank int, added ...chunkRef) {
	dir := l.editDirectory(len(added))
	dir.chunks += uint32(len(added))
	refs := dir.refs()
	copy(refs[rank+len(added):], refs[rank:])
	copy(refs[rank:], added)
}

// removeChunks frees the chunks from rank start up to end.
func (l large) removeChunks(start, end int) {
	dir := l.editDirectory(0)
	refs := dir.refs()
	for _, ref := range refs[start:end] {
		l.doc.free(ref.chunk)
	}
	copy(refs[start:], refs[end:])
	dir.chunks -= uint32(end - start)
}

// resized records that the chunk at rank has gained delta entries.
func (l large) resized(rank, delta int) {
	dir := l.editDirectory(0)
	dir.count += uint32(delta)
	if l.kind != Array {
		return
	}
	refs := dir.refs()
	shifted := refs[rank+1:]
	if rank < len(refs)/2 {
		shifted, delta = refs[:rank+1], -delta
	}
	for i := range shifted {
		shifted[i].first += uint32(delta)
	}
}

// splice replaces bytes start to end of p's chunk with data, which changes the number of entries by delta.
// REQUIRES: data is not in a block, and the index of an object already lists its members under that chunk.
func (l large) splice(p place, start, end int, data []byte, delta int) {
	if delta != 0 {
		l.resized(p.rank, delta)
	}
	size, count := len(p.entries)-(end-start)+len(data), int(l.doc.chunk(p.chunk).count)+delta
	if count == 1 || count > 1 && count <= chunkEntries && size <= chunkBytes {
		l.doc.editChunk(p.chunk, start, end, data, delta)
		return
	}
	if l.kind == Object { // search from the end, where removals empty a chunk
		refs := l.directory().refs()
		for p.rank = len(refs) - 1; refs[p.rank].chunk != p.chunk; {
			p.rank--
		}
	}
	if count == 0 {
		l.removeChunks(p.rank, p.rank+1)
		return
	}
	l.split(p, slices.Concat(p.entries[:start], data, p.entries[end:]))
}

// split spreads entries over p's chunk and new ones after it. It leaves room in each, so the next edit does not split again.
func (l large) split(p place, entries []byte) {
	const roomBytes, roomEntries = chunkBytes * 2 / 3, chunkEntries * 2 / 3
	size, count := l.fitNew(entries, roomBytes, roomEntries)
	l.doc.editChunk(p.chunk, 0, len(p.entries), entries[:size], count-int(l.doc.chunk(p.chunk).count))
	var added []chunkRef
	for first := l.directory().refs()[p.rank].first; size < len(entries); {
		entries, first = entries[size:], first+uint32(count)
		size, count = l.fitNew(entries, roomBytes, roomEntries)
		h := l.doc.newChunk(entries[:size], count)
		added = append(added, chunkRef{h, first})
		if l.kind == Object {
			l.reindexMembers(entries[:size], p.chunk, h)
		}
	}
	l.insertChunks(p.rank+1, added...)
}

// removeElements removes n elements of an array, starting at index.
func (l large) removeElements(index, n int) {
	for n > 0 {
		p := l.findElement(index)
		// Remove a run of whole chunks in one step, because each step moves the rest of the directory.
		end, removed := p.rank, 0
		for refs := l.directory().refs(); p.entry == 0 && end < len(refs); end++ {
			c := l.doc.chunk(refs[end].chunk)
			if removed+int(c.count) > n {
				break
			}
			l.doc.releaseElements(c.data())
			removed += int(c.count)
		}
		if removed > 0 {
			l.resized(end-1, -removed)
			l.removeChunks(p.rank, end)
		} else {
			var size int
			size, removed = l.fit(p.entries[p.entry:], len(p.entries), n)
			l.doc.releaseElements(p.entries[p.entry : p.entry+size])
			l.splice(p, p.entry, p.entry+size, nil, -removed)
		}
		n -= removed
	}
}
