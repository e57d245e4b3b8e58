package sorted

import (
	"math"
	"math/bits"
	"slices"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// draft holds the decoded rows of a leaf that is being built, split, merged or encoded differently.
type draft struct {
	rows []draftRow
	text []byte // the records, each with its prefix, in any order
}

type draftRow struct {
	key    uint64 // see scoreKey
	start  uint32 // in text
	length uint8  // or longMark
	tag    uint8
}

var drafts pool.Scratch[draft]

func newDraft() *draft { return drafts.Get() }

func (d *draft) release() {
	d.reset()
	drafts.Put(d)
}

func (d *draft) reset() { d.rows, d.text = d.rows[:0], d.text[:0] }

// full reports whether the draft has enough rows for a leaf.
func (d *draft) full() bool { return len(d.rows) >= leafMax || len(d.text) >= leafTextMax }

func (d *draft) record(r draftRow) []byte { return d.text[r.start:][:recordSize(r.length)] }

// add appends a row.
func (d *draft) add(it *item) {
	var room [longRecordBytes]byte
	record, length := it.record(0, &room)
	d.rows = append(d.rows, draftRow{scoreKey(it.score), uint32(len(d.text)), length, byte(it.hash)})
	d.text = append(d.text, record...)
}

func (d *draft) insert(row int, it *item) {
	d.add(it)
	last := len(d.rows) - 1
	d.rows = slices.Insert(d.rows[:last], row, d.rows[last])
}

// addLeaf appends the rows of l.
func (d *draft) addLeaf(l *leaf) {
	b, end, prefix := l.body(), l.recordsEnd(), l.prefix()
	for row, length := range l.lengths() {
		r := draftRow{l.key(row), uint32(len(d.text)), length, b[row]}
		if length != longMark {
			r.length += l.prefixLen
			d.text = append(d.text, prefix...)
		}
		start := end - recordSize(length)
		d.rows, d.text, end = append(d.rows, r), append(d.text, b[start:end]...), start
	}
}

// layout returns the header and the prefix of the smallest leaf that holds rows. REQUIRES: rows is not empty.
func (d *draft) layout(rows []draftRow) (l leaf, prefix []byte) {
	lowest, highest, differences := uint64(math.MaxUint64), uint64(0), uint64(0)
	inline, inlineBytes := 0, 0
	for _, r := range rows {
		lowest, highest, differences = min(lowest, r.key), max(highest, r.key), differences|(r.key-rows[0].key)
		if r.length == longMark {
			continue
		}
		member := d.record(r)
		if inline == 0 {
			prefix = member
		}
		prefix = commonPrefix(prefix, member)
		inline++
		inlineBytes += len(member)
	}
	l.n, l.longRows, l.prefixLen = uint8(len(rows)), uint8(len(rows)-inline), uint8(len(prefix))
	l.recordBytes = uint16(inlineBytes - inline*len(prefix) + int(l.longRows)*longRecordBytes)

	l.shift = uint8(bits.TrailingZeros64(differences) % 64)
	span := (highest - lowest) >> l.shift
	l.width = uint8(bits.Len64(span)+7) / 8
	unused := newColumn(nil, l.width).max - span
	l.base = lowest - min(unused/2, lowest>>l.shift)<<l.shift // leaves room for later scores on both sides
	return l, prefix
}

func commonPrefix(a, b []byte) []byte {
	n := min(len(a), len(b))
	if n == 0 || string(a[:n]) == string(b[:n]) {
		return a[:n]
	}
	n = 0
	for a[n] == b[n] {
		n++
	}
	return a[:n]
}

// encodeLeaf makes a leaf of some rows of d. size maps the bytes that it needs to the bytes to allocate.
func (s *Set) encodeLeaf(d *draft, rows []draftRow, size func(used int) int) *leaf {
	header, prefix := d.layout(rows)
	l := s.newLeaf(size(header.usedBytes()))
	header.block = l.block
	*l = header
	b, end, scores := l.body(), l.recordsEnd(), l.scores()
	copy(l.prefix(), prefix)
	for row, r := range rows {
		record := d.record(r)
		if r.length != longMark {
			record, r.length = record[len(prefix):], r.length-l.prefixLen
		}
		b[row], b[len(rows)+row] = r.tag, r.length
		scores.setLast(row, l.encode(r.key))
		end -= len(record)
		copy(b[end:], record)
	}
	return l
}
