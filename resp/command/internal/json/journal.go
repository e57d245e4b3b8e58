package json

import (
	"slices"

	"github.com/sextantdb/sextant/store/value"
)

// This file journals the writes that release 0.3.0 would refuse or compute differently, as one command for each match.

// fitsJournal reports whether each match has a plain path, and repeating args for each stays within maxCopiedBytes.
func (c *call) fitsJournal(matches []value.JSONMatch, args ...[]byte) bool {
	const framingBytes = 8 // of a short argument
	var repeated int64
	for _, arg := range args {
		repeated += int64(len(arg)) + framingBytes
	}
	for i, m := range matches {
		path := m.Location.Path()
		c.journalBytes += int64(len(path)) + framingBytes
		if i > 0 {
			c.journalBytes += repeated
		}
		if path == nil || c.journalBytes > maxCopiedBytes {
			return false
		}
	}
	return true
}

// mayJournal checks that the matches of an extended path can be journaled one by one.
func (c *call) mayJournal(matches []value.JSONMatch) (ok bool) {
	if !c.path.Extended {
		return true
	}
	args := [][]byte{c.key}
	if c.Cmd.SoleKey() > 0 {
		args = slices.Concat(c.Argv[:c.pathAt], c.Argv[c.pathAt+1:])
	} else { // JSON.MSET repeats only the key and the value
		args = append(args, c.Argv[c.pathAt+1])
	}
	switch {
	case c.fitsJournal(matches, args...):
	case c.Obeys(): // a write of Redis cannot be refused, so it is journaled unchanged
		c.path.Extended = false
	default:
		c.Fail("ERR the matches are too large to replicate; the limits are 64 KB for each path and 128 MB in total")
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

// propagateResults journals the numbers that runUpdate has stored, or the whole document if they do not fit.
func (c *call) propagateResults(matches []value.JSONMatch) {
	const longestNumber = "-1.7976931348623157e308"
	c.journalBytes = 0
	whole := !c.fitsJournal(matches, []byte("JSON.SET"), c.key, []byte(longestNumber))
	for _, i := range c.order {
		path, v := matches[i].Location.Path(), c.results[i]
		if whole {
			c.lookUp(c.key)
			path, v = []byte("$"), c.root
		}
		c.beginText().Print(v)
		c.PropagateAs([]byte("JSON.SET"), c.key, path, c.printer.Buf)
		if whole {
			return
		}
	}
}
