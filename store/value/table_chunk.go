package value

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/pool"
)

// chunk is a part of a table: all items whose hash begins with the same depth bits. Edits may change either pointer, after
// which the table must place the chunk again.
type chunk struct {
	*chunkHead
	// big points to an array on the Go heap, because blocks cannot hold pointers. The array is shared with a clone if the
	// chunk's block is.
	big **pool.Block
}

// chunkHead starts a chunk's block. The tags, the offsets and the data follow it.
type chunkHead struct {
	block    pool.Block
	next     int64  // the earliest expiry time of an item; 0 if none has one
	used     uint16 // bytes of data
	bigSlots uint16 // length of chunk.big
	n        uint8  // items
	rows     uint8  // capacity of tags and offsets; even, so that offsets are aligned
	depth    uint8
}

const chunkHeadBytes = int(unsafe.Sizeof(chunkHead{}))

// tagShift is the position of the tag in a hash. The tag is the byte after the bits that all items of the chunk share, so
// tags are in the order of hashes, and a scan can select items without hashing them.
func (c *chunkHead) tagShift() uint8 { return (56 - c.depth) & 63 }

func (c *chunkHead) tag(h uint64) byte { return byte(h >> c.tagShift()) }

// after returns the lowest hash of the next chunk, or 0 after the last. h is any hash of c.
func (c *chunkHead) after(h uint64) uint64 { return (h | ^uint64(0)>>c.depth) + 1 }

// tags holds the tag of each item.
func (c *chunkHead) tags() []byte {
	return unsafe.Slice((*byte)(unsafe.Add(unsafe.Pointer(c), chunkHeadBytes)), c.n)
}

// offs holds the position of each item in data.
func (c *chunkHead) offs() []uint16 {
	return unsafe.Slice((*uint16)(unsafe.Add(unsafe.Pointer(c), chunkHeadBytes+int(c.rows))), c.n)
}

// data holds the items back to back.
func (c *chunkHead) data() []byte {
	return unsafe.Slice((*byte)(unsafe.Add(unsafe.Pointer(c), chunkHeadBytes+3*int(c.rows))), c.used)
}

// room is the capacity of data.
func (c *chunkHead) room() int { return c.block.Len() - pool.SizeOf[chunkHead]() - 3*int(c.rows) }

// bigs holds the strings that are too long for data, or nil in unused slots. The strings are immutable.
func (c chunk) bigs() []*pool.Block { return unsafe.Slice(c.big, c.bigSlots) }

func (c *chunkHead) full() bool { return c.n >= chunkItems || c.used >= chunkBytes && c.n >= chunkFew }

// find returns the number of the item with key and the position of its value, or -1.
func (c chunk) find(h uint64, key []byte) (i, end int) {
	tags, tag := c.tags(), c.tag(h)
	for from := 0; ; from = i + 1 {
		i = bytes.IndexByte(tags[from:], tag)
		if i < 0 {
			return -1, 0
		}
		i += from
		off := int(c.offs()[i])
		if k, end := c.str(off); string(k) == string(key) {
			if c.data()[off]&timed != 0 {
				end += timeBytes
			}
			return i, end
		}
	}
}

// head decodes the head of the string at a position and returns the position after the head.
func (c *chunkHead) head(at int) (head, end int) {
	data := c.data()
	head = int(data[at])
	if head < 0x80 {
		return head, at + 1
	}
	return head&0x7f | int(data[at+1])<<7, at + 2
}

// str returns the string at a position and the position after it.
func (c chunk) str(at int) (s []byte, end int) {
	head, at := c.head(at)
	n := head >> 2
	if head&isBig != 0 {
		return c.bigs()[n].Bytes(), at
	}
	return c.data()[at : at+n : at+n], at + n
}

// skip returns the position after the string at a position and after its expiry time, if it has one.
func (c *chunkHead) skip(at int) int {
	head, end := c.head(at)
	if head&isBig == 0 {
		end += head >> 2
	}
	if head&timed != 0 {
		end += timeBytes
	}
	return end
}

// item returns the key and, in a hash, the value of the item at a position.
func (c chunk) item(at int, values bool) (key, val []byte) {
	key, end := c.str(at)
	if values {
		if c.data()[at]&timed != 0 {
			end += timeBytes
		}
		val, _ = c.str(end)
	}
	return key, val
}

// time is the expiry time of the item at a position, or 0.
func (c *chunkHead) time(at int) int64 {
	if c.data()[at]&timed == 0 {
		return 0
	}
	return int64(binary.LittleEndian.Uint64(c.data()[c.skip(at)-timeBytes:]))
}

