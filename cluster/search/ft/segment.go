package ft

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"sort"
	"unsafe"

	"github.com/sextantdb/sextant/store/slot"
)

// The first byte of a term says what follows.
const (
	wordTerm    = "w"
	stemTerm    = "s" // the stem of a word that differs from it
	tagTerm     = "t" // a field and a tag
	presentTerm = "p" // a field with INDEXMISSING
)

func (f *Field) term(kind string) string { return kind + string([]byte{byte(f.id >> 8), byte(f.id)}) }

// The first columns of segment.numbers. One for each field follows.
const (
	expiryColumn = iota
	staleColumn
	fieldColumns
)

// segment indexes consecutive writes. Its slices are only appended to, so a copy of their headers is a snapshot. A packed segment
// is immutable and has a constant number of pointers, so it costs the garbage collector almost nothing.
type segment struct {
	docs     []docEntry
	bySlot   []uint16 // the documents by ascending slot; nil unless the segment is packed
	byKey    []uint16 // likewise, by ascending key
	keys     blobs
	numbers  []numberColumn
	sortKeys []blobs // by field; a value follows a marker byte, so that it differs from a missing one

	terms    blobs        // sorted if the segment is packed
	table    termTable    // of a packed segment
	trigrams trigramTable // likewise
	// postings has the occurrences of each term of a packed segment, and open those of any other.
	postings blobs
	open     *openPostings

	norms *normCache
}

type docEntry struct {
	version     uint64 // ascends through the whole index
	fingerprint uint64 // of Document.data
	length      uint32 // in words
	weight      uint32 // its approximate share of the segment's memory
	score       float32
	slot        slot.Slot
}

// blobs is a list of byte strings.
type blobs struct {
	data []byte
	ends []uint32
}

func (b *blobs) at(i int) []byte {
	start, end := uint32(0), b.ends[i]
	if i > 0 {
		start = b.ends[i-1]
	}
	return b.data[start:end:end]
}

// add ends an entry with s.
func (b *blobs) add(s []byte) {
	b.data = append(b.data, s...)
	b.ends = append(b.ends, uint32(len(b.data)))
}

// containing returns, in order, entries among which are all that contain one of some texts. It searches all entries at once.
// REQUIRES: no text is empty.
func (b *blobs) containing(texts ...string) (entries []uint32) {
	for _, text := range texts {
		for wanted, from := []byte(text), 0; ; {
			at := bytes.Index(b.data[from:], wanted)
			if at < 0 {
				break
			}
			i, _ := slices.BinarySearch(b.ends, uint32(from+at+1))
			entries, from = append(entries, uint32(i)), int(b.ends[i])
		}
	}
	slices.Sort(entries)
	return slices.Compact(entries)
}

func (b *blobs) size() int { return cap(b.data) + 4*cap(b.ends) }

func (b *blobs) trim() { b.data, b.ends = trimmed(b.data), trimmed(b.ends) }

// trimmed copies a slice if much of its capacity is unused.
func trimmed[T byte | uint32](s []T) []T {
	if cap(s)-len(s) > len(s)/32 {
		return append([]T(nil), s...)
	}
	return s
}

// numberColumn has any number of values for each document, in the order of the documents.
type numberColumn struct {
	docs      []uint16
	values    []float64
	order     []uint32 // the positions by ascending value; nil unless the segment is packed
	irregular bool     // the position of some value differs from the number of its document
}

func (c *numberColumn) add(doc int, f float64) {
	c.irregular = c.irregular || doc != len(c.docs)
	c.docs, c.values = append(c.docs, uint16(doc)), append(c.values, f)
}

func (c *numberColumn) first(doc int) (float64, bool) {
	if !c.irregular && doc < len(c.values) {
		return c.values[doc], true
	}
	if i, found := slices.BinarySearch(c.docs, uint16(doc)); found {
		return c.values[i], true
	}
	return 0, false
}

