package command

import (
	"slices"

	"github.com/sextantdb/sextant/resp/acl"
)

// MayUsePrefixes reports whether one selector of u allows both a call without keys and an access to all keys with the prefixes.
func (c *Command) MayUsePrefixes(in Selection, u *acl.User, argv [][]byte, prefixes []string, want acl.Access) bool {
	if u.MayAll() {
		return true
	}
	for _, s := range u.Selectors() {
		reason, _ := c.selected(s, in, argv, nil)
		if reason == acl.Allowed && !slices.ContainsFunc(prefixes, func(p string) bool { return !s.MayTouchPrefix(p, want) }) {
			return true
		}
	}
	return false
}
