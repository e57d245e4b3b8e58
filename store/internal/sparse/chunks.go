package sparse

import (
	"slices"
	"sort"
	"unsafe"

	"github.com/sextantdb/sextant/store/internal/pool"
)

const (
	// A chunk holds at most ChunkEntries entries, and at most chunkBytes unless it has a single entry.
	ChunkEntries = 64
	chunkBytes   = 4096 - 32 // leaves room for the headers in a 4 KB block
	chunkHeader  = 16
	pageChunks   = 256
)

// chunk is a block that holds a run. It is never empty.
type chunk struct {
	pool.Block
	used, count int64
}

func (c *chunk) run() []byte { return c.Bytes()[chunkHeader : chunkHeader+c.used] }

// fits reports whether c stays within the limits of a chunk after e.
func (c *chunk) fits(e *edit) bool {
	count := int(c.count) + e.added
	return count == 1 || count <= ChunkEntries && int(c.used)+e.growth() <= chunkBytes
}

type chunkRef struct {
	first uint64 // the lowest index in the chunk
	chunk *chunk
}

// page lists consecutive chunks. It is never empty.
type page struct {
	refs   []chunkRef
	shared bool // a clone may read refs
}

// position identifies a chunk.
type position struct{ page, slot int }

func (a *Array) ref(p position) chunkRef { return a.pages[p.page].refs[p.slot] }

// find returns the last chunk that starts at or before an index, or else the first chunk.
func (a *Array) find(index uint64) position {
	i := sort.Search(len(a.pages)-1, func(i int) bool { return a.pages[i+1].refs[0].first > index })
	refs := a.pages[i].refs
	return position{i, sort.Search(len(refs)-1, func(i int) bool { return refs[i+1].first > index })}
}

func (a *Array) after(p position) (next position, ok bool) {
	if p.slot+1 < len(a.pages[p.page].refs) {
		return position{p.page, p.slot + 1}, true
	}
	return position{p.page + 1, 0}, p.page+1 < len(a.pages)
}

func (a *Array) before(p position) (previous position, ok bool) {
	switch {
	case p.slot > 0:
		return position{p.page, p.slot - 1}, true
	case p.page > 0:
		return position{p.page - 1, len(a.pages[p.page-1].refs) - 1}, true
	}
	return p, false
}

// setRefs gives a page a list that no clone shares.
func (a *Array) setRefs(i int, refs []chunkRef) {
	a.refSlots += cap(refs) - cap(a.pages[i].refs)
	a.pages[i] = page{refs: refs}
}

func (a *Array) writableRefs(i int) []chunkRef {
	if a.pages[i].shared {
		a.setRefs(i, slices.Clone(a.pages[i].refs))
	}
	return a.pages[i].refs
}

func (a *Array) directoryBytes() int64 {
	return int64(cap(a.pages))*int64(unsafe.Sizeof(page{})) + int64(a.refSlots)*int64(unsafe.Sizeof(chunkRef{}))
}

// insertChunk inserts c at p. It invalidates all positions.
func (a *Array) insertChunk(p position, c *chunk) {
	if len(a.pages) == 0 {
		a.pages = []page{{}}
	}
	refs := slices.Insert(a.writableRefs(p.page), p.slot, chunkRef{firstIndex(c.run()), c})
	a.chunks++
	if len(refs) >= pageChunks {
		a.pages = slices.Insert(a.pages, p.page+1, page{})
		a.setRefs(p.page+1, slices.Clone(refs[pageChunks/2:]))
		refs = slices.Clone(refs[:pageChunks/2])
	}
	a.setRefs(p.page, refs)
}

// removeChunk frees the chunk at p. It invalidates the positions after p.
func (a *Array) removeChunk(p position) {
	a.owner.Free(&a.ref(p).chunk.Block)
	a.chunks--
	if refs := slices.Delete(a.writableRefs(p.page), p.slot, p.slot+1); len(refs) > 0 {
		a.setRefs(p.page, trimmed(refs))
		return
	}
	a.setRefs(p.page, nil)
	a.pages = trimmed(slices.Delete(a.pages, p.page, p.page+1))
}

