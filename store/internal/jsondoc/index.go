package jsondoc

import (
	"bytes"
	"hash/maphash"
	"math/bits"
)

// index maps the member names of a large object to their chunks, by linear probing. A slot is 0, or holds the hash of a name
// above its chunk's handle. The slots are divided into pages, so that a write after a snapshot copies one page.
type index struct {
	doc   *Doc
	slots uint32 // 0 or a power of two
	pages handle
}

const pageSlots = 511 // fills a 4 KB block

// nameSeed is random, so a client cannot choose names that collide. No reply depends on it.
var nameSeed = maphash.MakeSeed()

func hashName(name []byte) uint32 { return uint32(maphash.Bytes(nameSeed, name)) | 1<<31 }

func slotFor(name []byte, chunk handle) uint64 { return uint64(hashName(name))<<32 | uint64(chunk) }

func (l large) index() index {
	dir := l.directory()
	return index{l.doc, dir.slots, dir.pages}
}

func (x index) pageHandles() []handle {
	return itemsOf[handle](x.doc.blocks[x.pages], 0, int(x.slots+pageSlots-1)/pageSlots)
}

func (x index) eachBlock(visit func(handle)) {
	if x.slots > 0 {
		for _, page := range x.pageHandles() {
			visit(page)
		}
		visit(x.pages)
	}
}

func (x index) get(i uint32) uint64 {
	return itemsOf[uint64](x.doc.blocks[x.pageHandles()[i/pageSlots]], 8*int(i%pageSlots), 1)[0]
}

func (x index) set(i uint32, slot uint64) {
	page := x.pageHandles()[i/pageSlots]
	itemsOf[uint64](x.doc.writable(page, x.doc.blocks[page].Len(), 0), 8*int(i%pageSlots), 1)[0] = slot
}

func (x index) home(slot uint64) uint32 { return uint32(slot>>32) & (x.slots - 1) }
func (x index) next(i uint32) uint32    { return (i + 1) & (x.slots - 1) }

// seek returns the first position from slot's home that holds want.
func (x index) seek(slot, want uint64) uint32 {
	i := x.home(slot)
	for x.get(i) != want {
		i = x.next(i)
	}
	return i
}

func (x index) remove(slot uint64) {
	hole := x.seek(slot, slot)
	for i := x.next(hole); x.get(i) != 0; i = x.next(i) {
		if s, mask := x.get(i), x.slots-1; (i-x.home(s))&mask >= (i-hole)&mask {
			x.set(hole, s)
			hole = i
		}
	}
	x.set(hole, 0)
}

// resizeIndex keeps the index between one eighth and three quarters full.
func (l large) resizeIndex() index {
	const minSlots = 8
	old, count := l.index(), uint64(l.directory().count)
	if slots := uint64(old.slots); 4*count <= 3*slots && (8*count >= slots || slots == minSlots) {
		return old
	}
	x := index{doc: l.doc, slots: max(minSlots, uint32(1)<<bits.Len64(count*4/3))}
	x.pages = l.doc.alloc(4 * int(x.slots/pageSlots+1))
	pages := x.pageHandles()
	for i := range pages {
		pages[i] = l.doc.alloc(8 * min(pageSlots, int(x.slots)-i*pageSlots))
		clear(l.doc.blocks[pages[i]].Bytes())
	}
	for i := range old.slots {
		if slot := old.get(i); slot != 0 {
			x.set(x.seek(slot, 0), slot)
		}
	}
	old.eachBlock(l.doc.free)
	dir := l.editDirectory(0)
	dir.slots, dir.pages = x.slots, x.pages
	return x
}

// indexMembers adds members that the directory already counts.
func (l large) indexMembers(entries []byte, chunk handle) {
	x := l.resizeIndex()
	for it := (Iterator{entries: entries, object: true}); it.Next(); {
		slot := slotFor(it.Name, chunk)
		x.set(x.seek(slot, 0), slot)
	}
}

func (l large) reindexMembers(entries []byte, from, to handle) {
	x := l.index()
	for it := (Iterator{entries: entries, object: true}); it.Next(); {
		slot := slotFor(it.Name, from)
		x.set(x.seek(slot, slot), slotFor(it.Name, to))
	}
}

func (l large) findMember(name []byte) (p place, ok bool) {
	x, hash := l.index(), hashName(name)
	for i := hash & (x.slots - 1); ; i = x.next(i) {
		slot := x.get(i)
		if slot == 0 {
			return p, false
		}
		if uint32(slot>>32) != hash {
			continue
		}
		p.chunk = handle(slot)
		p.entries = l.doc.chunk(p.chunk).data()
		p.entry, p.value = findMember(p.entries, name)
		if p.entry >= 0 {
			p.end = p.value + valueSize(p.entries[p.value:])
			return p, true
		}
	}
}

// removeMember moves the last member into the place of the named one.
func (l large) removeMember(name []byte) {
	refs := l.directory().refs()
	last := place{chunk: refs[len(refs)-1].chunk}
	c := l.doc.chunk(last.chunk)
	last.entries = c.data()
	last.entry = skipEntries(last.entries, Object, int(c.count)-1)
	moved := bytes.Clone(last.entries[last.entry:])
	movedName, _ := inlineText(moved)
	l.index().remove(slotFor(movedName, last.chunk))
	l.splice(last, last.entry, len(last.entries), nil, -1)
	if p, ok := l.findMember(name); ok {
		l.index().remove(slotFor(name, p.chunk))
		l.indexMembers(moved, p.chunk)
		l.splice(p, p.entry, p.end, moved, 0)
	}
	l.resizeIndex()
}
