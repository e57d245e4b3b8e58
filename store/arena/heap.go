//go:build !arenacheck && !race

package arena

import (
	"math/bits"
	"unsafe"
)

// Checked reports whether this is the checking variant.
const Checked = false

// kinds of blocks, in the low three bits of a Ref (blocks are aligned to 8): 0 to 2 are
// slab sizes, see slabSizes.
const kindSpan = 3

// bins sort the slabs of a class that have free blocks by how full they are: more than a half free, a quarter, an eighth,
// a sixteenth, or less. Defrag works among nearly full slabs, so that is where it needs the resolution.
const bins = 5

// Heap is a set of blocks with one owner, whose lock guards it.
type Heap struct {
	a      *Arena
	stats  Stats
	evac   *slab           // the slab being emptied by Defrag, in no bin
	evacAt uint32          // the next block of evac to look at
	empty  *slab           // the slab emptied last; it may be in use again
	exact  bool            // every block has the smallest class that fits; see slabFor
	scan   int             // the class Defrag looks at next
	class  *[classes]class // 5.5 KB, nil until the first block: most heaps of a small node have none. Not in Stats
}

type class struct {
	bin   [bins]*slab // heads of the lists of slabs with a free block
	slabs int32
	live  int32 // blocks in use
}

// fullest is the slab that serves the next allocation, or nil if all are full.
func (c *class) fullest() *slab {
	for b := bins - 1; b >= 0; b-- {
		if s := c.bin[b]; s != nil {
			return s
		}
	}
	return nil
}

// excess is the number of free blocks of class number ci beyond those that are tolerated: a slab's worth, or a share of the
// blocks in use.
func (c *class) excess(ci int) int64 {
	per := int64(slabBlocks[ci])
	return int64(c.slabs)*per - int64(c.live) - max(per+per/8, int64(c.live)/liveBlocksPerHole[slabKind[ci]])
}

// liveBlocksPerHole is that share, by kind of slab. It is lower for large blocks, because one move recovers more memory.
var liveBlocksPerHole = [len(slabSizes)]int64{32, 32, 128}

// Recoverable is about how many bytes compaction can return to the arena.
func (h *Heap) Recoverable() (n int64) {
	if h.class != nil {
		for ci := range h.class {
			if h.class[ci].slabs < 2 {
				continue
			}
			excess := max(0, h.class[ci].excess(ci))
			if per := int64(slabBlocks[ci]); slabKind[ci] == 2 {
				// One excess block frees a whole slab. For the largest slabs, the difference adds up to megabytes.
				excess = (excess + per - 1) / per * per
			}
			n += excess * int64(classSize[ci])
		}
	}
	return n
}

// slab is the header at a slab's start, in mapped memory: its pointers point to other
// slabs, never to Go's heap.
type slab struct {
	next, prev *slab
	class      uint16
	bin        uint8
	evac       bool
	live       uint32 // blocks in use
	used       uint32 // blocks ever used: those from here on are untouched memory
	head       uint32 // first free block below used, +1; 0 is none
}

const _ = slabHeader - unsafe.Sizeof(slab{}) // the header fits

// NewHeap makes an empty heap.
func (a *Arena) NewHeap() *Heap { return &Heap{a: a} }

// Stats returns the heap's counts.
func (h *Heap) Stats() Stats { return h.stats }

// Blocks is Stats().Blocks.
func (h *Heap) Blocks() int64 { return h.stats.Blocks }

// BlockBytes is Stats().Block, which the owner asks often.
func (h *Heap) BlockBytes() int64 { return h.stats.Block }

// At is the address of the block's memory, of Size(r) bytes.
func (h *Heap) At(r Ref) unsafe.Pointer { return pointer(uintptr(r) &^ 7) }

// Size is how many bytes the block really has.
func (h *Heap) Size(r Ref) int {
	if r&7 == kindSpan {
		return *spanPages(r)*pageSize - spanHeader
	}
	return int(classSize[slabOf(r).class])
}

// Bytes is the block's memory.
func (h *Heap) Bytes(r Ref) []byte { return unsafe.Slice((*byte)(h.At(r)), h.Size(r)) }

// Alloc returns a block of at least n bytes. Its content is arbitrary.
func (h *Heap) Alloc(n int) Ref { return h.AllocRoom(n, n) }

