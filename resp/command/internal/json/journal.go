package json

import (
	"slices"

	"github.com/sextantdb/sextant/store/value"
)

// This file journals the writes that release 0.3.0 would refuse or compute differently, as one command for each match.

// mayJournal checks that each match of an extended path has a plain path.
func (c *call) mayJournal(matches []value.JSONMatch) (ok bool) {
	if c.path.Extended && slices.ContainsFunc(matches, func(m value.JSONMatch) bool { return m.Location.Path() == nil }) {
		c.Fail("ERR the path of a match is longer than 64 KB")
		return false
	}
	return true
}

// propagateMatches repeats a command with an extended path for each of its matches, which must be in edit order.
func (c *call) propagateMatches(matches ...value.JSONMatch) {
	if !c.path.Extended {
		return
	}
	argv := slices.Clone(c.Argv)
	for _, m := range matches {
		argv[c.pathAt] = m.Location.Path()
		c.PropagateAs(argv...)
	}
}

// propagateResults journals the numbers that runUpdate has stored, or the whole document if a number has no path.
func (c *call) propagateResults(matches []value.JSONMatch) {
	for _, i := range c.order {
		path, v := matches[i].Location.Path(), c.results[i]
		whole := path == nil
		if whole {
			c.lookUp(c.key)
			path, v = []byte("$"), c.root
		}
		c.beginText().Print(v)
		if c.PropagateAs([]byte("JSON.SET"), c.key, path, c.printer.Buf); whole {
			return
		}
	}
}
