package sparse

import "encoding/binary"

// A run is a byte string of entries in ascending order of index. An entry is a header and then its value. The header is the
// varint 2×length, plus 1 if a second varint follows with the number of unset indexes before the entry. The first entry of a
// run counts them from index 0.

const maxHeaderBytes = 2 * binary.MaxVarintLen64

// header is an encoded entry header. The zero value is empty.
type header struct {
	buf  [maxHeaderBytes]byte
	size int
}

func newHeader(gap uint64, length int) (h header) {
	h.size = binary.PutUvarint(h.buf[:], uint64(length)<<1|min(gap, 1))
	if gap > 0 {
		h.size += binary.PutUvarint(h.buf[h.size:], gap)
	}
	return h
}

// offset is a boundary between two entries of a run.
type offset struct {
	bytes int
	next  uint64 // one more than the index of the preceding entry, or 0
}

// read returns the value of the entry at o and the boundary after it. The entry's index is end.next-1.
func (o offset) read(run []byte) (value []byte, end offset) {
	word, n := binary.Uvarint(run[o.bytes:])
	o.bytes += n
	if word&1 != 0 {
		gap, n := binary.Uvarint(run[o.bytes:])
		o.bytes, o.next = o.bytes+n, o.next+gap
	}
	end = offset{o.bytes + int(word>>1), o.next + 1}
	return run[o.bytes:end.bytes], end
}

// seek advances to the first entry whose index is at least the given one, or to the end of the run.
func (o offset) seek(run []byte, index uint64) (at offset, skipped int) {
	for ; o.bytes < len(run) && o.next < index; skipped++ {
		if b := run[o.bytes]; b&0x81 == 0 { // a short value without a gap
			o = offset{o.bytes + 1 + int(b>>1), o.next + 1}
			continue
		}
		_, end := o.read(run)
		if end.next > index {
			break
		}
		o = end
	}
	return o, skipped
}

func firstIndex(run []byte) uint64 {
	_, end := offset{}.read(run)
	return end.next - 1
}

// edit replaces bytes start to end of a run with head, body and tail.
type edit struct {
	start, end int
	head, tail header
	body       []byte
	added      int // the change in the number of entries
}

func (e *edit) growth() int { return e.head.size + len(e.body) + e.tail.size - (e.end - e.start) }

// applyTo writes the edited run to dst, which either starts at the same address as run or does not overlap it.
func (e *edit) applyTo(dst, run []byte) {
	inPlace := len(run) == 0 || len(dst) == 0 || &dst[0] == &run[0]
	if !inPlace {
		copy(dst, run[:e.start])
	}
	if growth := e.growth(); growth != 0 || !inPlace {
		copy(dst[e.end+growth:], run[e.end:])
	}
	at := e.start + copy(dst[e.start:], e.head.buf[:e.head.size])
	at += copy(dst[at:], e.body)
	copy(dst[at:], e.tail.buf[:e.tail.size])
}

// relink extends e over the header of the entry at o, if there is one, so that its gap counts from next.
func (e *edit) relink(run []byte, o offset, next uint64) {
	e.end = o.bytes
	if o.bytes < len(run) {
		value, end := o.read(run)
		e.end, e.tail = end.bytes-len(value), newHeader(end.next-1-next, len(value))
	}
}

// planSet returns the edit that sets an index. REQUIRES: at is the result of seeking the index.
func planSet(run []byte, at offset, index uint64, value []byte) edit {
	e := edit{start: at.bytes, head: newHeader(index-at.next, len(value)), body: value}
	if at.bytes < len(run) {
		if _, end := at.read(run); end.next-1 == index {
			e.end = end.bytes
			return e
		}
	}
	e.added = 1
	e.relink(run, at, index+1)
	return e
}

// planDelete returns the edit that deletes the indexes from low through high.
func planDelete(run []byte, low, high uint64) edit {
	from, _ := offset{}.seek(run, low)
	to, deleted := from.seek(run, high+1)
	e := edit{start: from.bytes, added: -deleted}
	e.relink(run, to, from.next)
	return e
}
