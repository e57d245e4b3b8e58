package ft

import (
	"encoding/binary"
	"math/bits"
	"sort"
)

// postingList holds the occurrences of a term in the order of their documents. nil is empty.
//
// The header has the size of an entry in one byte, and in two the number of documents, which is 0 unless the segment is packed. An
// entry has the document in two bytes and then the place: the word's position followed by Definition.fieldBits bits of its field.
// All entries have the size that the largest needs, so that a query can skip them by binary search.
type postingList []byte

const (
	postingHeader = 3
	seekCost      = 32 // of a binary search, in entries of a scan
)

// with appends an entry. It changes no byte of p, which queries may be reading.
func (p postingList) with(doc int, place uint64) postingList {
	size := byte(2 + (bits.Len64(place)+7)/8)
	if len(p) == 0 {
		p = append(p, size, 0, 0)
	} else if size > p[0] {
		p = p.widened(size)
	}
	p = append(p, byte(doc), byte(doc>>8))
	for range p[0] - 2 {
		p, place = append(p, byte(place)), place>>8
	}
	return p
}

func (p postingList) widened(size byte) postingList {
	wider := append(make(postingList, 0, 2*len(p)), size, 0, 0)
	for at := postingHeader; at < len(p); at += int(p[0]) {
		wider = wider.with(p.doc(at), p.place(at))
	}
	return wider
}

func (p postingList) entries() int {
	if len(p) == 0 {
		return 0
	}
	return (len(p) - postingHeader) / int(p[0])
}

// doc and place take the offset of an entry.
func (p postingList) doc(at int) int { return int(p[at+1])<<8 | int(p[at]) }

func (p postingList) place(at int) (place uint64) {
	for i := at + int(p[0]) - 1; i >= at+2; i-- {
		place = place<<8 | uint64(p[i])
	}
	return place
}

// each visits the offsets of the entries of some documents. REQUIRES: p is not empty.
func (p postingList) each(docs bitset, visit func(doc, at int)) {
	at, size := postingHeader, int(p[0])
	if n := p.entries(); n < len(docs) || docs.exceeds(n/seekCost) {
		for ; at < len(p); at += size {
			if doc := p.doc(at); docs.has(doc) {
				visit(doc, at)
			}
		}
		return
	}
	for doc := range docs.all {
		at += size * sort.Search((len(p)-at)/size, func(i int) bool { return p.doc(at+i*size) >= doc })
		for ; at < len(p) && p.doc(at) == doc; at += size {
			visit(doc, at)
		}
	}
}

// documents counts the documents of a view that have entries. It may stop at enough.
func (p postingList) documents(v *view, enough int) (n int) {
	stored, excluded := int(binary.LittleEndian.Uint16(p[1:])), len(v.docs)-v.count
	switch {
	case stored > 0 && excluded == 0 || stored-excluded >= enough:
		return stored - excluded
	case stored > 2*len(v.live) && excluded < v.count: // it is faster to subtract
		others, last := borrowBitset(v.live), -1
		defer others.release()
		for i, w := range v.live {
			others[i] = ^w
		}
		p.each(others, func(doc, _ int) {
			if doc != last {
				stored, last = stored-1, doc
			}
		})
		return stored
	}
	for at, last := postingHeader, -1; at < len(p) && n < enough; at += int(p[0]) {
		if doc := p.doc(at); doc != last && v.live.has(doc) {
			n, last = n+1, doc
		}
	}
	return n
}

// appendLive appends the entries that pack keeps of a list, and counts their documents.
func (p postingList) appendLive(from postingList, in *packInput) postingList {
	docs := uint16(0)
	if len(p) == 0 {
		p = append(p, from[0], 0, 0)
	} else {
		docs = binary.LittleEndian.Uint16(p[1:])
	}
	for at, last := postingHeader, -1; at < len(from); at += int(from[0]) {
		if doc := from.doc(at); in.live.has(doc) {
			p = p.with(int(in.renumbered[doc]), from.place(at))
			if doc != last {
				docs, last = docs+1, doc
			}
		}
	}
	binary.LittleEndian.PutUint16(p[1:], docs)
	return p
}
