package value

import (
	"bytes"
	"hash/maphash"
	"math/bits"
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/pool"
)

// table is a large hash or set: fields with values, or members. It is an Object.
//
// # Shape
//
// The hash of a key chooses, by its highest bits, one place of a directory whose size is a
// power of two, and through it a chunk. A chunk holds up to chunkItems items (fewer when they
// are long): one byte of each hash in one row, which a lookup searches as a whole, the
// offsets of the items beside it, and the items back to back in one byte string. A chunk that
// is full is split in two by the next bit of the hash; when it has used all bits of the
// directory, the directory doubles. So growing never moves more than one chunk and, rarely, a
// row of pointers (a million members: 256 KiB), and shrinking is the same backwards. Each chunk
// is one block (table_chunk.go). While the depths of the chunks differ widely, a trie chooses the
// place instead (table_trie.go).
//
// # Copies
//
// A table and its clone share chunks and directory, and copy what they edit (see package pool).
// Reading never writes, so a clone may be read on another goroutine while the original is edited.
//
// # Order
//
// The directory is in the order of hashes, and a hash never changes: a position between two
// hashes means the same however the table grows and shrinks. Scan's cursors are such
// positions, which is how every item that stays is seen exactly once.
type table struct {
	dir   []chunk     // 1<<bits places; a chunk of depth d has 1<<(bits-d) of them, side by side
	first [1]chunk    // dir while it has one place
	times *expiryTree // nil until an item has had an expiry time
	trie  *trie       // nil if the first bits of a hash are its place

	typ       Type // Hash: items have values; or Set
	bits      uint8
	dirShared bool  // dir, times and trie belong to a clone too
	deep      int32 // how many chunks have depth == bits; 0 with a trie
	n         int
	bigSlots  int // the sum over all chunks
	owner     pool.Owner
}

// An item in data is its key and then, in a hash, its value. Each is a head and bytes:
//
//	length<<2        the string follows
//	index<<2 | 1     the string is big[index]
//
// as a varint. In a key's head bit 1 (timed) says that the time it expires at follows the key, in
// timeBytes bytes.
const (
	chunkItems = 128     // at most so many items
	chunkBytes = 8 << 10 // and no more added beyond so many bytes,
	chunkFew   = 16      // unless there are fewer items than this
	inData     = 256     // strings up to this length stand in data

	mergeItems = chunkItems / 2
	mergeBytes = chunkBytes / 2
)

// chunkMost is what data may grow to by values that become longer. Its offsets fit 16 bits.
const chunkMost = 4 * chunkBytes

const _ = uint16(chunkMost + 2*(inData+3) + chunkItems*timeBytes)

const (
	isBig     = 1
	timed     = 2
	timeBytes = 8
)

// hashSeed makes the order of tables, and what collides, unpredictable from outside.
var hashSeed = maphash.MakeSeed()

func hashOf(key []byte) uint64 { return maphash.Bytes(hashSeed, key) }

func newTable(typ Type) *table {
	t := &table{typ: typ, deep: 1}
	t.first[0] = t.newChunk(0, 2, 32)
	t.dir = t.first[:]
	return t
}

// newSizedTable returns an empty table that takes n items of itemBytes each with few splits and reallocations.
func newSizedTable(typ Type, n, itemBytes int) *table {
	depth := uint8(0)
	for n>>depth > min(chunkItems, chunkBytes/itemBytes)*7/8 {
		depth++
	}
	if depth == 0 {
		return newTable(typ)
	}
	t := &table{typ: typ, bits: depth, deep: 1 << depth, dir: make([]chunk, 1<<depth)}
	items := n >> depth * 9 / 8
	for i := range t.dir {
		t.dir[i] = t.newChunk(depth, items, items*itemBytes)
	}
	return t
}

func (t *table) Type() Type         { return t.typ }
func (t *table) Encoding() Encoding { return Hashtable }
func (t *table) Len() int           { return t.n }

func (t *table) MemBytes() int64 {
	n := int(unsafe.Sizeof(*t)) + (len(t.dir)-1)*int(unsafe.Sizeof(chunk{})) + 8*t.bigSlots
	if t.times != nil {
		n += int(unsafe.Sizeof(*t.times)) + 8*len(*t.times)
	}
	if t.trie != nil {
		n += t.trie.memBytes()
	}
	return int64(n) + t.owner.Bytes()
}

