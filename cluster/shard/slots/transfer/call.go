package transfer

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// call is a parsed and validated command.
type call struct {
	cmd     *command.Command
	argv    [][]byte
	refs    []command.KeyRef
	encoded []byte
	slot    slot.Slot

	groups     *slot.Groups     // set before parse
	prefetched []value.Foreseen // scratch
}

// parse takes the first command of b. It accepts only writes to keys of one of slots.
func (c *call) parse(table *command.Table, b []byte, slots *slot.Set) error {
	var n int
	c.argv, n = parseCommand(b, c.argv)
	if n == 0 {
		return errors.New("malformed command from the source")
	}
	var refusal resp.Error
	c.cmd, refusal = table.FindJournaled(c.argv)
	if refusal != "" {
		return refusal
	}
	c.encoded = b[:n]
	c.refs, _ = c.cmd.KeysOf(c.argv, c.refs[:0], false)
	const forbidden = command.RunsScript | command.HandsOver | command.Admin
	valid := len(c.refs) > 0 && c.cmd.Flags&(command.Write|command.MayReplicate) != 0 && c.cmd.Flags&forbidden == 0
	for i, ref := range c.refs {
		s := c.groups.Of(c.argv[ref.Index])
		valid = valid && slots.Has(s) && (i == 0 || s == c.slot)
		c.slot = s
	}
	if !valid {
		return fmt.Errorf("%s from the source is not a write to a migrating slot", c.cmd.Name)
	}
	return nil
}

// wordsPerElement lists the commands that carry pieces of hashed collections.
var wordsPerElement = map[string]int{"SADD": 1, "HSET": 2, "ZADD": 2}

// prefetch overlaps the cache misses of a piece's elements, which otherwise dominate the import of a large collection.
func (c *call) prefetch(t *store.Txn) {
	if len(c.argv) < value.WarmMost {
		return
	}
	t.SetView(store.ViewStream)
	words := wordsPerElement[c.cmd.Name]
	entry, exists := t.Lookup(c.argv[1], store.NoTouch|store.NoStats)
	if words == 0 || !exists {
		return
	}
	if collection, ok := entry.Object().(value.Warmer); ok {
		for batch := range slices.Chunk(c.argv[2:], words*value.WarmMost) {
			c.prefetched = c.prefetched[:0]
			for element := range slices.Chunk(batch, words) {
				c.prefetched = append(c.prefetched, value.Foreseen{element[0], element[len(element)-1]})
			}
			collection.Warm(c.prefetched)
		}
	}
}