// hasBetween reports whether a document has a value from low to high.
func (c *numberColumn) hasBetween(doc int, low, high float64) bool {
	for i, _ := slices.BinarySearch(c.docs, uint16(doc)); i < len(c.docs) && int(c.docs[i]) == doc; i++ {
		if c.values[i] >= low && c.values[i] <= high {
			return true
		}
	}
	return false
}

// cost is the number of values that between reads.
func (c *numberColumn) cost(low, high float64) int {
	if c.order == nil {
		return len(c.values)
	}
	return len(c.span(low, high))
}

// between visits the values from low to high, inclusive.
func (c *numberColumn) between(low, high float64, visit func(doc int, f float64)) {
	if c.order == nil {
		for i, f := range c.values {
			if f >= low && f <= high {
				visit(int(c.docs[i]), f)
			}
		}
		return
	}
	for _, i := range c.span(low, high) {
		visit(int(c.docs[i]), c.values[i])
	}
}

// span returns the part of order from low to high.
func (c *numberColumn) span(low, high float64) []uint32 {
	order := c.order[sort.Search(len(c.order), func(i int) bool { return c.values[c.order[i]] >= low }):]
	return order[:sort.Search(len(order), func(i int) bool { return c.values[order[i]] > high })]
}

// openPostings are the postings of a segment that is not packed. Index.mu guards them.
type openPostings struct {
	ids   map[string]int32
	lists []openList
	bytes int
	term  []byte // scratch memory
}

type openList struct {
	postingList
	stem     int32     // the term of the word's stem in language, or -1
	language *language // nil until the word is stemmed
}

func newSegment(d *Definition) *segment {
	return &segment{
		numbers: make([]numberColumn, fieldColumns+len(d.Fields)), sortKeys: make([]blobs, len(d.Fields)),
		open: &openPostings{ids: map[string]int32{}}, norms: new(normCache),
	}
}

func (s *segment) size() int {
	n := int(unsafe.Sizeof(*s)) + cap(s.docs)*int(unsafe.Sizeof(docEntry{})) + s.keys.size() + s.terms.size() + s.postings.size()
	n += 4*cap(s.table.entries) + 2*cap(s.bySlot) + 2*cap(s.byKey) + s.trigrams.size()
	for i := range s.numbers {
		c := &s.numbers[i]
		n += int(unsafe.Sizeof(*c)) + 2*cap(c.docs) + 8*cap(c.values) + 4*cap(c.order)
	}
	for i := range s.sortKeys {
		n += int(unsafe.Sizeof(blobs{})) + s.sortKeys[i].size()
	}
	if s.open != nil {
		n += s.open.bytes + cap(s.open.term) + cap(s.open.lists)*int(unsafe.Sizeof(openList{}))
	}
	return n
}

// find interpolates first. Versions are distinct, so the difference of two bounds the distance of their documents.
func (s *segment) find(version uint64) (doc int, found bool) {
	if len(s.docs) == 0 || version < s.docs[0].version || version > s.lastVersion() {
		return 0, false
	}
	first := s.docs[0].version
	guess := int((version - first) * uint64(len(s.docs)) / (s.lastVersion() - first + 1))
	other := min(max(guess+int(version-s.docs[guess].version), 0), len(s.docs)-1)
	low, high := min(guess, other), max(guess, other)
	doc = low + sort.Search(high-low, func(i int) bool { return s.docs[low+i].version >= version })
	return doc, s.docs[doc].version == version
}

func (s *segment) intern(prefix string, text []byte) int32 {
	o := s.open
	o.term = append(append(o.term[:0], prefix...), text...)
	id, found := o.ids[string(o.term)]
	if !found {
		id = int32(len(o.lists))
		o.ids[string(o.term)], o.lists = id, append(o.lists, openList{})
		o.bytes += mapEntryBytes + len(o.term)
		s.terms.add(o.term)
	}
	return id
}

// post records an occurrence in the document that is being added.
func (s *segment) post(term int32, place uint64) {
	l := &s.open.lists[term]
	before := cap(l.postingList)
	l.postingList = l.with(len(s.docs), place)
	s.open.bytes += cap(l.postingList) - before
}

