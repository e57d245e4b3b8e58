package sorted

import (
	"bytes"
	"encoding/binary"
	"math"
	"unsafe"

	"github.com/sextantdb/sextant/store/internal/pool"
)

const (
	// A leaf is split at leafMax members, or when their total length exceeds leafTextMax. Both bound what an edit has to move.
	leafMax     = 96
	leafTextMax = 3 << 10

	// A member of more than inlineMax bytes is long. It has a block of its own, and its record holds that block's ID and its hash.
	inlineMax       = 254
	longMark        = inlineMax + 1
	longRecordBytes = 8

	// lookupBytes usually covers the header, the prefix, the tags and the lengths, and searchBytes also the scores.
	lookupBytes = 3 * cacheLine
	searchBytes = 9 * cacheLine

	leafHeaderBytes = int(unsafe.Sizeof(leaf{}) - unsafe.Sizeof(pool.Block{}))
)

// leaf holds members in order, one in each row. In its block, these parts follow the header:
//
//	prefix   what all members that are not long begin with
//	tags     n bytes: the low byte of each member's hash
//	lengths  n bytes: the length of each record, or longMark
//	scores   n*width bytes: (scoreKey - base) >> shift
//	free     at least wordPadding bytes
//	records  the members without the prefix, the last row first
type leaf struct {
	block       pool.Block
	base        uint64
	recordBytes uint16
	n           uint8
	longRows    uint8
	width       uint8
	shift       uint8
	prefixLen   uint8
}

// item is a member that is about to be inserted.
type item struct {
	member []byte
	score  float64
	hash   uint32
	long   uint32 // the ID of its block, if it is long
}

func (it *item) isLong() bool { return len(it.member) > inlineMax }

// record returns the item's record and its entry in the lengths of a leaf. A long member's record is written to room.
func (it *item) record(prefixLen uint8, room *[longRecordBytes]byte) (record []byte, length uint8) {
	if it.isLong() {
		binary.LittleEndian.PutUint64(room[:], uint64(it.hash)<<32|uint64(it.long))
		return room[:], longMark
	}
	return it.member[prefixLen:], uint8(len(it.member)) - prefixLen
}

func longID(record []byte) uint32   { return binary.LittleEndian.Uint32(record) }
func longHash(record []byte) uint32 { return binary.LittleEndian.Uint32(record[4:]) }

func recordSize(length uint8) int {
	if length == longMark {
		return longRecordBytes
	}
	return int(length)
}

// storeLong gives a long member its block.
func (s *Set) storeLong(it *item) {
	if it.isLong() {
		it.long = s.nodes.add(s.owner.Store(it.member))
	}
}

func (s *Set) longMember(record []byte) []byte { return s.nodes.get(longID(record)).block.Bytes() }

// freeLong frees the blocks of the long members in rows from to to-1.
func (s *Set) freeLong(l *leaf, from, to int) {
	for row := from; l.longRows > 0 && row < to; row++ {
		if l.isLong(row) {
			s.free(longID(l.record(row)))
		}
	}
}

// newLeaf returns an empty leaf whose block has at least size bytes.
func (s *Set) newLeaf(size int) *leaf {
	l := pool.As[leaf](s.owner.Alloc(pool.Room(size)))
	*l = leaf{block: l.block}
	return l
}

// resizeLeaf moves a leaf to a block of at least size bytes.
func (s *Set) resizeLeaf(id uint32, size int) *leaf {
	from, to := s.leaf(id), s.newLeaf(size)
	records := int(from.recordBytes)
	copy(to.block.Bytes(), from.block.Bytes()[:from.usedBytes()-wordPadding-records])
	copy(to.block.Bytes()[to.block.Len()-records:], from.block.Bytes()[from.block.Len()-records:])
	s.replace(id, &to.block)
	return to
}

// at returns the address of an offset in the body, which is all that follows the prefix.
func (l *leaf) at(offset int) unsafe.Pointer {
	return unsafe.Add(unsafe.Pointer(l), int(unsafe.Sizeof(*l))+int(l.prefixLen)+offset)
}

