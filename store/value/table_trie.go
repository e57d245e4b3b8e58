package value

import (
	"math/bits"
	"unsafe"
)

// maxSpread is the largest difference between the depths of two chunks that a directory indexed by hash bits may have. It bounds
// the directory's size per chunk, and the places that an edit rewrites.
const maxSpread = 4

// trie maps hashes to places in the directory of a table whose hashes are unevenly distributed. That happens when a client keeps
// removing the first members of a scan, because the remaining ones share ever longer prefixes. Each chunk has exactly one place,
// and unused places hold the zero chunk. The hashes stay the same, so open scans are not affected.
//
// Places and links are never reused. The table rebuilds its directory when the places run out or few are in use.
type trie struct {
	// links[0] is the root. A negative link is the complement of a place. Any other is the index of two links, between which
	// the next bit of the hash chooses.
	links  []int32
	chunks int
}

// newTrie returns the trie of chunks, which are in the order of hashes, for a directory with the given number of places.
func newTrie(chunks []chunk, places int) *trie {
	x := &trie{links: make([]int32, 1, 2*places)}
	var build func(link int, depth uint8)
	build = func(link int, depth uint8) {
		if chunks[x.chunks].depth == depth {
			x.links[link] = ^int32(x.chunks)
			x.chunks++
			return
		}
		pair := len(x.links)
		x.links[link] = int32(pair)
		x.links = append(x.links, 0, 0)
		build(pair, depth+1)
		build(pair+1, depth+1)
	}
	build(0, 0)
	return x
}

func (x *trie) clone() *trie {
	return &trie{links: append(make([]int32, 0, cap(x.links)), x.links...), chunks: x.chunks}
}

func (x *trie) memBytes() int { return int(unsafe.Sizeof(*x)) + 4*cap(x.links) }

// nextPlace is the first place that has never been used.
func (x *trie) nextPlace() int { return (len(x.links) + 1) / 2 }

func (x *trie) place(h uint64) int {
	link := x.links[0]
	for ; link >= 0; h <<= 1 {
		link = x.links[uint64(link)+h>>63]
	}
	return int(^link)
}

// link returns the index of the link that the first depth bits of h lead to.
func (x *trie) link(h uint64, depth uint8) (i int) {
	for range depth {
		i = int(x.links[i]) + int(h>>63)
		h <<= 1
	}
	return i
}

// split gives a new place to the upper half of the chunk of h, which has the given depth.
func (x *trie) split(h uint64, depth uint8) {
	i, pair := x.link(h, depth), len(x.links)
	x.links = append(x.links, x.links[i], ^int32(x.nextPlace()))
	x.links[i] = int32(pair)
	x.chunks++
}

// merge joins the two halves of a chunk of the given depth, and returns the place that is no longer used.
func (x *trie) merge(h uint64, depth uint8) (unused int) {
	i := x.link(h, depth)
	pair := x.links[i]
	x.links[i] = x.links[pair]
	x.chunks--
	return int(^x.links[pair+1])
}

// exceedsSpread reports whether a chunk has more than 1<<maxSpread places. It reads no chunk. REQUIRES: t has no trie.
func (t *table) exceedsSpread() bool {
	const half = 1 << maxSpread
	for i := 0; i+half < len(t.dir); i += 2 * half {
		if t.dir[i] == t.dir[i+half] {
			return true
		}
	}
	return false
}

// rebuildDir replaces the directory with one that suits the current chunks, with a trie if their depths differ too much.
func (t *table) rebuildDir() {
	var chunks []chunk
	shallowest, deepest := uint8(64), uint8(0)
	t.eachChunk(func(c chunk) bool {
		chunks = append(chunks, c)
		shallowest, deepest = min(shallowest, c.depth), max(deepest, c.depth)
		return true
	})
	t.trie, t.deep, t.dirShared = nil, 0, false
	if deepest-shallowest > maxSpread {
		t.bits = uint8(bits.Len(uint(len(chunks)*5/4 + 8))) // the spare places amortize the next rebuild
		t.dir = make([]chunk, 1<<t.bits)
		t.trie = newTrie(chunks, len(t.dir))
		copy(t.dir, chunks)
	} else {
		t.bits, t.dir = deepest, t.first[:0]
		if deepest > 0 {
			t.dir = make([]chunk, 0, 1<<deepest)
		}
		for _, c := range chunks {
			for range t.places(c.depth) {
				t.dir = append(t.dir, c)
			}
			if c.depth == deepest {
				t.deep++
			}
		}
	}
	if t.times != nil {
		t.times = newExpiryTree(len(t.dir), func(place int) int64 {
			if c := t.dir[place]; c.chunkHead != nil {
				return c.next
			}
			return 0
		})
	}
}
