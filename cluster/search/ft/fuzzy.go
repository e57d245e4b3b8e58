package ft

import (
	"bytes"
	"slices"
	"sort"
	"unicode/utf8"
)

// levenshtein is an automaton that accepts the terms within some edits of a word. Its state after a prefix is a row of the edit
// distance matrix. It belongs to one goroutine.
type levenshtein struct {
	word  []rune
	edits int
	ascii [utf8.RuneSelf]bool // the characters of word

	input  []rune // the prefix that states describes; at most len(word)+edits characters
	states []int  // one row for each prefix of input, starting with the empty one
	target []byte // scratch memory
}

func newLevenshtein(word []rune, edits int) *levenshtein {
	a := &levenshtein{word: word, edits: edits}
	for i := range len(word) + 1 {
		a.states = append(a.states, i)
	}
	for _, r := range word {
		if r < utf8.RuneSelf {
			a.ascii[r] = true
		}
	}
	return a
}

func (a *levenshtein) state(depth int) []int {
	width := len(a.word) + 1
	return a.states[depth*width:][:width]
}

// step reads r after the first depth characters of the input. It reports false if no continuation can be accepted.
func (a *levenshtein) step(depth int, r rune) bool {
	if depth < len(a.input) && a.input[depth] == r {
		return true
	}
	width := len(a.word) + 1
	a.input, a.states = a.input[:depth], slices.Grow(a.states[:(depth+1)*width], width)[:(depth+2)*width]
	from, to := a.state(depth), a.state(depth+1)
	to[0] = from[0] + 1
	least := to[0]
	for i, c := range a.word {
		replace := from[i]
		if c != r {
			replace++
		}
		to[i+1] = min(replace, from[i+1]+1, to[i]+1)
		least = min(least, to[i+1])
	}
	if least <= a.edits {
		a.input = append(a.input, r)
	}
	return least <= a.edits
}

// read returns the number of bytes and characters of the longest prefix of term that an accepted term can have.
func (a *levenshtein) read(term []byte) (end, depth int, accepted bool) {
	for ; end < len(term); depth++ {
		r, size := utf8.DecodeRune(term[end:])
		if !a.step(depth, r) {
			return end, depth, false
		}
		end += size
	}
	return end, depth, end > 0 && a.state(depth)[len(a.word)] <= a.edits
}

// accepts tests a term of an unsorted dictionary. Each character that the word lacks costs an edit, which rejects most terms early.
func (a *levenshtein) accepts(term []byte) bool {
	if len(term) < len(a.word)-a.edits {
		return false
	}
	foreign := 0
	for _, c := range term {
		if c < utf8.RuneSelf && !a.ascii[c] {
			foreign++
			if foreign > a.edits {
				return false
			}
		}
	}
	_, _, accepted := a.read(term)
	return accepted
}

// fuzzyPieces cuts a word into more pieces than there are edits, so that every match contains one. It returns nil if they would be too
// short to be rare, or could stand for invalid UTF-8.
func fuzzyPieces(word []rune, edits int) (pieces []string) {
	n := edits + 1
	if len(word) < 2*n || slices.Contains(word, utf8.RuneError) {
		return nil
	}
	for i := range n {
		pieces = append(pieces, string(word[i*len(word)/n:(i+1)*len(word)/n]))
	}
	return pieces
}

// successor returns a lower bound for the accepted terms after one that read has rejected at a character. It returns nil if invalid
// UTF-8 leaves no such bound, because characters then do not sort like their bytes.
func (a *levenshtein) successor(term []byte, end, depth int) []byte {
	if !utf8.Valid(term[:end]) {
		return nil
	}
	// All edits are spent, so only a character that continues the word can follow.
	next, state := rune(-1), a.state(depth)
	for i, r := range a.word {
		var encoded [utf8.UTFMax]byte
		switch {
		case state[i] > a.edits:
		case r == utf8.RuneError:
			return nil
		case (next < 0 || r < next) && bytes.Compare(utf8.AppendRune(encoded[:0], r), term[end:]) > 0:
			next = r
		}
	}
	a.target = append(a.target[:0], term[:end]...)
	if next >= 0 {
		a.target = utf8.AppendRune(a.target, next)
	} else {
		a.target = append(a.target, 0xff) // no character starts with this byte
	}
	return a.target
}

// walkFuzzy visits the words of a packed segment that an automaton accepts.
func (s *snapshot) walkFuzzy(v *view, a *levenshtein, visit func(i int)) {
	word := func(i int) []byte { return v.terms.at(i)[len(wordTerm):] }
	s.walkSorted(a, v.seekTerm(wordTerm), len(v.terms.ends), word, visit) // words sort after all other terms
}

// walkSorted visits the sorted words from i to n that an automaton accepts. It skips the ranges that cannot match.
func (m *meter) walkSorted(a *levenshtein, i, n int, word func(i int) []byte, visit func(i int)) {
	for i < n && m.spend(16*len(a.word)+16) == nil {
		term := word(i)
		end, depth, accepted := a.read(term)
		if accepted {
			visit(i)
		}
		i++
		if end == len(term) {
			continue
		}
		target, span := a.successor(term, end, depth), 1
		for ; i+span <= n && bytes.Compare(word(i+span-1), target) < 0; span *= 4 { // the next candidate is usually near
			i += span
		}
		i += sort.Search(min(span-1, n-i), func(j int) bool { return bytes.Compare(word(i+j), target) >= 0 })
	}
}