// Clone shares everything until either is edited.
func (t *table) Clone() Object {
	t.dirShared = true
	c := *t
	c.owner = t.owner.Clone()
	if c.bits == 0 {
		c.dir = c.first[:]
	}
	return &c
}

// Owner implements pool.Collection.
func (t *table) Owner() *pool.Owner { return &t.owner }

// Walk implements pool.Collection. The cursor is a hash.
func (t *table) Walk(h uint64, v *pool.Visitor) uint64 {
	for !v.Spent() {
		c := t.at(h)
		next, bigs, shared := c.after(h), c.bigs(), t.owner.Shared(&c.block)
		unshare := func() {
			if shared {
				bigs, shared = slices.Clone(bigs), false
				c.big = unsafe.SliceData(bigs)
			}
		}
		for i, b := range bigs {
			if b == nil {
				continue
			}
			if b = v.Visit(b); b != nil {
				unshare()
				bigs[i] = b
			}
		}
		if b := v.Visit(&c.block); b != nil {
			unshare()
			c.chunkHead = pool.As[chunkHead](b)
		}
		if c != t.at(h) {
			t.place(h, c)
		}
		if h = next; h == 0 {
			break
		}
	}
	return h
}

func (t *table) at(h uint64) chunk {
	if t.trie != nil {
		return t.dir[t.trie.place(h)]
	}
	return t.dir[h>>(64-t.bits)]
}

func (t *table) hasValues() bool { return t.typ == Hash }

// get is the value of key (empty in a set), the time it expires at (0: never), and whether it is
// there.
func (t *table) get(key []byte) (val []byte, at int64, ok bool) {
	h := hashOf(key)
	c := t.at(h)
	i, end := c.find(h, key)
	if i < 0 {
		return nil, 0, false
	}
	if !t.hasValues() {
		return nil, c.time(int(c.offs()[i])), true
	}
	v, _ := c.str(end)
	return v, c.time(int(c.offs()[i])), true
}

// Warm implements Warmer. A lookup follows the directory to a chunk and its rows, and from there to the item.
func (t *table) Warm(calls []Foreseen) {
	var hashes [WarmMost]uint64
	n := min(len(calls), WarmMost)
	for i := range n {
		h := hashOf(calls[i][0])
		hashes[i] = h
		arena.Prefetch(uintptr(unsafe.Pointer(&t.dir[h>>(64-t.bits)])))
	}
	for _, h := range hashes[:n] {
		c := uintptr(unsafe.Pointer(t.at(h).chunkHead))
		arena.Prefetch(c)
		arena.Prefetch(c + 64)
		arena.Prefetch(c + 128)
	}
	for _, h := range hashes[:n] {
		c := t.at(h)
		if i := bytes.IndexByte(c.tags(), c.tag(h)); i >= 0 {
			arena.Prefetch(uintptr(unsafe.Pointer(&c.offs()[i])))
		}
	}
	for _, h := range hashes[:n] {
		c := t.at(h)
		if i := bytes.IndexByte(c.tags(), c.tag(h)); i >= 0 {
			item := uintptr(unsafe.Pointer(&c.data()[c.offs()[i]]))
			arena.Prefetch(item)
			arena.Prefetch(item + 64)
		} else {
			arena.Prefetch(uintptr(unsafe.Pointer(unsafe.SliceData(c.data()))) + uintptr(c.used)) // where a new item goes
		}
	}
}

// set makes key have a value and reports whether key is new; the time at which a key expires
// stays. In a set val is not used.
func (t *table) set(key, val []byte) bool {
	h := hashOf(key)
	c := t.at(h)
	if i, from := c.find(h, key); i >= 0 {
		if t.hasValues() {
			if old, _ := c.str(from); !bytes.Equal(old, val) {
				t.replace(h, c, i, val)
			}
		}
		return false
	}
	t.insert(h, c, key, val, 0)
	return true
}

// insert adds an item that expires at a time, 0 for never. REQUIRES: c is the chunk of h, and does not have key.
func (t *table) insert(h uint64, c chunk, key, val []byte, at int64) {
	for c.full() {
		t.split(h)
		c = t.at(h)
	}
	c = t.writable(c)
	t.addItem(&c, h, key, val, at)
	t.place(h, c)
	t.n++
}

