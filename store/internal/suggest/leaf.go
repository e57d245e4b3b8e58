package suggest

import (
	"bytes"
	"encoding/binary"
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
)

// slot has what a search needs to score an entry, and locates its record. A record is the key, the text if it differs from the key, and
// the payload.
type slot struct {
	weight float32
	end    uint32 // of the record
	sizes  uint32 // from the lowest bit: 8 bits for the characters of the key, 12 for its bytes, and 12 for the bytes of the stored text
}

const slotBytes = int(unsafe.Sizeof(slot{}))

func (s *slot) chars() uint8      { return uint8(s.sizes) }
func (s *slot) keyBytes() uint32  { return s.sizes >> 8 & 0xfff }
func (s *slot) textBytes() uint32 { return s.sizes >> 20 }

// appendRecord returns the record of e and its slot. REQUIRES: dst is empty.
func appendRecord(dst, key []byte, chars int, e Entry) ([]byte, slot) {
	dst = append(dst, key...)
	if !bytes.Equal(key, e.Text) {
		dst = append(dst, e.Text...)
	}
	sizes := uint32(chars | len(key)<<8 | (len(dst)-len(key))<<20)
	dst = append(dst, e.Payload...)
	return dst, slot{weight: e.Weight, end: uint32(len(dst)), sizes: sizes}
}

// leaf is a view of consecutive entries. A block has all its slots and then their records. It is replaced instead of edited.
type leaf struct {
	slots []slot
	data  []byte
	start uint32 // of the first record in data
}

// leaf returns the entries of n. REQUIRES: n has no children.
func (n *node) leaf() leaf {
	if n.block == nil {
		return leaf{}
	}
	content := n.block.Bytes()
	return leaf{slots: unsafe.Slice((*slot)(unsafe.Pointer(&content[0])), n.count), data: content[int(n.count)*slotBytes:]}
}

// prefetch requests the cache lines of a leaf all at once. A binary search would wait for one after the other.
func (l *leaf) prefetch() {
	const lineBytes, mostBytes = 64, 1 << 10
	start := uintptr(unsafe.Pointer(unsafe.SliceData(l.slots)))
	for offset := range min(len(l.slots)*slotBytes+len(l.data), mostBytes) / lineBytes {
		arena.Prefetch(start + uintptr(offset+1)*lineBytes)
	}
}

// offset returns where record i starts, or for i == len(l.slots) where the last one ends.
func (l *leaf) offset(i int) uint32 {
	if i == 0 {
		return l.start
	}
	return l.slots[i-1].end
}

func (l *leaf) before(i int) leaf { return leaf{l.slots[:i], l.data, l.start} }
func (l *leaf) from(i int) leaf   { return leaf{l.slots[i:], l.data, l.offset(i)} }
func (l *leaf) records() []byte   { return l.data[l.start:l.offset(len(l.slots))] }
func (l *leaf) key(i int) []byte  { return l.data[l.offset(i):][:l.slots[i].keyBytes()] }

func (l *leaf) entry(i int) Entry {
	s := &l.slots[i]
	record := l.data[l.offset(i):s.end:s.end]
	text, rest := record[:s.keyBytes()], record[s.keyBytes():]
	if s.textBytes() > 0 {
		text, rest = rest[:s.textBytes()], rest[s.textBytes():]
	}
	return Entry{Text: text, Payload: rest, Weight: s.weight}
}

// precedes reports whether entry i sorts before a key and a text.
func (l *leaf) precedes(i int, key, text []byte) bool {
	if order := bytes.Compare(l.key(i), key); order != 0 {
		return order < 0
	}
	return bytes.Compare(l.entry(i).Text, text) < 0
}

// middle returns the index that divides the bytes evenly, with entries on both sides. REQUIRES: l has two entries or more.
func (l *leaf) middle() int {
	i, half := 1, l.start+uint32(len(l.records())/2)
	for i < len(l.slots)-1 && l.slots[i].end <= half {
		i++
	}
	return i
}

// newLeaf copies entries into a new block.
func (d *Dictionary) newLeaf(parts ...leaf) (n node) {
	size := 0
	for i := range parts {
		n.count += uint32(len(parts[i].slots))
		size += len(parts[i].slots)*slotBytes + len(parts[i].records())
	}
	if n.count == 0 {
		return n
	}
	n.block = d.owner.Alloc(size)
	l := n.leaf()
	slots, used := l.slots, uint32(0)
	for i := range parts {
		part := &parts[i]
		for j, s := range part.slots {
			s.end += used - part.start
			slots[j] = s
		}
		slots = slots[len(part.slots):]
		used += uint32(copy(l.data[used:], part.records()))
	}
	n.head, n.summary = headOf(l.key(0)), summarize(l.slots)
	return n
}

// headOf returns the first eight bytes of a key as a number that sorts like them.
func headOf(key []byte) uint64 {
	var head [8]byte
	copy(head[:], key)
	return binary.BigEndian.Uint64(head[:])
}