func (l *leaf) body() []byte    { return unsafe.Slice((*byte)(l.at(0)), l.recordsEnd()) }
func (l *leaf) tags() []byte    { return unsafe.Slice((*byte)(l.at(0)), l.n) }
func (l *leaf) lengths() []byte { return unsafe.Slice((*byte)(l.at(int(l.n))), l.n) }
func (l *leaf) scores() column  { return newColumn(l.at(2*int(l.n)), l.width) }
func (l *leaf) prefix() []byte  { return unsafe.Slice((*byte)(l.at(-int(l.prefixLen))), l.prefixLen) }

func (l *leaf) recordsEnd() int  { return l.block.Len() - leafHeaderBytes - int(l.prefixLen) }
func (l *leaf) columnBytes() int { return int(l.n) * (2 + int(l.width)) }

// usedBytes is the size of the smallest block that holds the leaf.
func (l *leaf) usedBytes() int {
	return leafHeaderBytes + l.columnBytes() + wordPadding + int(l.recordBytes) + int(l.prefixLen)
}

// textBytes is the size that the records would have without a prefix.
func (l *leaf) textBytes() int { return int(l.recordBytes) + int(l.n-l.longRows)*int(l.prefixLen) }

// prefetch asks for the first bytes of the leaf at once, because a search would miss the cache for one line after another.
func (l *leaf) prefetch(size int) { prefetch(unsafe.Pointer(l), size) }

func (l *leaf) isLong(row int) bool { return l.lengths()[row] == longMark }

func (l *leaf) key(row int) uint64    { return l.base + l.scores().get(row)<<(l.shift&63) }
func (l *leaf) score(row int) float64 { return keyScore(l.key(row)) }

func (l *leaf) encode(key uint64) uint64 { return (key - l.base) >> (l.shift & 63) }

// canEncode reports whether the leaf's base, shift and width can represent a score.
func (l *leaf) canEncode(score float64) bool {
	key := scoreKey(score)
	v := l.encode(key)
	return key >= l.base && v <= l.scores().max && l.base+v<<(l.shift&63) == key
}

// accepts reports whether an item fits the leaf's prefix and its encoding of scores.
func (l *leaf) accepts(it *item) bool {
	return l.canEncode(it.score) && (it.isLong() || bytes.HasPrefix(it.member, l.prefix()))
}

// recordEnd returns where the record of a row ends in the body, which is where that of the previous row starts.
func (l *leaf) recordEnd(row int) int {
	end := l.recordsEnd() - sumBytes(l.at(int(l.n)), row)
	if l.longRows > 0 {
		end += (longMark - longRecordBytes) * bytes.Count(l.lengths()[:row], []byte{longMark})
	}
	return end
}

func (l *leaf) record(row int) []byte {
	end := l.recordEnd(row)
	return l.body()[end-recordSize(l.lengths()[row]) : end]
}

// nextTagged returns the first row, starting at from, whose tag matches a hash, or -1.
func (l *leaf) nextTagged(from int, h uint32) int {
	if i := bytes.IndexByte(l.tags()[from:], byte(h)); i >= 0 {
		return from + i
	}
	return -1
}

// findRow returns the row of a member with hash h, or -1.
func (s *Set) findRow(l *leaf, h uint32, member []byte) int {
	row := l.nextTagged(0, h)
	for ; row >= 0; row = l.nextTagged(row+1, h) {
		record := l.record(row)
		if l.isLong(row) {
			if longHash(record) == h && bytes.Equal(s.longMember(record), member) {
				break
			}
		} else if n := int(l.prefixLen); len(member) == n+len(record) && bytes.Equal(member[n:], record) && bytes.Equal(member[:n], l.prefix()) {
			break
		}
	}
	return row
}

// compare is bytes.Compare of the member in a row and another.
func (s *Set) compare(l *leaf, row int, member []byte) int {
	if l.isLong(row) {
		return bytes.Compare(s.longMember(l.record(row)), member)
	}
	n := min(int(l.prefixLen), len(member))
	if c := bytes.Compare(l.prefix(), member[:n]); c != 0 {
		return c
	}
	return bytes.Compare(l.record(row), member[n:])
}

// countUpTo returns the number of rows whose score has at most the given key.
func (l *leaf) countUpTo(key uint64) (count int) {
	if key < l.base {
		return 0
	}
	scores, v := l.scores(), l.encode(key)
	for n := int(l.n); n > 0; n >>= 1 {
		count += (n - n>>1) & mask(scores.get(count+(n-1)>>1) <= v)
	}
	return count
}