func (t *table) replace(h uint64, c chunk, i int, val []byte) {
	if int(c.used)+storedBytes(val) > chunkMost {
		// The item moves: out, and in again after what a new item may need.
		key, _ := c.str(int(c.offs()[i]))
		key = bytes.Clone(key)
		at := c.time(int(c.offs()[i]))
		t.remove(key)
		t.set(key, val)
		if at != 0 {
			t.setTime(key, at)
		}
		return
	}
	c = t.writable(c)
	t.replaceValue(&c, i, val)
	t.place(h, c)
}

// remove takes key out and reports whether it was there.
func (t *table) remove(key []byte) bool {
	h := hashOf(key)
	c := t.at(h)
	i, _ := c.find(h, key)
	if i < 0 {
		return false
	}
	t.removeAt(h, c, i)
	return true
}

func (t *table) removeAt(h uint64, c chunk, i int) {
	c = t.writable(c)
	was := c.time(int(c.offs()[i]))
	t.cutItem(&c, i)
	c.noteTime(was, 0)
	t.shrink(h, c)
}

// shrink places c, the chunk of h, after it has lost items, and frees memory.
func (t *table) shrink(h uint64, c chunk) {
	t.trim(&c)
	t.place(h, c)
	for c.n <= mergeItems/2 && c.depth > 0 && t.merge(h, c) {
		c = t.at(h)
	}
}

// writable returns c, or a copy if c is shared. The caller edits the result and places it.
func (t *table) writable(c chunk) chunk {
	if t.owner.Shared(&c.block) {
		c.big = unsafe.SliceData(slices.Clone(c.bigs()))
		c.chunkHead = pool.As[chunkHead](t.owner.Move(&c.block))
	}
	return c
}

// places is the number of places of a chunk of a depth.
func (t *table) places(depth uint8) int {
	if t.trie != nil {
		return 1
	}
	return 1 << (t.bits - depth)
}

// span is the first of the places of chunks of a depth that h has, and how many they are.
func (t *table) span(h uint64, depth uint8) (from, n int) {
	if t.trie != nil {
		return t.trie.place(h), 1
	}
	n = t.places(depth)
	return int(h>>(64-t.bits)) &^ (n - 1), n
}

// unshareDir copies the directory if a clone uses it too.
func (t *table) unshareDir() {
	if t.dirShared {
		t.setDir(t.bits)
	}
}

// place puts c where h leads to, and records its earliest expiry time.
func (t *table) place(h uint64, c chunk) {
	t.unshareDir()
	if t.times == nil && c.next != 0 {
		t.times = newExpiryTree(len(t.dir), func(int) int64 { return 0 })
	}
	from, n := t.span(h, c.depth)
	for i := from; i < from+n; i++ {
		if t.dir[i] = c; t.times != nil {
			t.times.set(i, c.next)
		}
	}
}

// setDir replaces the directory by a private one with 1<<bits places. REQUIRES: no chunk is deeper than bits, or, with a
// trie, bits is unchanged.
func (t *table) setDir(bits uint8) {
	old := func(i int) int { return i << t.bits >> bits }
	dir := t.first[:]
	if bits > 0 {
		dir = make([]chunk, 1<<bits)
	}
	for i := range dir {
		dir[i] = t.dir[old(i)]
	}
	if bits > 0 {
		t.first[0] = chunk{}
	}
	if t.times != nil {
		t.times = newExpiryTree(len(dir), func(i int) int64 { return t.times.get(old(i)) })
	}
	if t.trie != nil {
		t.trie = t.trie.clone()
	}
	t.dir, t.bits, t.dirShared = dir, bits, false
}

