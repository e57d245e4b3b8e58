package ft

import (
	"math"
	"unsafe"

	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// Estimator predicts the memory of an index from a sample of its documents.
type Estimator struct {
	def      *Definition
	maxBytes int // of sample, and twice that of the offered documents
	sample   *segment

	offered, offeredBytes int
	vectorBytes           float64 // of the sample
}

// NewEstimator returns an Estimator for one of some indexes that are sampled together. Their samples take up to 64 MB, and one
// document each.
func NewEstimator(d *Definition, indexes int) *Estimator {
	return &Estimator{def: d, maxBytes: min(packedBytes, 8*packedBytes/max(indexes, 1)), sample: newSegment(d)}
}

// Full reports whether the sample is complete.
func (e *Estimator) Full() bool {
	return e.offered >= openDocs || e.offeredBytes >= 2*e.maxBytes || e.sample.size() >= e.maxBytes
}

// Add offers a key that has a prefix and the type of the index.
func (e *Estimator) Add(doc *Document) {
	if e.Full() {
		return
	}
	if e.offered, e.offeredBytes = e.offered+1, e.offeredBytes+len(doc.data); !e.def.admits(doc) {
		return
	}
	e.sample.add(e.def, doc, uint64(e.offered), 0)
	for input := range doc.values {
		if input < len(e.def.Fields) && e.def.Fields[input].Type == Vector {
			e.vectorBytes += float64(len(doc.key) + e.def.Fields[input].vector.elementBytes())
		}
	}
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

// Estimate returns the documents and the bytes of an index of some keys like those of the sample.
func (e *Estimator) Estimate(keys float64) (documents, bytes int64) {
	s, sampled := e.sample, float64(len(e.sample.docs))
	if sampled == 0 {
		return 0, 0
	}
	const orders, numberBytes, termOverhead = 4, 14, 14 + postingHeader
	linear := len(s.docs)*(int(unsafe.Sizeof(docEntry{}))+orders) + len(s.keys.data) + 4*len(s.docs)
	for i := range s.numbers {
		linear += numberBytes * len(s.numbers[i].docs)
	}
	for i := range s.sortKeys {
		linear += len(s.sortKeys[i].data) + 4*len(s.sortKeys[i].ends)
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
	// Each segment has its own dictionary. By Heaps' law it grows with a power of the documents, and the share of the rare terms
	// is the exponent at the size of the sample.
	docs, exponent := keys*sampled/float64(e.offered), float64(rare)/float64(max(dictionary, 1))
	each := float64(linear+dictionary) / sampled
	for range 4 {
		perSegment := max(min(docs, packedDocs*3/4, packedBytes*3/4/each), 1)
		each = float64(linear)/sampled + float64(dictionary)*math.Pow(perSegment/sampled, exponent)/perSegment
	}
	fixed := float64(unsafe.Sizeof(Index{})) + slotBytes*slot.Count*(1-math.Exp(-docs/slot.Count))
	return int64(math.Ceil(docs)), withReserve(int64(fixed + docs*(each+e.vectorBytes/sampled+float64(keyEntryBytes))))
}
