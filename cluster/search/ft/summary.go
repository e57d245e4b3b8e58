package ft

import (
	"cmp"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"
	"unsafe"
)

const (
	// maxFragmentGap is the greatest distance in words between two neighboring marks of a fragment.
	maxFragmentGap = 8
	// maxContextWordBytes is the mean length of a word at which the context of a fragment ends early, as in a text without spaces.
	maxContextWordBytes = 32
)

// markedText builds the highlighted or summarized form of one value.
type markedText struct {
	*meter
	text  []byte
	marks []mark
	tags  *highlightTags // nil for none
	out   []byte
}

func appendVerbatim(dst, s []byte) []byte { return append(dst, s...) }

// appendCollapsed replaces each run of blanks by one space.
func appendCollapsed(dst, s []byte) []byte {
	for i, c := range s {
		if !isBlank(c) {
			dst = append(dst, c)
		} else if i == 0 || !isBlank(s[i-1]) {
			dst = append(dst, ' ')
		}
	}
	return dst
}

func isBlank(c byte) bool { return c <= ' ' && strings.IndexByte(blanks, c) >= 0 }

// grow counts n more bytes of output, and reports whether the query may go on.
func (t *markedText) grow(n int) bool {
	t.hold(n)
	return t.spend(n/8) == nil
}

// copyRange appends a part of the text, with tags around the marks that lie within it.
func (t *markedText) copyRange(from, to int, appendText func(dst, s []byte) []byte) {
	var marks []mark
	size := to - from
	if t.tags != nil {
		marks = t.marks[sort.Search(len(t.marks), func(i int) bool { return t.marks[i].start >= from }):]
		marks = marks[:sort.Search(len(marks), func(i int) bool { return marks[i].end > to })]
		size += len(marks) * (len(t.tags.open) + len(t.tags.close))
	}
	if !t.grow(size) {
		return
	}
	t.out = slices.Grow(t.out, size)
	for _, m := range marks {
		t.out = append(appendText(t.out, t.text[from:m.start]), t.tags.open...)
		t.out = append(append(t.out, t.text[m.start:m.end]...), t.tags.close...)
		from = m.end
	}
	t.out = appendText(t.out, t.text[from:to])
}

// fragment is a run of marks that are close together.
type fragment struct {
	start, end int // in bytes
	words      int // from the first mark to the last
	leaves     int // the distinct ones among its marks
}

// bestFragments returns the fragments with the most distinct words of the query, in the order of the text.
func (t *markedText) bestFragments(o *summaryOptions) []fragment {
	var all []fragment
	lastFragment := map[*node]int{} // the number of fragments when a leaf was last counted
	first := 0
	for i, m := range t.marks {
		if i == 0 || m.position-t.marks[i-1].position > maxFragmentGap || m.position-t.marks[first].position >= o.words {
			all, first = append(all, fragment{start: m.start}), i
			t.hold(int(unsafe.Sizeof(fragment{})))
		}
		f := &all[len(all)-1]
		f.end, f.words = m.end, 1+m.position-t.marks[first].position
		if lastFragment[m.leaf] != len(all) {
			f.leaves, lastFragment[m.leaf] = f.leaves+1, len(all)
		}
		if t.spend(16) != nil {
			return nil
		}
	}
	t.hold(-len(all) * int(unsafe.Sizeof(fragment{})))
	slices.SortFunc(all, func(a, b fragment) int { return cmp.Or(b.leaves-a.leaves, a.start-b.start) })
	all = all[:min(len(all), o.fragments)]
	slices.SortFunc(all, func(a, b fragment) int { return a.start - b.start })
	return all
}

// summarize appends the best fragments with their context, or the beginning of a text without marks.
func (t *markedText) summarize(o *summaryOptions) {
	if len(t.marks) == 0 {
		t.copyRange(0, t.skipWords(0, len(t.text), o.fragments*o.words), appendCollapsed)
		return
	}
	fragments, copied := t.bestFragments(o), 0
	for i, f := range fragments {
		context, next := (max(o.words-f.words, 0)+1)/2, len(t.text)
		if i+1 < len(fragments) {
			next = fragments[i+1].start
		}
		from := t.skipWords(f.start, copied, context)
		copied = t.skipWords(f.end, next, context)
		t.copyRange(from, copied, appendCollapsed)
		if !t.grow(len(o.separator)) {
			return
		}
		t.out = append(t.out, o.separator...)
	}
}

// skipWords moves from one offset toward another, in either direction, over up to n words that blanks separate. Punctuation that touches
// the word at the first offset does not count. The result is never within a UTF-8 character.
func (t *markedText) skipWords(from, limit, n int) int {
	step, behind := 1, 0 // the next byte is text[at-behind]
	if limit < from {
		step, behind = -1, 1
	}
	room := min(step*(limit-from), n*maxContextWordBytes)
	at, end := from, from
	for inWord := from > 0 || step < 0; room > 0; at, room = at+step, room-1 {
		blank := isBlank(t.text[at-behind])
		if !blank && !inWord {
			n--
		}
		if n < 0 {
			break
		}
		inWord = !blank
		if inWord {
			end = at + step
		}
	}
	for i := 1; i < utf8.UTFMax && end != from && end < len(t.text) && !utf8.RuneStart(t.text[end]); i++ {
		end -= step
	}
	return end
}
