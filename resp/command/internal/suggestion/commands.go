// Package suggestion is the family of commands for suggestion dictionaries. Its replies follow RediSearch 8.12. It knows no other
// family, and nothing about search indexes.
package suggestion

import (
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/value"
)

// Commands returns the entries of the family.
func Commands() []command.Command {
	const (
		read        = command.RO | command.ReadsValue
		logarithmic = "O(log n) for n suggestions"
	)
	entries := []command.Command{
		{
			Name: "FT.SUGADD", Arity: -4, Flags: command.Write | command.DenyOOM, Keys: key(command.RW | command.Update), Run: add,
			Args: "key string score:double [INCR] [PAYLOAD payload]", Reply: "int", Level: feature.Release012,
			Doc: command.Doc{Summary: "Adds a suggestion to a dictionary, or changes its score and payload.", Complexity: logarithmic},
		},
		{
			Name: "FT.SUGDEL", Arity: 3, Flags: command.Write, Keys: key(command.RW | command.Delete), Run: remove,
			Args: "key string", Reply: "int", Level: feature.Release012,
			Doc: command.Doc{Summary: "Deletes a suggestion from a dictionary.", Complexity: logarithmic},
		},
		{
			Name: "FT.SUGGET", Arity: -3, Flags: command.ReadOnly, Keys: key(read), Run: get,
			Args: "key prefix [FUZZY] [MAX count:int] [WITHSCORES] [WITHPAYLOADS] [TRIM] [OPTIMIZE]", Reply: "[bulk | double | nil...]",
			Doc: command.Doc{
				Summary:    "Returns the best suggestions that start with a prefix.",
				Complexity: "Usually O(m log n) for n suggestions and m results, and at most O(n log n)",
			},
		},
		{
			Name: "FT.SUGLEN", Arity: 2, Flags: command.ReadOnly, Keys: key(command.RO), Run: length,
			Args: "key", Reply: "int",
			Doc: command.Doc{Summary: "Returns the number of suggestions in a dictionary.", Complexity: "O(1)"},
		},
		{
			Name: "FT._SUGRANGE", Arity: 4, Flags: command.ReadOnly, Keys: key(read), Run: list,
			Args: "key start:int stop:int", Reply: "[bulk...]",
			Doc: command.Doc{
				Summary:    "Returns the text, score and payload of the suggestions between two positions. Only in Sextant.",
				Complexity: "O(log n + m) for n suggestions and m results",
			},
		},
	}
	for i := range entries {
		c := &entries[i]
		c.Since, c.Group, c.Module, c.ACL = "8.0.0", command.Suggestion, command.SearchModule, command.CatSearch
	}
	return entries
}

func key(access command.Access) []command.KeySpec { return []command.KeySpec{command.At(1, access)} }

// lookup is the dictionary under the command's key.
type lookup struct {
	value.SuggestionDictionary
	entry store.Entry
	found bool
}

// open fails the command if its key has another type.
func open(c *command.Ctx) (d lookup, ok bool) {
	if c.Cmd.Flags&command.Write != 0 {
		d.entry, d.found = c.Write(c.Argv[1])
	} else {
		d.entry, d.found = c.Read(c.Argv[1])
	}
	ok = c.Typed(d.entry, d.found, value.Suggestions)
	if ok && d.found {
		d.SuggestionDictionary = d.entry.Object().(value.SuggestionDictionary)
	}
	return d, ok
}

func (d *lookup) size() int64 {
	if !d.found {
		return 0
	}
	return int64(d.Len())
}

func length(c *command.Ctx) {
	if d, ok := open(c); ok {
		c.Out.Int(d.size())
	}
}

// list takes positions as LRANGE does.
func list(c *command.Ctx) {
	start, validStart := value.ParseInt(c.Argv[2])
	stop, validStop := value.ParseInt(c.Argv[3])
	if !validStart || !validStop {
		c.Fail(resp.ErrNotInteger)
		return
	}
	d, ok := open(c)
	if !ok {
		return
	}
	if start < 0 {
		start = max(start+d.size(), 0)
	}
	if stop < 0 {
		stop += d.size()
	}
	stop = min(stop, d.size()-1)
	if start > stop {
		c.Out.Array(0)
		return
	}
	left := int(stop - start + 1)
	c.Out.Array(3 * left)
	for entry := range d.From(int(start)) {
		c.Scratch = strconv.AppendFloat(c.Scratch[:0], float64(entry.Weight), 'g', -1, 32)
		c.Out.Bulk(entry.Text)
		c.Out.Bulk(c.Scratch)
		c.Out.Bulk(entry.Payload)
		left--
		if left == 0 || c.Out.Full() {
			return
		}
	}
}
