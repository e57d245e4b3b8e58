package suggest

import (
	"bytes"
	"slices"
	"unicode/utf8"
)

// editsMayImprove reports whether an entry that has not been tested could enter the result with an edit.
func (s *Search) editsMayImprove() bool {
	edited := scorer{prefixBytes: s.scorer.prefixBytes, edited: true}
	return s.fuzzy.rank < s.root.count && orderOf(edited.bound(&s.root.summary), s.fuzzy.rank) < s.threshold
}

// advanceFuzzy enters the range of matches with one edit that starts at s.fuzzy, or else skips the entries that cannot start one.
// One edit suffices only if it can be made at the first character in which a key differs from the prefix.
func (s *Search) advanceFuzzy() {
	key := s.fuzzy.key
	same := commonChars(key, s.prefix)
	unmatched := s.prefix[same:]
	_, size := utf8.DecodeRune(unmatched)
	afterEdit := unmatched[size:]
	switch {
	case len(unmatched) == 0:
		s.fuzzy = s.positionAt(s.plain.to)
	case len(afterEdit) > 0 && len(key) == same:
		s.fuzzy = s.positionAt(s.fuzzy.rank + 1)
	case len(afterEdit) > 0:
		s.advanceInBranch(same, unmatched, afterEdit)
	// Without its last character, the prefix matches the entries on both sides of the plain range.
	case s.fuzzy.rank < s.plain.from:
		s.enterFuzzy(s.positionAt(s.plain.from))
	default:
		s.enterFuzzy(s.seekPast(s.prefix[:same], nil))
	}
}

// advanceInBranch handles a key that differs from the prefix at the offset same. The branch is the key through that character. A key in
// the branch matches if it continues with one of three tails of the prefix.
func (s *Search) advanceInBranch(same int, unmatched, afterEdit []byte) {
	key := s.fuzzy.key
	_, size := utf8.DecodeRune(key[same:])
	branch, rest := key[:same+size], key[same+size:]
	afterDeletion, _ := bytes.CutPrefix(afterEdit, branch[same:]) // without that prefix, it repeats the next tail

	// The key lacks a character, replaces one or inserts one. The shortest tail comes first, because its range can contain the others.
	var next []byte
	for _, tail := range [...][]byte{afterDeletion, afterEdit, unmatched} {
		if bytes.HasPrefix(rest, tail) {
			s.enterFuzzy(s.seekPast(branch, tail))
			return
		}
		if bytes.Compare(tail, rest) > 0 && (next == nil || bytes.Compare(tail, next) < 0) {
			next = tail
		}
	}
	// The branch of the following character often exists. Unless it is a special one, a seek to its lower tail saves the one to its start.
	following := branch[same] + 1
	switch isOrdinary := following != unmatched[0] && following != afterEdit[0]; {
	case next != nil:
		s.target = append(append(s.target[:0], branch...), next...)
	case following < utf8.RuneSelf && isOrdinary:
		next = slices.MinFunc([][]byte{afterEdit, unmatched}, bytes.Compare)
		s.target = append(append(append(s.target[:0], key[:same]...), following), next...)
	default:
		s.fuzzy = s.seekPast(branch, nil)
		return
	}
	s.fuzzy = s.seek(s.target)
}

// enterFuzzy enters the range from s.fuzzy to end, where the tests then continue.
func (s *Search) enterFuzzy(end position) {
	s.scorer.edited = true
	s.enter(rankRange{s.fuzzy.rank, end.rank})
	s.fuzzy = end
}

// commonChars returns the bytes of the whole characters with which both keys start.
func commonChars(a, b []byte) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	for n < len(a) && !utf8.RuneStart(a[n]) {
		n--
	}
	return n
}