// add appends a document that d admits.
func (s *segment) add(d *Definition, doc *Document, version, fingerprint uint64) {
	const entryWeight, valueGap = 64, 100 // the gap keeps a phrase within one value
	id, lang, position, lastText := len(s.docs), d.language, 0, 0
	e := docEntry{version: version, fingerprint: fingerprint, slot: doc.slot, score: float32(d.score), weight: uint32(entryWeight + len(doc.key))}
	if v := doc.first(d.languageInput); v != nil {
		lang = cmp.Or(findLanguage(string(v)), lang)
	}
	if v := doc.first(d.scoreInput); v != nil {
		if f, ok := parseNumber(string(v)); ok {
			e.score = float32(min(max(f, 0), math.MaxFloat32))
		}
	}
	for input, v := range doc.values {
		if input&^emptyArray >= len(d.Fields) {
			break
		}
		f := &d.Fields[input&^emptyArray]
		if f.has(indexMissing) {
			s.post(s.intern(f.term(presentTerm), nil), 0)
		}
		if input != f.id || f.Type == Vector {
			continue
		}
		e.weight += uint32(valueHeader + len(v))
		s.addSortKey(f, v)
		switch {
		case f.Type == Numeric || f.Type == Geo:
			number, _ := f.number(v)
			s.numbers[fieldColumns+f.id].add(id, number)
		case f.has(noIndex):
		case f.Type == Tag:
			s.addTags(f, v)
		case f.Type == Text:
			if position > 0 && input != lastText {
				position -= valueGap - 1 // SLOP reaches into the next field
			}
			words := s.addText(d, f, lang, v, position)
			e.length += uint32(words)
			position, lastText = position+words+valueGap, input
		}
	}
	for i := range d.Fields {
		s.addSortKey(&d.Fields[i], nil)
	}
	for column, at := range [...]int64{expiryColumn: doc.expiresAt, staleColumn: doc.staleAt} {
		if at != 0 {
			s.numbers[column].add(id, float64(at))
		}
	}
	s.keys.add(doc.key)
	s.docs = append(s.docs, e)
}

// addSortKey keeps the first value of a sortable field. v is nil if there is none.
func (s *segment) addSortKey(f *Field, v []byte) {
	c := &s.sortKeys[f.id]
	switch {
	case !f.has(sortable) || f.Type == Numeric || len(c.ends) > len(s.docs):
		return
	case v == nil:
	case f.has(unnormalized):
		c.data = append(append(c.data, 0), v...)
	default:
		c.data = appendFolded(append(c.data, 0), v)
	}
	c.add(nil)
}

func (s *segment) addTags(f *Field, v []byte) {
	var scratch [64]byte
	for more := true; more; {
		tag := v
		more = f.separator != ""
		if more {
			tag, v, more = bytes.Cut(v, []byte(f.separator))
			tag = bytes.Trim(tag, blanks)
		}
		if !f.has(caseSensitive) {
			tag = appendFolded(scratch[:0], tag)
		}
		if len(tag) > 0 || f.has(indexEmpty) {
			s.post(s.intern(f.term(tagTerm), tag), 0)
		}
	}
}

func (s *segment) addText(d *Definition, f *Field, lang *language, text []byte, position int) (words int) {
	add := func(word []byte, _, _ int) {
		term, place := s.intern(wordTerm, word), uint64((position+words)<<d.fieldBits|f.textID)
		s.post(term, place)
		words++
		if f.has(noStem) || len(word) < minStemBytes {
			return
		}
		if s.open.lists[term].language != lang {
			id := int32(-1)
			if stem := lang.stem(string(word)); stem != string(word) {
				id = s.intern(stemTerm, []byte(stem))
			}
			s.open.lists[term].stem, s.open.lists[term].language = id, lang
		}
		if stem := s.open.lists[term].stem; stem >= 0 {
			s.post(stem, place)
		}
	}
	if len(text) == 0 && f.has(indexEmpty) {
		add(nil, 0, 0)
	}
	d.eachWord(text, add)
	return words
}
