package ft

import (
	"cmp"
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/resp/command/expr"
)

// mark is a word of a text that matches the query.
type mark struct {
	start, end int // in bytes
	position   int // in indexed words
	leaf       *node
}

// leafIndex finds the text leaves of a query that match a word. Negated leaves match nothing. It is immutable.
type leafIndex struct {
	words, stems map[string][]*node
	stemInitials [256]bool // the first bytes of stems
	patterns     []*node
}

func newLeafIndex(root *node) leafIndex {
	x := leafIndex{words: map[string][]*node{}, stems: map[string][]*node{}}
	root.eachWord(func(n *node) {
		if n.kind == patternNode {
			x.patterns = append(x.patterns, n)
			return
		}
		for _, term := range n.terms {
			if text := term[1:]; term[:1] == stemTerm {
				x.stems[text], x.stemInitials[text[0]] = append(x.stems[text], n), true
			} else {
				x.words[text] = append(x.words[text], n)
			}
		}
	})
	return x
}

// marker finds the marks in the rows of one reply. It belongs to one goroutine.
type marker struct {
	*markup
	*meter
	rowLanguage *language
	stems       map[stemKey]string
	automata    map[*node]*levenshtein
	marks       []mark // scratch memory
}

type stemKey struct {
	language *language
	word     string
}

// maxCachedStems bounds marker.stems.
const maxCachedStems = 4096

// useLanguage selects the language in which a row was indexed.
func (k *marker) useLanguage(values []expr.Value) {
	k.rowLanguage = k.def.language
	if k.language >= 0 {
		k.rowLanguage = cmp.Or(findLanguage(string(values[k.language].Bytes())), k.rowLanguage)
	}
}

// findMarks returns the marks of the value of some fields, in order. They are valid until the next call.
func (k *marker) findMarks(fields []*Field, text []byte) []mark {
	k.marks = k.marks[:0]
	if !slices.ContainsFunc(fields, indexesWords) || k.err != nil {
		return nil
	}
	position := 0
	k.def.eachWord(text, func(word []byte, start, end int) {
		position++
		if k.spend(16+len(word)) != nil {
			return
		}
		var leaf *node
		for i := 0; i < len(fields) && leaf == nil; i++ {
			leaf = k.leafOf(fields[i], word)
		}
		if leaf != nil {
			before := cap(k.marks)
			k.marks = append(k.marks, mark{start, end, position, leaf})
			k.hold((cap(k.marks) - before) * int(unsafe.Sizeof(mark{})))
		}
	})
	return k.marks
}

func indexesWords(f *Field) bool { return f.Type == Text && !f.has(noIndex) }

// leafOf returns a leaf that matches a word of a field, or nil.
func (k *marker) leafOf(f *Field, word []byte) *node {
	if !indexesWords(f) {
		return nil
	}
	inField := func(n *node) bool { return k.spend(4) == nil && (n.fields == nil || n.fields[f.textID]) }
	if leaf := firstLeaf(k.leaves.words[string(word)], inField); leaf != nil {
		return leaf
	}
	if leaf := firstLeaf(k.leaves.patterns, func(n *node) bool { return inField(n) && k.matchesPattern(n, word) }); leaf != nil {
		return leaf
	}
	stemmed := len(k.leaves.stems) > 0 && !f.has(noStem) && len(word) >= minStemBytes
	if !stemmed || k.rowLanguage.keepsInitial(word[0]) && !k.leaves.stemInitials[word[0]] {
		return nil
	}
	return firstLeaf(k.leaves.stems[k.stemOf(word)], inField)
}

func firstLeaf(leaves []*node, test func(*node) bool) *node {
	if i := slices.IndexFunc(leaves, test); i >= 0 {
		return leaves[i]
	}
	return nil
}

func (k *marker) stemOf(word []byte) string {
	if len(word) > maxStemBytes {
		return string(word)
	}
	key := stemKey{k.rowLanguage, string(word)}
	stem, known := k.stems[key]
	if !known && k.spend(512) == nil {
		if len(k.stems) == maxCachedStems {
			clear(k.stems)
		}
		stem = key.language.stem(key.word)
		k.stems[key] = stem
	}
	return stem
}

func (k *marker) matchesPattern(n *node, word []byte) bool {
	if k.spend(len(word)*(1+len(n.word))) != nil {
		return false
	} else if n.edits == 0 {
		prefix := n.terms[0][len(wordTerm):]
		return hasPrefix(word, prefix) && (n.accept == nil || n.accept(word[len(prefix):]))
	}
	if k.automata == nil {
		k.automata = map[*node]*levenshtein{}
	}
	if k.automata[n] == nil {
		k.automata[n] = newLevenshtein(n.word, n.edits)
		k.hold(8 * (len(n.word) + 1) * (len(n.word) + n.edits + 2)) // its states
	}
	return k.automata[n].accepts(word)
}