// trimmed reallocates a slice that uses less than a quarter of its capacity.
func trimmed[T page | chunkRef](s []T) []T {
	if 4*len(s) < cap(s) {
		return append([]T(nil), s...)
	}
	return s
}

// newChunk returns a chunk with the result of applying e to a run of count entries.
func (a *Array) newChunk(run []byte, count int, e *edit) *chunk {
	size, spare := len(run)+e.growth(), 0
	count += e.added
	if e.added > 0 && size < chunkBytes {
		spare = min(size/2, size/count*(ChunkEntries-count), chunkBytes-size)
	}
	c := pool.As[chunk](a.owner.Alloc(pool.Room(chunkHeader + size + spare)))
	c.used, c.count = int64(size), int64(count)
	e.applyTo(c.run(), run)
	return c
}

// editChunk applies e to the chunk at p. REQUIRES: an entry remains.
func (a *Array) editChunk(p position, e *edit) {
	const toleratedWaste = 64
	ref := a.ref(p)
	c, run := ref.chunk, ref.chunk.run()
	if n := chunkHeader + len(run) + e.growth(); n <= c.Len() && c.Len() <= 2*n+toleratedWaste && !a.owner.Shared(&c.Block) {
		c.used, c.count = int64(n-chunkHeader), c.count+int64(e.added)
		e.applyTo(c.run(), run)
	} else {
		c = a.newChunk(run, int(c.count), e)
		a.owner.Free(&ref.chunk.Block)
	}
	if edited := (chunkRef{firstIndex(c.run()), c}); edited != ref {
		a.writableRefs(p.page)[p.slot] = edited
	}
}

// split moves the second half of the entries at p to a new chunk. It invalidates all positions.
func (a *Array) split(p position) {
	c := a.ref(p).chunk
	run, count, middle := c.run(), int(c.count), offset{}
	for range count / 2 {
		_, middle = middle.read(run)
	}
	dropFirstHalf := edit{added: -(count / 2)}
	dropFirstHalf.relink(run, middle, 0)
	second := a.newChunk(run, count, &dropFirstHalf)
	a.editChunk(p, &edit{start: middle.bytes, end: len(run), added: count/2 - count})
	a.insertChunk(position{p.page, p.slot + 1}, second)
}

// mergeable reports whether a chunk of this size leaves enough room that the next write does not split it again.
func mergeable(count, used int64) bool { return count <= ChunkEntries*3/4 && used <= chunkBytes*3/4 }

// mergeAround merges the chunk of an index with its neighbors if they are small.
func (a *Array) mergeAround(index uint64) {
	p := a.find(index)
	if c := a.ref(p).chunk; !mergeable(c.count, c.used) {
		return
	}
	a.mergeNext(p)
	if previous, ok := a.before(p); ok {
		a.mergeNext(previous)
	}
}

func (a *Array) mergeNext(p position) {
	next, ok := a.after(p)
	if !ok {
		return
	}
	left, right := a.ref(p).chunk, a.ref(next).chunk
	if !mergeable(left.count+right.count, left.used+right.used) {
		return
	}
	last, _ := offset{}.seek(left.run(), MaxIndex+1)
	value, end := offset{}.read(right.run())
	a.editChunk(p, &edit{
		start: last.bytes, end: last.bytes, added: int(right.count),
		head: newHeader(end.next-1-last.next, len(value)), body: right.run()[end.bytes-len(value):],
	})
	a.removeChunk(next)
}

// Owner implements pool.Collection.
func (a *Array) Owner() *pool.Owner { return &a.owner }

// Walk implements pool.Collection. The cursor is a position.
func (a *Array) Walk(cursor uint64, v *pool.Visitor) uint64 {
	for i, slot := int(cursor/pageChunks), int(cursor%pageChunks); i < len(a.pages); i, slot = i+1, 0 {
		for ; slot < len(a.pages[i].refs); slot++ {
			if v.Spent() {
				return uint64(i*pageChunks + slot)
			}
			if moved := v.Visit(&a.pages[i].refs[slot].chunk.Block); moved != nil {
				a.writableRefs(i)[slot].chunk = pool.As[chunk](moved)
			}
		}
	}
	return 0
}