// noteTime updates next after an item's expiry time has changed.
func (c *chunkHead) noteTime(was, at int64) {
	c.next = earlier(c.next, at)
	if was == 0 || was != c.next {
		return
	}
	c.next = c.earliest(was)
}

// earliest returns the earliest expiry time of an item, or 0. REQUIRES: none is before floor.
func (c *chunkHead) earliest(floor int64) int64 {
	data, least := c.data(), uint64(math.MaxUint64) // of the times minus 1, so that 0 comes last
	for line := 0; line < len(data); line += 64 {
		arena.Prefetch(uintptr(unsafe.Pointer(&data[line])))
	}
	for _, off := range c.offs() {
		var at uint64
		if head := data[off]; head&(0x80|timed|isBig) == timed { // a short key
			at = binary.LittleEndian.Uint64(data[int(off)+1+int(head>>2):])
		} else if head&timed != 0 {
			at = uint64(c.time(int(off)))
		}
		if at == uint64(floor) {
			return floor
		}
		least = min(least, at-1)
	}
	return int64(least + 1)
}

// begin adds an item of size bytes and returns them to be filled. REQUIRES: the chunk has room.
func (c *chunkHead) begin(tag byte, size int) []byte {
	i, at := c.n, c.used
	if i == c.rows || int(at)+size > c.room() {
		panic("value: chunk overflow")
	}
	c.n, c.used = i+1, at+uint16(size)
	c.tags()[i], c.offs()[i] = tag, at
	return c.data()[at:]
}

// storedBytes is what s takes in data.
func storedBytes(s []byte) int {
	switch {
	case len(s) > inData:
		return 2
	case len(s)<<2 < 0x80:
		return 1 + len(s)
	}
	return 2 + len(s)
}

// putLongHead writes a head in two bytes. Big strings always use two, so that renumbering them keeps an item's size.
func putLongHead(dst []byte, head int) { dst[0], dst[1] = byte(head)|0x80, byte(head>>7) }

// The methods below edit a chunk with the table's memory. REQUIRES: the chunk that they change is not shared.

// newChunk returns an empty chunk with room for a number of items and bytes of data.
func (t *table) newChunk(depth uint8, items, size int) chunk {
	rows := min(chunkItems, (items+1)&^1)
	c := pool.As[chunkHead](t.owner.Alloc(pool.Room(pool.SizeOf[chunkHead]() + 3*rows + max(size, 2))))
	*c = chunkHead{block: c.block, rows: uint8(rows), depth: depth}
	return chunk{chunkHead: c}
}

// freeChunk frees c, but not its big strings.
func (t *table) freeChunk(c chunk) {
	t.bigSlots -= int(c.bigSlots)
	t.owner.Free(&c.block)
}

// withSpare adds the share by which chunks grow. A table's only chunk gets less, because most small tables stay small.
func withSpare(n int, depth uint8) int {
	if depth == 0 {
		return n + n/8
	}
	return n + n/4
}

// reallocate moves c to a block for a number of items and bytes of data, plus spare room.
func (t *table) reallocate(c *chunk, items, size int) {
	room := withSpare(size, c.depth)
	if items >= chunkFew { // no more than it can take before it is split
		room = max(size, min(room, size*chunkItems/items+size/items, max(chunkBytes, size)+size/items))
	}
	to := t.newChunk(c.depth, withSpare(items, c.depth), room).chunkHead
	to.next, to.used, to.bigSlots, to.n = c.next, c.used, c.bigSlots, c.n
	copy(to.tags(), c.tags())
	copy(to.offs(), c.offs())
	copy(to.data(), c.data())
	t.owner.Free(&c.block)
	c.chunkHead = to
}

// splice gives data[from:end] a length of n bytes and returns them.
func (t *table) splice(c *chunk, from, end, n int) []byte {
	if d, size := n-(end-from), int(c.used); d != 0 {
		if size+d > c.room() {
			t.reallocate(c, int(c.n), size+d)
		}
		rest := c.data()[end:]
		c.used = uint16(size + d)
		copy(c.data()[from+n:], rest)
		shiftOffsets(c.offs(), end, d, size)
	}
	return c.data()[from : from+n]
}

// shiftOffsets adds d to the offsets that are at least from. REQUIRES: neither from nor an offset exceeds limit.
func shiftOffsets(offs []uint16, from, d, limit int) {
	const ones, tops = 0x0001000100010001, 0x8000800080008000
	for ; len(offs) >= 4 && limit < 1<<15; offs = offs[4:] { // four at a time, if their top bits are free to hold a borrow
		four := (*[8]byte)(unsafe.Pointer(&offs[0]))
		w := binary.NativeEndian.Uint64(four[:])
		shifted := (w | tops - uint64(from)*ones) & tops >> 15
		binary.NativeEndian.PutUint64(four[:], w+shifted*uint64(d))
	}
	for i, off := range offs {
		if int(off) >= from {
			offs[i] = uint16(int(off) + d)
		}
	}
}