// split divides the chunk of h in two.
func (t *table) split(h uint64) {
	c := t.at(h)
	rebuild := false
	switch {
	case t.trie != nil:
		t.unshareDir()
		t.trie.split(h, c.depth)
		rebuild = t.trie.nextPlace() == len(t.dir)
	case c.depth == t.bits:
		t.setDir(t.bits + 1)
		t.deep = 0
		rebuild = t.exceedsSpread()
	}
	depth := c.depth + 1
	var sides, tags [chunkItems]uint8
	var items, size [2]int
	for i, off := range c.offs() {
		key, _ := c.str(int(off))
		side := c.tags()[i] >> 7
		sides[i], tags[i] = side, c.tag(hashOf(key)<<1)
		items[side]++
		size[side] += len(t.encoded(c, i))
	}
	var halves [2]chunk
	for side := range halves {
		halves[side] = t.newChunk(depth, withSpare(items[side], depth), withSpare(size[side], depth))
	}
	for i, side := range sides[:c.n] {
		t.moveItem(&halves[side], c, i, tags[i])
	}
	bit := uint64(1) << (64 - depth)
	t.place(h&^bit, halves[0])
	t.place(h|bit, halves[1])
	t.freeChunk(c)
	switch {
	case rebuild:
		t.rebuildDir()
	case t.trie == nil && depth == t.bits:
		t.deep += 2
	}
}

// merge joins c, the chunk of h, with its neighbour if they make no more than half a chunk,
// and reports whether it did.
func (t *table) merge(h uint64, c chunk) bool {
	depth := c.depth
	other := t.at(h ^ uint64(1)<<(64-depth))
	items, size := int(c.n)+int(other.n), int(c.used)+int(other.used)
	if other.depth != depth || items > mergeItems || size > mergeBytes {
		return false
	}
	m := t.newChunk(depth-1, items, size)
	side := m.tag(h) & 0x80
	for _, from := range [2]chunk{c, other} {
		for i, tag := range from.tags() {
			t.moveItem(&m, from, i, side|tag>>1)
		}
		side ^= 0x80
	}
	t.placeMerged(h, m)
	t.freeChunk(c)
	t.freeChunk(other)
	return true
}

// placeMerged puts m in the places of its two halves, and shrinks the directory if possible.
func (t *table) placeMerged(h uint64, m chunk) {
	if t.trie != nil {
		t.unshareDir()
		unused := t.trie.merge(h, m.depth)
		t.dir[unused] = chunk{}
		if t.times != nil {
			t.times.set(unused, 0)
		}
		t.place(h, m)
		if 8*t.trie.chunks <= len(t.dir) {
			t.rebuildDir()
		}
		return
	}
	t.place(h, m)
	if m.depth+1 == t.bits {
		for t.deep -= 2; t.deep == 0; {
			t.halve()
		}
	}
	if t.bits-m.depth > maxSpread {
		t.rebuildDir()
	}
}

// halve makes the directory half as large. REQUIRES: no chunk has the depth of the directory.
func (t *table) halve() {
	t.setDir(t.bits - 1)
	t.eachChunk(func(c chunk) bool {
		if c.depth == t.bits {
			t.deep++
		}
		return true
	})
}

// eachChunk visits the chunks in the order of hashes, until fn returns false.
func (t *table) eachChunk(fn func(chunk) bool) bool {
	for h := uint64(0); ; {
		c := t.at(h)
		if !fn(c) {
			return false
		}
		h = c.after(h)
		if h == 0 {
			return true
		}
	}
}

// each visits all items, in the order of hashes' beginnings, until fn returns false.
func (t *table) each(fn func(key, val []byte) bool) bool {
	return t.eachChunk(func(c chunk) bool {
		for _, off := range c.offs() {
			if !fn(c.item(int(off), t.hasValues())) {
				return false
			}
		}
		return true
	})
}

// eachTimed is each with the times at which items expire, 0 for never.
func (t *table) eachTimed(fn func(key, val []byte, at int64) bool) bool {
	return t.eachChunk(func(c chunk) bool {
		for _, off := range c.offs() {
			key, val := c.item(int(off), t.hasValues())
			if !fn(key, val, c.time(int(off))) {
				return false
			}
		}
		return true
	})
}

