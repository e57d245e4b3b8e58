package ft

import (
	"bytes"
	"cmp"
	"slices"
)

// The sizes of segments bound the time of one step of Maintain.
const (
	openDocs, openBytes     = 4096, 2 << 20
	packedDocs, packedBytes = 1 << 15, 8 << 20 // postingList admits no more documents
	// A segment is rewritten when more than one part in deadShare is deleted.
	deadShare = 10
)

// Maintain does one step of background work, and reports whether more may remain.
func (x *Index) Maintain() (more bool) { return x.Compact() || x.maintainVectors(false) }

// MaintainBriefly is Maintain for a writer that has other work. It does not compact, and uses the pool only for a field that is behind.
func (x *Index) MaintainBriefly() (more bool) { return x.maintainVectors(true) || x.untidy }

// Compact rewrites one segment or merges two. It reports false if there was nothing to do.
func (x *Index) Compact() bool {
	x.untidy = x.untidy && x.compact()
	if x.untidy {
		x.publishMemory()
	}
	return x.untidy
}

func (x *Index) maintainVectors(busy bool) (more bool) {
	defer x.publishMemory()
	for _, v := range x.vectors {
		pool := x.pool
		if busy && !v.behind {
			pool = serial{}
		}
		more = v.maintain(pool) || more
	}
	return more
}

// catchUp bounds the memory that awaits compaction. A few large documents leave more work than one step of Maintain does.
func (x *Index) catchUp() {
	for x.unpackedBytes+x.deadBytes > 2*openBytes+x.partBytes/32 && x.compact() {
		x.publishMemory()
	}
}

// compact rewrites one segment or merges two. It reports false if there was nothing to do.
func (x *Index) compact() bool {
	closed := x.parts[:len(x.parts)-1]
	first, n, most := 0, 0, 0
	for i, p := range closed {
		gain := p.reclaimable()
		if p.open != nil {
			gain = p.bytes
		}
		if gain > most {
			first, n, most = i, 1, gain
		}
	}
	for i := 0; n == 0 && !x.bulk && i+1 < len(closed); i++ {
		if mergeable(closed[i], closed[i+1]) {
			first, n = i, 2
		}
	}
	if n == 0 {
		return false
	}
	x.replace(first, n, pack(x.def, closed[first:first+n]))
	return true
}

func mergeable(a, b *part) bool {
	return a.count < 2*b.count && a.count+b.count <= packedDocs && a.bytes+b.bytes <= packedBytes
}

