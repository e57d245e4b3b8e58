package ft

import (
	"math"
	"unsafe"

	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// Volume is the size of some documents, by the parts that an index stores differently.
type Volume struct {
	documents, keyBytes float64
	textBytes           float64 // of text and tag values
	vectorBytes         float64 // in the index
}

// Add adds other, multiplied by weight.
func (v *Volume) Add(other Volume, weight float64) {
	v.documents += weight * other.documents
	v.keyBytes += weight * other.keyBytes
	v.textBytes += weight * other.textBytes
	v.vectorBytes += weight * other.vectorBytes
}

// Estimator predicts the memory of an index from the Volume of its documents. It indexes the first documents to measure the cost of
// a byte of text, so these need not have a typical size. It is not safe for concurrent use.
type Estimator struct {
	def      *Definition
	maxBytes int // of sample, and twice that of its documents
	sample   *segment

	sampledBytes int     // of the documents in sample
	sampledText  float64 // their Volume.textBytes
}

// NewEstimator returns an Estimator for one of some indexes that are sampled together. Their samples take up to 64 MB, and one
// document each.
func NewEstimator(d *Definition, indexes int) *Estimator {
	return &Estimator{def: d, maxBytes: min(packedBytes, 8*packedBytes/max(indexes, 1)), sample: newSegment(d)}
}

// Add returns the volume of a key that has a prefix and the type of the index, and samples it unless the sample is complete.
func (e *Estimator) Add(doc *Document) Volume {
	if !e.def.admits(doc) {
		return Volume{}
	}
	v := Volume{documents: 1, keyBytes: float64(len(doc.key))}
	for input, content := range doc.values {
		if input >= len(e.def.Fields) {
			continue
		}
		switch f := &e.def.Fields[input]; f.Type {
		case Text, Tag:
			v.textBytes += float64(len(content))
		case Vector:
			v.vectorBytes += float64(len(doc.key) + f.vector.elementBytes())
		case Numeric, Geo:
		}
	}
	if n := len(e.sample.docs); n < openDocs && e.sampledBytes < 2*e.maxBytes && e.sample.size() < e.maxBytes {
		e.sample.add(e.def, doc, uint64(n+1), 0)
		e.sampledBytes, e.sampledText = e.sampledBytes+len(doc.data), e.sampledText+v.textBytes
	}
	return v
}

// keyEntryBytes is the mean share of an entry in a keyTable.
const keyEntryBytes = 2 * int(unsafe.Sizeof(keyEntry{}))

// elementBytes estimates the memory of a linked vector without its key.
func (o *vectorOptions) elementBytes() int {
	const overhead = 80 + keyEntryBytes // its node, label and trailer, and an empty list of links
	n := 4 * o.dim
	if o.config().Quantization == value.VectorInt8 {
		n = o.dim
	}
	return (n+31)/32*32 + n/32 + overhead + o.linkBytes()
}

// Estimate returns the documents and the bytes of an index of the given volume.
func (e *Estimator) Estimate(all Volume) (documents, bytes int64) {
	s, sampled := e.sample, float64(len(e.sample.docs))
	if sampled == 0 || all.documents == 0 {
		return 0, 0
	}
	const orders, numberBytes, termOverhead = 4, 14, 14 + postingHeader
	entries, linear := len(s.docs)*(int(unsafe.Sizeof(docEntry{}))+orders+4), 0 // only linear grows with the text
	for i := range s.numbers {
		entries += numberBytes * len(s.numbers[i].docs)
	}
	for i := range s.sortKeys {
		entries, linear = entries+4*len(s.sortKeys[i].ends), linear+len(s.sortKeys[i].data)
	}
	dictionary, rare := 0, 0 // the bytes of all terms, and of those that one document has
	for i, list := range s.open.lists {
		term := s.terms.at(i)
		size := len(term) + termOverhead
		for _, space := range e.def.trigrams {
			if hasPrefix(term, space) {
				size += 4 * (len(term) - len(space))
			}
		}
		if n := len(list.postingList); n > 0 {
			linear, dictionary = linear+n-postingHeader, dictionary+size
			if list.doc(postingHeader) == list.doc(n-int(list.postingList[0])) {
				rare += size
			}
		}
	}
	// Each segment has its own dictionary. By Heaps' law it grows with a power of the text, and the share of the rare terms
	// is the exponent at the size of the sample.
	docs, exponent := all.documents, float64(rare)/float64(max(dictionary, 1))
	share := all.textBytes / docs / max(e.sampledText, 1) // the text of a mean document, relative to that of the sample
	base := float64(entries)/sampled + all.keyBytes/docs + float64(linear)*share
	each := base + float64(dictionary)*share
	for range 4 {
		perSegment := max(min(docs, packedDocs*3/4, packedBytes*3/4/each), 1)
		each = base + float64(dictionary)*math.Pow(perSegment*share, exponent)/perSegment
	}
	fixed := float64(unsafe.Sizeof(Index{})) + slotBytes*slot.Count*(1-math.Exp(-docs/slot.Count))
	return int64(math.Ceil(docs)), withReserve(int64(fixed + all.vectorBytes + docs*(each+float64(keyEntryBytes))))
}