// keepBig gives b a slot among c's big strings and returns its number.
func (t *table) keepBig(c *chunk, b *pool.Block) int {
	bigs := c.bigs()
	i := slices.Index(bigs, nil)
	if i < 0 {
		i = len(bigs)
		bigs = append(slices.Grow([]*pool.Block(nil), i+i/2+1), bigs...)
		bigs = bigs[:cap(bigs)]
		t.bigSlots += len(bigs) - i
		c.big, c.bigSlots = &bigs[0], uint16(len(bigs))
	}
	bigs[i] = b
	return i
}

// putStr encodes s at the start of dst, which lies in c, and returns the rest of dst.
func (t *table) putStr(c *chunk, dst, s []byte) []byte {
	if len(s) > inData {
		putLongHead(dst, t.keepBig(c, t.owner.Store(s))<<2|isBig)
		return dst[2:]
	}
	dst = dst[binary.PutUvarint(dst, uint64(len(s))<<2):]
	return dst[copy(dst, s):]
}

// dropStr frees the string at a position if it is big, and returns the position after it.
func (t *table) dropStr(c *chunk, at int) int {
	if head, _ := c.head(at); head&isBig != 0 {
		t.owner.Free(c.bigs()[head>>2])
		c.bigs()[head>>2] = nil
	}
	return c.skip(at)
}

// addItem adds an item. REQUIRES: c is not full and has no such key.
func (t *table) addItem(c *chunk, h uint64, key, val []byte, at int64) {
	size := storedBytes(key)
	if t.hasValues() {
		size += storedBytes(val)
	}
	if at != 0 {
		size += timeBytes
	}
	if c.n == c.rows || int(c.used)+size > c.room() {
		t.reallocate(c, int(c.n)+1, int(c.used)+size)
	}
	item := c.begin(c.tag(h), size)
	rest := t.putStr(c, item, key)
	if at != 0 {
		item[0] |= timed
		binary.LittleEndian.PutUint64(rest, uint64(at))
		rest, c.next = rest[timeBytes:], earlier(c.next, at)
	}
	if t.hasValues() {
		t.putStr(c, rest, val)
	}
}

// encoded returns item number i as it is stored in data.
func (t *table) encoded(c chunk, i int) []byte {
	at := int(c.offs()[i])
	end := c.skip(at)
	if t.hasValues() {
		end = c.skip(end)
	}
	return c.data()[at:end]
}

// moveItem copies item number i of another chunk to c, which takes over its big strings. REQUIRES: c has room.
func (t *table) moveItem(c *chunk, from chunk, i int, tag byte) {
	at, item := int(c.used), t.encoded(from, i)
	copy(c.begin(tag, len(item)), item)
	if from.next != 0 {
		c.noteTime(0, c.time(at))
	}
	for ; from.bigSlots > 0 && at < int(c.used); at = c.skip(at) {
		if head, _ := c.head(at); head&isBig != 0 {
			putLongHead(c.data()[at:], t.keepBig(c, from.bigs()[head>>2])<<2|head&(timed|isBig))
		}
	}
}

// replaceValue sets the value of item number i.
func (t *table) replaceValue(c *chunk, i int, val []byte) {
	from := c.skip(int(c.offs()[i]))
	t.putStr(c, t.splice(c, from, t.dropStr(c, from), storedBytes(val)), val)
	t.trim(c)
}

// setItemTime changes the expiry time of item number i.
func (t *table) setItemTime(c *chunk, i int, at int64) {
	off := int(c.offs()[i])
	was, end := c.time(off), c.skip(off)
	from := end
	if was != 0 {
		from -= timeBytes
	}
	if at == 0 {
		t.splice(c, from, end, 0)
		c.data()[off] &^= timed
	} else {
		binary.LittleEndian.PutUint64(t.splice(c, from, end, timeBytes), uint64(at))
		c.data()[off] |= timed
	}
	c.noteTime(was, at)
}

// cutItem removes item number i. The caller must update c.next.
func (t *table) cutItem(c *chunk, i int) {
	tags, offs := c.tags(), c.offs()
	from := int(offs[i])
	end := t.dropStr(c, from)
	if t.hasValues() {
		end = t.dropStr(c, end)
	}
	c.n--
	tags[i], offs[i] = tags[c.n], offs[c.n]
	t.splice(c, from, end, 0)
	t.n--
}

// trim shrinks a chunk that is less than half full.
func (t *table) trim(c *chunk) {
	if room := c.room(); room > 64 && int(c.used) < room/2 {
		t.reallocate(c, int(c.n), int(c.used))
	}
}
