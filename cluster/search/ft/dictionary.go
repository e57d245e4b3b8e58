package ft

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/resp"
)

// Dictionary is a set of words for FT.SPELLCHECK. It keeps their case, but matching ignores it. It is immutable, and the zero value is empty.
type Dictionary struct {
	entries []dictionaryEntry // sorted
	bytes   int
}

type dictionaryEntry struct{ folded, word []byte }

func compareEntries(a, b dictionaryEntry) int {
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
		changes = append(changes, e)
	}
	slices.SortFunc(changes, compareEntries)
	changes = slices.CompactFunc(changes, func(a, b dictionaryEntry) bool { return bytes.Equal(a.word, b.word) })

	next, rest := Dictionary{make([]dictionaryEntry, 0, len(d.entries)+len(changes)), d.bytes}, d.entries
	for _, e := range changes {
		i, found := slices.BinarySearchFunc(rest, e, compareEntries)
		next.entries, rest = append(next.entries, rest[:i]...), rest[i:]
		if add && !found && len(e.word) > 0 {
			next.entries, next.bytes = append(next.entries, e), next.bytes+len(e.word)+wordOverhead
		} else if !add && found {
			rest, next.bytes = rest[1:], next.bytes-len(e.word)-wordOverhead
		}
	}
	next.entries = append(next.entries, rest...)
	return next
}

// Len is the number of words.
func (d Dictionary) Len() int { return len(d.entries) }

// Bytes is the size that counts toward the limit of the dictionaries.
func (d Dictionary) Bytes() int { return d.bytes }

// Equal reports whether both have the same words.
func (d Dictionary) Equal(other Dictionary) bool {
	return d.bytes == other.bytes && slices.EqualFunc(d.entries, other.entries, func(a, b dictionaryEntry) bool { return bytes.Equal(a.word, b.word) })
}

// Words returns the words in order. The caller must not change them.
func (d Dictionary) Words() [][]byte {
	words := make([][]byte, len(d.entries))
	for i := range d.entries {
		words[i] = d.entries[i].word
	}
	return words
}

// WriteDump writes the reply of FT.DICTDUMP.
func (d Dictionary) WriteDump(w *resp.Writer) {
	w.Set(len(d.entries))
	for _, e := range d.entries {
		w.Bulk(e.word)
	}
}

func (d Dictionary) has(folded string) bool {
	_, found := slices.BinarySearchFunc(d.entries, []byte(folded), func(e dictionaryEntry, word []byte) int { return bytes.Compare(e.folded, word) })
	return found
}

// eachNear visits the words that an automaton accepts.
func (d Dictionary) eachNear(m *meter, a *levenshtein, visit func(word []byte)) {
	folded := func(i int) []byte { return d.entries[i].folded }
	m.walkSorted(a, 0, len(d.entries), folded, func(i int) { visit(d.entries[i].word) })
}
