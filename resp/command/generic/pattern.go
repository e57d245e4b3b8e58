package generic

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/glob"
	"github.com/sextantdb/sextant/store"
)

func keysPattern(argv [][]byte) []byte { return argv[1] }

func scanPattern(argv [][]byte) (pattern []byte) {
	for i := 2; i+1 < len(argv); i += 2 {
		if command.Is(argv[i], "MATCH") {
			pattern = argv[i+1]
		}
	}
	return pattern
}

// keysInSlots is KEYS for c.OnlySlots.
func keysInSlots(c *command.Ctx) {
	matcher, mark, n := glob.NewMatcher(c.Argv[1]), c.Out.Defer(), 0
	for s := range c.OnlySlots.All {
		c.Txn.EachInSlot(s, func(e store.Entry) bool {
			if !expired(c, e) && matcher.Match(e.Key()) {
				c.Out.Bulk(e.Key())
				n++
			}
			return !c.Out.Full()
		})
	}
	c.Out.EndArray(mark, n)
}