// position returns the number of rows that sort before a score and member.
func (s *Set) position(l *leaf, score float64, member []byte) int {
	lowest, highest := scoreKey(score), scoreKey(score)
	if score == 0 {
		lowest, highest = scoreKey(math.Copysign(0, -1)), scoreKey(0)
	}
	lo := l.countUpTo(lowest - 1)
	if lo == int(l.n) || l.key(lo) > highest || len(member) == 0 {
		return lo
	}
	for hi := l.countUpTo(highest); lo < hi; {
		if middle := (lo + hi) >> 1; s.compare(l, middle, member) < 0 {
			lo = middle + 1
		} else {
			hi = middle
		}
	}
	return lo
}

// insert adds a row. REQUIRES: the leaf accepts the item and has room for it.
func (l *leaf) insert(row int, it *item) {
	var room [longRecordBytes]byte
	record, length := it.record(l.prefixLen, &room)
	b, n, w := l.body(), int(l.n), int(l.width)

	first, end := l.recordsEnd()-int(l.recordBytes), l.recordEnd(row)
	copy(b[first-len(record):], b[first:end])
	copy(b[end-len(record):], record)

	tag, size, score := row, n+row, 2*n+row*w // where the columns are cut
	copy(b[score+2+w:], b[score:n*(2+w)])
	copy(b[size+2:], b[size:score])
	copy(b[tag+1:], b[tag:size])
	b[tag], b[size+1] = byte(it.hash), length

	l.n++
	l.recordBytes += uint16(len(record))
	if length == longMark {
		l.longRows++
	}
	l.scores().set(row, l.encode(scoreKey(it.score)))
}

// remove removes the rows from to to-1.
func (l *leaf) remove(from, to int) {
	b, n, w, rows := l.body(), int(l.n), int(l.width), to-from

	first, end, size := l.recordsEnd()-int(l.recordBytes), l.recordEnd(from), 0
	for _, length := range l.lengths()[from:to] {
		size += recordSize(length)
		if length == longMark {
			l.longRows--
		}
	}
	copy(b[first+size:], b[first:end-size])

	copy(b[from:], b[to:n+from])
	copy(b[n+from-rows:], b[n+to:2*n+from*w])
	copy(b[2*(n-rows)+from*w:], b[2*n+to*w:n*(2+w)])

	l.n -= uint8(rows)
	l.recordBytes -= uint16(size)
}

// move gives the member in one row the item's score, and makes it another row. It shifts only the rows in between.
// REQUIRES: the item is that member, and the leaf accepts it.
func (l *leaf) move(from, to int, it *item) {
	if from != to {
		var room [longRecordBytes]byte
		record, length := it.record(l.prefixLen, &room)
		b, n, w := l.body(), int(l.n), int(l.width)
		oldStart, newStart := l.recordEnd(from+1), l.recordEnd(to+1)
		if to < from {
			newStart = l.recordEnd(to) - len(record)
		}
		shiftAside(b, oldStart, newStart, len(record))
		shiftAside(b, from, to, 1)
		shiftAside(b, n+from, n+to, 1)
		shiftAside(b, 2*n+from*w, 2*n+to*w, w)
		copy(b[newStart:], record)
		b[to], b[n+to] = byte(it.hash), length
	}
	l.scores().set(to, l.encode(scoreKey(it.score)))
}

// shiftAside moves a gap of size bytes in b from one position to another.
func shiftAside(b []byte, from, to, size int) {
	if from < to {
		copy(b[from:to], b[from+size:])
	} else {
		copy(b[to+size:], b[to:from])
	}
}

// hashRows appends the hashes of the members in rows from to to-1, and prefetches their entries in the index.
func (s *Set) hashRows(hashes []uint32, l *leaf, from, to int) []uint32 {
	var member [inlineMax]byte
	b, end, n := l.body(), l.recordEnd(from), copy(member[:], l.prefix())
	for _, length := range l.lengths()[from:to] {
		record := b[end-recordSize(length) : end]
		end -= len(record)
		if length == longMark {
			hashes = append(hashes, longHash(record))
		} else {
			hashes = append(hashes, hash(append(member[:n], record...)))
		}
	}
	if len(hashes) > 1 {
		s.prefetchEntries(hashes)
	}
	return hashes
}
