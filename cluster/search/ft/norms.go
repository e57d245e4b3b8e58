package ft

import (
	"runtime"
	"sync/atomic"
	"unsafe"
)

// norm holds what the TF-IDF scorers divide a document's frequencies by. Both count a word by the weight of its field.
type norm struct {
	peak   float32 // the highest frequency of a word or a stem
	length float32 // the sum of the frequencies of the words
}

// normCache holds the norms of the first documents of a segment. The first query that needs them reads them from the postings, so an
// index that uses other scorers pays nothing for them. It is safe for concurrent use.
type normCache struct{ known atomic.Pointer[[]norm] }

// normsOf returns a norm for each document of a view. They are not valid if the query has failed.
func (e *execution) normsOf(v *view) []norm {
	if known := v.norms.known.Load(); known != nil && len(*known) >= len(v.docs) {
		return *known
	}
	norms, lengths := make([]norm, len(v.docs)), make([]float64, len(v.docs))
	for i := 0; i < len(v.terms.ends) && e.err == nil; i++ {
		term := v.terms.at(i)
		if isWord := hasPrefix(term, wordTerm); isWord || hasPrefix(term, stemTerm) {
			e.eachFrequency(e.list(v, i), len(norms), func(doc int, frequency float32) {
				norms[doc].peak = max(norms[doc].peak, frequency)
				if isWord {
					lengths[doc] += float64(frequency) // exact, so that the order of the terms does not matter
				}
			})
		}
	}
	for doc, length := range lengths {
		norms[doc].length = float32(length)
	}
	if e.err == nil {
		bytes, total := int64(len(norms))*int64(unsafe.Sizeof(norm{})), e.index.normBytes
		total.Add(bytes)
		runtime.AddCleanup(&norms, func(bytes int64) { total.Add(-bytes) }, bytes)
		v.norms.known.Store(&norms)
	}
	return norms
}

// eachFrequency visits those of the first documents of a segment that have a term.
func (e *execution) eachFrequency(list postingList, docs int, visit func(doc int, frequency float32)) {
	if e.spend(16+len(list)) != nil {
		return
	}
	for at := postingHeader; at < len(list) && list.doc(at) < docs; {
		doc, frequency := list.doc(at), 0.0
		for ; at < len(list) && list.doc(at) == doc; at += int(list[0]) {
			frequency = e.index.def.withOccurrence(frequency, e.textID(list.place(at)))
		}
		visit(doc, float32(frequency))
	}
}