// AllocRoom is Alloc(n) of a block with room to grow to room bytes by Resize.
func (h *Heap) AllocRoom(n, room int) Ref {
	h.stats.Blocks++
	h.stats.Asked += int64(n)
	if room > slabMax {
		pages := (room + spanHeader + pageSize - 1) >> pageBits
		addr, warm := h.a.allocSpan(pages)
		if !warm {
			prefault(addr, n+spanHeader)
		}
		h.stats.Block += int64(pages)*pageSize - spanHeader
		h.stats.Slab += int64(pages) * pageSize
		*(*int)(pointer(addr)) = pages
		return Ref(addr + spanHeader | kindSpan)
	}
	if h.class == nil {
		h.class = new([classes]class)
	}
	ci := classOf(room)
	s := h.class[ci].fullest()
	if s == nil {
		s = h.slabFor(ci)
		ci = int(s.class)
	}
	c := &h.class[ci]
	size := classSize[ci]
	h.stats.Block += int64(size)
	c.live++
	i := s.head
	if i != 0 {
		i--
		s.head = *(*uint32)(s.block(i))
	} else {
		i = s.used
		s.used++
	}
	s.live++
	h.rebin(s)
	return Ref(uintptr(s.block(i)) | uintptr(slabKind[ci]))
}

// Free ends a block. n is the size last asked for it.
func (h *Heap) Free(r Ref, n int) {
	h.stats.Blocks--
	h.stats.Asked -= int64(n)
	if r&7 == kindSpan {
		pages := *spanPages(r)
		h.stats.Block -= int64(pages)*pageSize - spanHeader
		h.stats.Slab -= int64(pages) * pageSize
		h.a.release(uintptr(r)&^7-spanHeader, pages)
		return
	}
	s := slabOf(r)
	size := classSize[s.class]
	i := uint32(uintptr(r)&^7-uintptr(unsafe.Pointer(s))-slabHeader) / size
	*(*uint32)(s.block(i)) = s.head
	s.head = i + 1
	s.live--
	h.stats.Block -= int64(size)
	h.class[s.class].live--
	if s.evac {
		if s.live == 0 {
			h.evac = nil
			h.freeSlab(s)
		}
		return
	}
	h.rebin(s)
	if s.live == 0 {
		// The slab emptied last is kept, or a key set and deleted in turn would get and give
		// back pages each time.
		if e := h.empty; e != nil && e != s && e.live == 0 {
			h.unlink(e)
			h.freeSlab(e)
		}
		h.empty = s
	}
}

// Resize changes the asked size of the block from old to n without moving it; false means
// that it must move (or, to shrink, should).
func (h *Heap) Resize(r Ref, old, n int) bool {
	// A block of old bytes has room for the class of old. So that needs no look at the slab, which is seldom in the cache.
	if n < old || n > old && n > ClassSize(old) {
		if n > h.Size(r) || (n < old && ClassSize(n) != h.Size(r)) {
			return false
		}
	}
	h.stats.Asked += int64(n - old)
	return true
}

// Trim gives the slab kept without blocks back to the arena.
func (h *Heap) Trim() {
	if e := h.empty; e != nil && e.live == 0 {
		h.unlink(e)
		h.freeSlab(e)
	}
}

// Defrag empties sparse slabs: it calls move for up to budget blocks, which must move each
// (Alloc, copy, Free) and report true, or report false when it cannot. more tells that
// there is more worth doing.
func (h *Heap) Defrag(budget int, move func(Ref) bool) (moved int, more bool) {
	for moved < budget {
		if h.evac == nil && !h.pickVictim() {
			return moved, false
		}
		s := h.evac
		var live [128]byte // one bit a block; the smallest class has 1020 of them
		s.liveBits(&live)
		kind := uintptr(slabKind[s.class])
		for ; h.evac == s && h.evacAt < s.used && moved < budget; h.evacAt++ {
			i := h.evacAt
			if live[i>>3]&(1<<(i&7)) == 0 {
				continue
			}
			if !move(Ref(uintptr(s.block(i)) | kind)) {
				// The owner is busy with the block (or lost it): leave the slab alone.
				h.evacAt = s.used
				break
			}
			moved++
			h.stats.Moves++
		}
		if h.evac == s && h.evacAt >= s.used {
			// Blocks remain: they could not be moved. Use the slab as before.
			s.evac = false
			h.evac = nil
			h.link(s)
			return moved, false
		}
	}
	return moved, true
}

