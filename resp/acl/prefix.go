package acl

import (
	"strings"

	"github.com/sextantdb/sextant/resp/glob"
)

// MayTouchPrefix reports whether one rule allows an access to every key with a prefix.
func (s *Selector) MayTouchPrefix(prefix string, want Access) bool {
	for _, p := range s.keys {
		// After a bracket or a backslash, the final star may be a literal.
		open := strings.HasSuffix(p.pattern, "*") && !strings.ContainsAny(p.pattern, `[\`)
		if open && p.access&want == want && glob.Match(p.pattern, []byte(prefix)) {
			return true
		}
	}
	return s.MayTouchAny(want)
}