// replace puts the result of pack in the place of its n inputs.
func (x *Index) replace(first, n int, packed *segment) {
	var merged []*part
	if p := newPart(packed); p.count > 0 {
		merged = append(merged, p)
		x.account(p, 1)
	}
	for _, p := range x.parts[first : first+n] {
		x.account(p, -1)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.parts = slices.Replace(x.parts, first, first+n, merged...)
}

// packInput is a segment that pack reads.
type packInput struct {
	*part
	renumbered []uint16 // by live document
	remaining  []uint32 // terms, in order
}

func identity(n int) []uint32 {
	order := make([]uint32, n)
	for i := range order {
		order[i] = uint32(i)
	}
	return order
}

// pack returns a packed segment with the live documents of consecutive parts. It computes sizes first, because the bound on a
// node's memory has little room for garbage.
func pack(d *Definition, parts []*part) *segment {
	s, inputs, docs := newSegment(d), make([]packInput, len(parts)), 0
	for _, p := range parts {
		docs += p.count
	}
	s.open, s.docs = nil, slices.Grow(s.docs, docs)
	for i, p := range parts {
		in := packInput{p, make([]uint16, len(p.docs)), identity(len(p.terms.ends))}
		inputs[i] = in
		if p.open != nil {
			slices.SortFunc(in.remaining, func(a, b uint32) int { return bytes.Compare(p.terms.at(int(a)), p.terms.at(int(b))) })
		}
		for doc := range p.live.all {
			in.renumbered[doc], s.docs = uint16(len(s.docs)), append(s.docs, p.docs[doc])
		}
	}
	s.keys = packBlobs(parts, docs, func(p *part) *blobs { return &p.keys })
	for i := range s.sortKeys {
		if len(parts[0].sortKeys[i].ends) > 0 {
			s.sortKeys[i] = packBlobs(parts, docs, func(p *part) *blobs { return &p.sortKeys[i] })
		}
	}
	for i := range s.numbers {
		s.numbers[i] = packNumbers(inputs, i)
	}
	s.copyTerms(inputs)
	s.terms.trim()
	s.postings.trim()
	s.table, s.bySlot = newTermTable(&s.terms), orderBySlot(s.docs)
	s.byKey, s.trigrams = orderByKey(s, inputs), newTrigramTable(s, d.trigrams)
	return s
}

func packBlobs(parts []*part, docs int, of func(*part) *blobs) blobs {
	size := 0
	for _, p := range parts {
		for doc := range p.live.all {
			size += len(of(p).at(doc))
		}
	}
	b := blobs{make([]byte, 0, size), make([]uint32, 0, docs)}
	for _, p := range parts {
		for doc := range p.live.all {
			b.add(of(p).at(doc))
		}
	}
	return b
}

func packNumbers(inputs []packInput, column int) numberColumn {
	n := 0
	for _, in := range inputs {
		for _, doc := range in.numbers[column].docs {
			if in.live.has(int(doc)) {
				n++
			}
		}
	}
	c := numberColumn{docs: make([]uint16, 0, n), values: make([]float64, 0, n), order: make([]uint32, 0, n)}
	for _, in := range inputs {
		from := in.numbers[column]
		moved := make([]uint32, len(from.docs))
		for i, doc := range from.docs {
			moved[i] = uint32(len(c.docs))
			if in.live.has(int(doc)) {
				c.add(int(in.renumbered[doc]), from.values[i])
			}
		}
		if from.order == nil {
			from.order = identity(len(from.docs))
		}
		for _, i := range from.order { // so that the sort takes linear time for a single packed segment
			if in.live.has(int(from.docs[i])) {
				c.order = append(c.order, moved[i])
			}
		}
	}
	slices.SortFunc(c.order, func(a, b uint32) int { return cmp.Compare(c.values[a], c.values[b]) })
	return c
}

func (s *segment) copyTerms(inputs []packInput) {
	var terms, termBytes, listBytes int
	for _, in := range inputs {
		for term := range in.remaining {
			list, size := in.list(term), 0
			list.each(in.live, func(int, int) { size += int(list[0]) })
			if size > 0 {
				terms, termBytes, listBytes = terms+1, termBytes+len(in.terms.at(term)), listBytes+postingHeader+size
			}
		}
	}
	s.terms = blobs{make([]byte, 0, termBytes), make([]uint32, 0, terms)}
	s.postings = blobs{make([]byte, 0, listBytes), make([]uint32, 0, terms)}
	for list := postingList(nil); ; list = list[:0] {
		var term []byte
		for _, in := range inputs {
			if len(in.remaining) > 0 && (term == nil || bytes.Compare(in.terms.at(int(in.remaining[0])), term) < 0) {
				term = in.terms.at(int(in.remaining[0]))
			}
		}
		if term == nil {
			return
		}
		for i, in := range inputs {
			if len(in.remaining) == 0 || !bytes.Equal(in.terms.at(int(in.remaining[0])), term) {
				continue
			}
			list = list.appendLive(in.list(int(in.remaining[0])), &inputs[i])
			inputs[i].remaining = in.remaining[1:]
		}
		if len(list) > postingHeader {
			s.terms.add(term)
			s.postings.add(list)
		}
	}
}

// list returns the postings of a term. REQUIRES: the segment is packed, or the caller is the writer or holds Index.mu.
func (s *segment) list(term int) postingList {
	if s.open != nil {
		return s.open.lists[term].postingList
	}
	return s.postings.at(term)
}