// pickVictim chooses the next slab to empty, if any class has excess free blocks.
func (h *Heap) pickVictim() bool {
	if h.class == nil {
		return false
	}
	for range classes {
		h.scan = (h.scan + 1) % classes
		c := &h.class[h.scan]
		if c.slabs < 2 || c.excess(h.scan) <= 0 {
			continue
		}
		for b := range c.bin {
			if s := c.bin[b]; s != nil {
				h.unlink(s)
				if s.live == 0 {
					h.freeSlab(s)
					return h.pickVictim()
				}
				s.evac = true
				h.evac, h.evacAt = s, 0
				return true
			}
		}
	}
	return false
}

// A class with fewer than borrowBelow slabs may use blocks that are up to 1/borrowShare larger.
const (
	borrowBelow = 8
	borrowShare = 4
)

// slabFor returns a slab for a block of class ci, which has none free. A rarely used class borrows from a slightly larger one
// if it can. Otherwise, with sizes that vary, every heap would keep a partly filled slab of every class.
func (h *Heap) slabFor(ci int) *slab {
	if !h.exact && h.class[ci].slabs < borrowBelow {
		largest := classSize[ci] + classSize[ci]/borrowShare
		for other := ci + 1; other < classes && classSize[other] <= largest; other++ {
			if s := h.class[other].fullest(); s != nil {
				return s
			}
		}
	}
	return h.newSlab(ci)
}

func (h *Heap) newSlab(ci int) *slab {
	size := slabSizes[slabKind[ci]]
	addr := h.a.allocSlab(slabKind[ci])
	if h.class[ci].slabs >= prefaultFrom && slabKind[ci] < 2 {
		prefault(addr, size)
	}
	s := (*slab)(pointer(addr))
	*s = slab{class: uint16(ci)}
	if h.class[ci].slabs++; h.class[ci].slabs == 1 {
		h.a.slack.Add(int64(size) / 2)
	}
	h.stats.Slab += int64(size)
	h.link(s)
	return s
}

// freeSlab gives s back. REQUIRES: s has no block and is in no bin.
func (h *Heap) freeSlab(s *slab) {
	if h.empty == s {
		h.empty = nil
	}
	size := slabSizes[slabKind[s.class]]
	if h.class[s.class].slabs--; h.class[s.class].slabs == 0 {
		h.a.slack.Add(-int64(size) / 2)
	}
	h.stats.Slab -= int64(size)
	h.a.release(uintptr(unsafe.Pointer(s)), size>>pageBits)
}

// rebin moves s to the bin its filling asks for.
func (h *Heap) rebin(s *slab) {
	if b := s.wantBin(); b != s.bin {
		h.unlink(s)
		h.linkAt(s, b)
	}
}

func (h *Heap) link(s *slab) { h.linkAt(s, s.wantBin()) }

// wantBin is the bin that s belongs in, or bins when it is full.
func (s *slab) wantBin() uint8 {
	blocks := slabBlocks[s.class]
	if s.live == blocks {
		return bins
	}
	return uint8(min(bits.Len32(blocks/(blocks-s.live)), bins) - 1)
}

func (h *Heap) linkAt(s *slab, b uint8) {
	s.bin = b
	s.prev, s.next = nil, nil
	if b == bins {
		return
	}
	head := &h.class[s.class].bin[b]
	if s.next = *head; s.next != nil {
		s.next.prev = s
	}
	*head = s
}

func (h *Heap) unlink(s *slab) {
	if s.bin == bins {
		return
	}
	if s.prev != nil {
		s.prev.next = s.next
	} else {
		h.class[s.class].bin[s.bin] = s.next
	}
	if s.next != nil {
		s.next.prev = s.prev
	}
}

func slabOf(r Ref) *slab {
	return (*slab)(pointer(uintptr(r) &^ (uintptr(slabSizes[r&7]) - 1)))
}

// block is the address of block i.
func (s *slab) block(i uint32) unsafe.Pointer {
	return unsafe.Add(unsafe.Pointer(s), slabHeader+uintptr(i)*uintptr(classSize[s.class]))
}

// liveBits sets the bits of the blocks in use.
func (s *slab) liveBits(live *[128]byte) {
	for i := uint32(0); i < s.used; i++ {
		live[i>>3] |= 1 << (i & 7)
	}
	for i := s.head; i != 0; i = *(*uint32)(s.block(i - 1)) {
		live[(i-1)>>3] &^= 1 << ((i - 1) & 7)
	}
}

func spanPages(r Ref) *int { return (*int)(pointer(uintptr(r)&^7 - spanHeader)) }
