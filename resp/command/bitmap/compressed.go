package bitmap

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/value"
)

// compressedCommands are those that Redis 8.12 puts into its AOF and its replication stream for compressed bitmaps. Here they
// work on strings.
func compressedCommands() []command.Command {
	const write = command.Write | command.DenyOOM
	return []command.Command{
		{
			Name: "BITCONVERT", Since: "8.12.0", Level: feature.Release012, Arity: 2, Flags: write, Args: "key", Reply: "OK", Run: bitconvert,
			Keys: []command.KeySpec{command.At(1, command.RW|command.ReadsValue|command.Update)},
			Doc:  command.Doc{Summary: "Creates an empty bitmap if the key does not exist. Used by replication from Redis.", Complexity: "O(1)"},
		},
		{
			Name: "BITROAROP", Since: "8.12.0", Level: feature.Release012, Arity: -4, Flags: write, Reply: "int", Run: bitop,
			Args: "(operation=AND|OR|XOR|NOT|DIFF|DIFF1|ANDOR|ONE) destkey:key key...",
			Keys: []command.KeySpec{command.At(2, command.OW|command.Update), command.Span(3, -1, 1, command.RO|command.ReadsValue)},
			Dist: dist.Spec{Split: dist.Copy},
			Doc:  command.Doc{Summary: "The same as BITOP. Used by replication from Redis.", Complexity: "O(n) for n bytes in all strings"},
		},
	}
}

func bitconvert(c *command.Ctx) {
	key := c.Argv[1]
	e, found := c.Write(key)
	if !c.Typed(e, found, value.String) {
		return
	}
	if !found {
		c.Txn.Append(key, nil)
		c.Created(key)
	}
	c.Out.OK()
}