// filter returns a new table with the members of a set for which keep reports true. It copies chunk by chunk, without
// hashing or splitting.
func (t *table) filter(keep func(member []byte) bool) *table {
	to := &table{typ: t.typ, bits: t.bits, deep: t.deep}
	if to.dir = to.first[:]; t.bits > 0 {
		to.dir = make([]chunk, len(t.dir))
	}
	if t.trie != nil {
		to.trie = t.trie.clone()
	}
	var room [chunkItems]uint8
	first := uint64(0)
	t.eachChunk(func(from chunk) bool {
		kept, size := room[:0], 0
		for i, off := range from.offs() {
			if member, _ := from.str(int(off)); keep(member) {
				kept, size = append(kept, uint8(i)), size+storedBytes(member)
			}
		}
		c := to.newChunk(from.depth, len(kept), size)
		for _, i := range kept {
			member, _ := from.str(int(from.offs()[i]))
			to.putStr(&c, c.begin(from.tags()[i], storedBytes(member)), member)
		}
		to.place(first, c)
		to.n += len(kept)
		first = from.after(first)
		return true
	})
	for h := uint64(0); ; {
		c := to.at(h)
		for c.depth > 0 && to.merge(h, c) {
			c = to.at(h)
		}
		h = c.after(h)
		if h == 0 {
			break
		}
	}
	if to.trie != nil { // merging in the order of hashes makes depths differ for a while
		to.rebuildDir()
	}
	return to
}

// random is an item, each with the same chance. rnd gives 64 random bits. REQUIRES: Len() > 0.
func (t *table) random(rnd func() uint64) (key, val []byte) {
	// A directory place is one share of the hashes. Items get equal chances when a place is
	// taken only as often as its chunk is full, and as its share of the chunk's places.
	if len(t.dir) == 1 {
		c := t.dir[0]
		return c.item(int(c.offs()[rnd()%uint64(t.n)]), t.hasValues())
	}
	for range 256 + len(t.dir) {
		r := rnd()
		c := t.dir[r>>(64-t.bits)]
		i := int(r & (chunkItems - 1)) // other bits than the directory's, which are fewer than 57
		if c.chunkHead != nil && i < len(c.offs()) && r>>7&uint64(t.places(c.depth)-1) == 0 {
			return c.item(int(c.offs()[i]), t.hasValues())
		}
	}
	// Nearly empty: many long items, or what deletions have left. Count.
	i := int(rnd() % uint64(t.n))
	t.eachChunk(func(c chunk) bool {
		if i < len(c.offs()) {
			key, val = c.item(int(c.offs()[i]), t.hasValues())
			return false
		}
		i -= len(c.offs())
		return true
	})
	return key, val
}

// pageEnd returns the tag after the first count distinct tags from first on, or 256 if the chunk has no more.
func (c *chunkHead) pageEnd(first byte, count int) uint64 {
	if int(c.n) <= count {
		return 256
	}
	var present [4]uint64
	for _, tag := range c.tags() {
		present[tag>>6] |= 1 << (tag & 63)
	}
	present[first>>6] &^= 1<<(first&63) - 1
	for i := first >> 6; i < 4; i++ {
		for word := present[i]; word != 0; word &= word - 1 {
			if count--; count < 0 {
				return uint64(i)<<6 + uint64(bits.TrailingZeros64(word))
			}
		}
	}
	return 256
}

// scan visits about count items from a cursor on, with the times at which they expire, and
// returns the next cursor, 0 at the end. fn must not change the table.
func (t *table) scan(cursor uint64, count int, fn func(key, val []byte, at int64)) uint64 {
	pos := bits.Reverse64(cursor)
	for chunks := 10 * int64(count); ; chunks-- {
		c := t.at(pos)
		first, shift := c.tag(pos), c.tagShift()
		limit := c.pageEnd(first, max(count, 1))
		next := (pos>>shift&^0xff + limit) << shift
		partial := pos&(1<<shift-1) != 0 // the cursor comes from a chunk that has been merged since
		for i, tag := range c.tags() {
			if uint64(tag-first) >= limit-uint64(first) {
				continue
			}
			off := c.offs()[i]
			key, end := c.str(int(off))
			if partial && tag == first && hashOf(key) < pos {
				continue
			}
			count--
			var val []byte
			at := c.time(int(off))
			if t.hasValues() {
				if at != 0 {
					end += timeBytes
				}
				val, _ = c.str(end)
			}
			fn(key, val, at)
		}
		if next == 0 || count <= 0 || chunks <= 0 {
			return bits.Reverse64(next)
		}
		pos = next
	}
}
