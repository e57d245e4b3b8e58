package ft

import (
	"math/bits"
	"slices"
	"strings"
)

// endOfTerm follows the last byte of a term in its trigrams. A term that contains this byte only adds a candidate.
const endOfTerm = "\x00"

// trigramTable implements WITHSUFFIXTRIE. It lists the terms of a packed segment by the hashes of their trigrams, so that a suffix
// or an infix is compared with few terms. It takes up to five bytes for each byte of those terms, and counts in segment.size.
type trigramTable struct {
	starts []uint32 // the first position in terms of each bucket, and the end; nil if there is no table
	terms  []uint32 // ascending within a bucket
}

// trigramSpaces returns the prefixes of the terms that have trigrams, in order. All text fields share their words.
func (d *Definition) trigramSpaces() (spaces []string) {
	for i := range d.Fields {
		if f := &d.Fields[i]; f.has(suffixTrie) && f.Type == Text {
			spaces = append(spaces, wordTerm)
		} else if f.has(suffixTrie) && f.Type == Tag {
			spaces = append(spaces, f.term(tagTerm))
		}
	}
	slices.Sort(spaces)
	return slices.Compact(spaces)
}

func (t *trigramTable) bucket(a, b, c byte) int {
	hash := (uint32(a)<<16 | uint32(b)<<8 | uint32(c)) * 0x9e3779b1
	return int(uint64(hash) * uint64(len(t.starts)-1) >> 32)
}

func newTrigramTable(s *segment, spaces []string) (t trigramTable) {
	eachTerm := func(visit func(term int, text []byte)) {
		for _, space := range spaces {
			for i := s.seekTerm(space); i < len(s.terms.ends) && hasPrefix(s.terms.at(i), space); i++ {
				visit(i, s.terms.at(i)[len(space):])
			}
		}
	}
	trigrams := 0
	eachTerm(func(_ int, text []byte) { trigrams += max(len(text)-1, 0) })
	if trigrams == 0 {
		return t
	}
	t.starts = make([]uint32, 1+min(1<<bits.Len(uint(trigrams/16)), 1<<15))
	last := make([]int, len(t.starts)) // the latest term of each bucket, plus 1
	eachEntry := func(visit func(bucket, term int)) {
		clear(last)
		eachTerm(func(term int, text []byte) {
			for i := 0; i+1 < len(text); i++ {
				third := endOfTerm[0]
				if i+2 < len(text) {
					third = text[i+2]
				}
				if b := t.bucket(text[i], text[i+1], third); last[b] != term+1 {
					last[b] = term + 1
					visit(b, term)
				}
			}
		})
	}
	eachEntry(func(bucket, _ int) { t.starts[bucket+1]++ })
	for i := 1; i < len(t.starts); i++ {
		t.starts[i] += t.starts[i-1]
	}
	next := slices.Clone(t.starts)
	t.terms = make([]uint32, t.starts[len(t.starts)-1])
	eachEntry(func(bucket, term int) {
		t.terms[next[bucket]] = uint32(term)
		next[bucket]++
	})
	return t
}

func (t *trigramTable) size() int { return 4 * (cap(t.starts) + cap(t.terms)) }

// candidates returns terms among which are all that contain a literal. It reports false if the table cannot narrow them down.
func (t *trigramTable) candidates(literal string) (terms []uint32, ok bool) {
	if t.starts == nil || len(literal) < 3 {
		return nil, false
	}
	list := func(i int) []uint32 {
		b := t.bucket(literal[i], literal[i+1], literal[i+2])
		return t.terms[t.starts[b]:t.starts[b+1]]
	}
	// Reading a term is a cache miss, so it pays to intersect two lists first. Those of the two ends overlap least.
	first, last := list(0), list(len(literal)-3)
	for len(first) > 0 && len(last) > 0 {
		switch {
		case first[0] < last[0]:
			first = first[1:]
		case first[0] > last[0]:
			last = last[1:]
		default:
			terms, first, last = append(terms, first[0]), first[1:], last[1:]
		}
	}
	return terms, true
}

// wildcardLiteral returns the longest text that every match of a pattern contains.
func wildcardLiteral(pattern string) (longest string) {
	if strings.Contains(pattern, `\`) {
		return ""
	}
	for literal := range strings.FieldsFuncSeq(pattern+endOfTerm, func(r rune) bool { return r == '*' || r == '?' }) {
		if len(literal) > len(longest) {
			longest = literal
		}
	}
	return longest
}
