package stream

import (
	"math"

	"github.com/sextantdb/sextant/store/internal/dictionary"
	"github.com/sextantdb/sextant/store/internal/pool"
)

// incompressible is node.rawBytes of a plain node that CompressNodes has tried.
const incompressible = -1

func (nd *node) compressed() bool { return nd.rawBytes > 0 }

// readable returns nd or, if it is compressed, a plain copy whose bytes must not be changed. Reading never changes a stream.
func (s *Stream) readable(nd *node) *node {
	if !nd.compressed() {
		return nd
	}
	return nd.plainCopy(s.owner.Decoded(nd.pack))
}

// load sets it.nd from it.place. Unlike readable, it does not allocate.
func (it *Iter) load() {
	it.nd = *it.s.nodes.at(it.place)
	if it.nd.compressed() {
		it.nd.pack, it.nd.rawBytes = it.s.owner.Decoded(it.nd.pack), 0
	}
}

// plainCopy returns a copy of the compressed nd whose listpack is text.
func (nd *node) plainCopy(text []byte) *node {
	c := *nd
	c.pack, c.rawBytes = text, 0
	return &c
}

// expanded returns the node at a place, after replacing it with a plain one if it is compressed.
func (s *Stream) expanded(at place) *node {
	if nd := s.nodes.at(at); !nd.compressed() {
		return nd
	}
	return s.expand(at)
}

func (s *Stream) expand(at place) *node {
	old := s.nodes.at(at)
	nd := old.plainCopy(s.owner.Codec().Decode(s.owner.Make(int(old.rawBytes)), old.pack))
	s.owner.Free(pool.Of(old.pack))
	s.nodes.set(s.gen, at, nd, s.onHeap())
	s.tried--
	if at != (place{}) {
		s.pendingPage = uint16(min(int(s.pendingPage), at.page))
	}
	return nd
}

// limitExpansion compresses some pending nodes before the compressed nd is edited, if too many are plain. It works in batches,
// because finding them takes a walk over the index.
func (s *Stream) limitExpansion(nd *node) {
	if nd.compressed() && s.PendingNodes()*int(nd.rawBytes) >= pool.MaxExpandedBytes {
		s.owner.Recompress(func(buf *dictionary.Buffer) { s.CompressNodes(buf, pool.MaxExpandedBytes/8) })
	}
}

// HasCompressedNodes implements pool.Segmented.
func (s *Stream) HasCompressedNodes() bool { return s.tried > 0 }

// SavedBytes implements pool.Segmented. It looks at each node of a stream that has been compressed.
func (s *Stream) SavedBytes() (n int64) {
	for at := (place{}); s.tried > 0 && s.nodes.ok(at); at = s.nodes.next(at) {
		if nd := s.nodes.at(at); nd.compressed() {
			n += int64(int(nd.rawBytes) - len(nd.pack))
		}
	}
	return n
}

// PendingNodes implements pool.Segmented. The result is exact.
func (s *Stream) PendingNodes() int {
	if s.nodes.n <= 2 {
		return 0
	}
	n := s.nodes.n - int(s.tried)
	for _, end := range [...]*node{s.nodes.first(), s.tail()} {
		if end.rawBytes == 0 {
			n--
		}
	}
	return n
}

// pendingPlaces visits the places of the pending nodes. The caller may replace the node that it is given.
func (s *Stream) pendingPlaces(yield func(place) bool) {
	for at, left := (place{page: int(s.pendingPage)}), s.PendingNodes(); left > 0; at = s.nodes.next(at) {
		if at == (place{}) || s.nodes.at(at).rawBytes != 0 {
			continue
		}
		left--
		if !yield(at) {
			return
		}
	}
}

// EachPendingNode implements pool.Segmented.
func (s *Stream) EachPendingNode(fn func(text []byte)) {
	for at := range s.pendingPlaces {
		fn(s.nodes.at(at).pack)
	}
}

// CompressNodes implements pool.Segmented.
func (s *Stream) CompressNodes(buf *dictionary.Buffer, budget int) (work int) {
	for at := range s.pendingPlaces {
		s.pendingPage = uint16(min(at.page, math.MaxUint16))
		if work >= budget {
			return work
		}
		text := s.nodes.at(at).pack
		work += pool.NodeVisitBytes + min(len(text), dictionary.MaxLen)
		if data := s.owner.Compress(buf, text); data != nil {
			s.owner.Free(pool.Of(text))
			s.replace(at, data).rawBytes = int32(len(text))
		} else {
			s.replace(at, text).rawBytes = incompressible
		}
		s.tried++
	}
	s.pendingPage = uint16(min(max(len(s.nodes.pages)-1, 0), math.MaxUint16))
	return work
}

// MigrateNodes implements pool.Segmented. The upper half of the cursor is a page, and the lower half a node of that page.
func (s *Stream) MigrateNodes(buf *dictionary.Buffer, cursor uint64, budget int) (next uint64, work int) {
	at := place{page: int(cursor >> 32), item: int(uint32(cursor))}
	if s.nodes.ok(at) && at.item >= len(s.nodes.pages[at.page].items) { // the page has shrunk
		at.item = 0
	}
	for ; s.tried > 0 && s.nodes.ok(at); at = s.nodes.next(at) {
		if work >= budget {
			return uint64(at.page)<<32 | uint64(at.item), work
		}
		work += pool.NodeVisitBytes
		old := s.nodes.at(at)
		if !old.compressed() {
			continue
		}
		move, encoded := s.owner.Codec().ShouldMove(buf, old.pack)
		work += encoded
		if !move {
			continue
		}
		pack, text, compressed := s.owner.Migrate(buf, old.pack)
		nd := s.replace(at, pack)
		if !compressed {
			nd.rawBytes = incompressible
		}
		work += len(text)
	}
	return 0, work
}

// dropped updates the state of compression after nd has left the index, which had the given number of pages.
func (s *Stream) dropped(nd *node, pages int) {
	if nd.rawBytes != 0 {
		s.tried--
	}
	if len(s.nodes.pages) < pages && s.pendingPage > 0 {
		s.pendingPage--
	}
}
