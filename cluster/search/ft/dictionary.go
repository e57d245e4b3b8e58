package ft

import (
	"bytes"
	"cmp"

	"github.com/sextantdb/sextant/resp"
)

// Dictionary is a set of words for FT.SPELLCHECK. It keeps their case, but matching ignores it. It is immutable, and the zero value is empty.
type Dictionary struct {
	entries sortedSet[dictionaryEntry]
	bytes   int
}

type dictionaryEntry struct{ folded, word []byte }

func (a dictionaryEntry) compare(b dictionaryEntry) int { //nolint:unused // sortedSet calls it through its constraint
	return cmp.Or(bytes.Compare(a.folded, b.folded), bytes.Compare(a.word, b.word))
}

// With returns d with more words. It ignores an empty one.
func (d Dictionary) With(words [][]byte) Dictionary { return d.edit(words, true) }

// Without returns d without some words.
func (d Dictionary) Without(words [][]byte) Dictionary { return d.edit(words, false) }

func (d Dictionary) edit(words [][]byte, add bool) Dictionary {
	changes := make([]dictionaryEntry, 0, len(words))
	for _, word := range words {
		e := dictionaryEntry{folded: appendFolded(make([]byte, 0, len(word)), word)}
		e.word = e.folded
		if !bytes.Equal(word, e.folded) {
			e.word = bytes.Clone(word)
		}
		if len(word) > 0 {
			changes = append(changes, e)
		}
	}
	d.entries, changes = d.entries.edit(changes, add)
	for _, e := range changes {
		if size := len(e.word) + wordOverhead; add {
			d.bytes += size
		} else {
			d.bytes -= size
		}
	}
	return d
}

// Len is the number of words.
func (d Dictionary) Len() int { return d.entries.size }

// Bytes is the size that counts toward the limit of the dictionaries.
func (d Dictionary) Bytes() int { return d.bytes }

// Equal reports whether both have the same words.
func (d Dictionary) Equal(other Dictionary) bool { return d.entries.equal(other.entries) }

// Words returns the words in order. The caller must not change them.
func (d Dictionary) Words() [][]byte {
	words := make([][]byte, 0, d.Len())
	for e := range d.entries.all() {
		words = append(words, e.word)
	}
	return words
}

// WriteDump writes the reply of FT.DICTDUMP.
func (d Dictionary) WriteDump(w *resp.Writer) {
	w.Set(d.Len())
	for e := range d.entries.all() {
		w.Bulk(e.word)
	}
}

func (d Dictionary) has(folded string) bool {
	for first := range d.entries.from(dictionaryEntry{folded: []byte(folded)}) {
		return string(first.folded) == folded
	}
	return false
}

// eachNear visits the words that an automaton accepts.
func (d Dictionary) eachNear(m *meter, a *levenshtein, visit func(word []byte)) {
	for _, block := range d.entries.blocks {
		m.walkSorted(a, 0, len(block), func(i int) []byte { return block[i].folded }, func(i int) { visit(block[i].word) })
	}
}
