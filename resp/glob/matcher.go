package glob

import "bytes"

// Matcher matches many names against one pattern. It gives the results of Match, and is faster for a literal with a star at
// either or both ends.
type Matcher struct {
	pattern, literal []byte // literal is nil for other patterns
	open, ends       bool   // a star precedes the literal; no star follows it
}

// NewMatcher returns a Matcher that refers to pattern.
func NewMatcher(pattern []byte) Matcher {
	literal, open := bytes.CutPrefix(pattern, []byte("*"))
	literal, continues := bytes.CutSuffix(literal, []byte("*"))
	for _, c := range literal {
		if special(c) {
			return Matcher{pattern: pattern}
		}
	}
	return Matcher{pattern: pattern, literal: literal, open: open, ends: !continues}
}

// Match reports whether name matches the pattern.
func (m *Matcher) Match(name []byte) bool {
	switch {
	case len(m.literal) == 0:
		return Match(m.pattern, name)
	case m.open && m.ends:
		return bytes.HasSuffix(name, m.literal)
	case m.open:
		return bytes.Contains(name, m.literal)
	case m.ends:
		return bytes.Equal(name, m.literal)
	}
	return bytes.HasPrefix(name, m.literal)
}
