// Package array is the family of commands on sparse arrays. Its replies follow Redis 8.8. It knows no other family.
package array

import "github.com/sextantdb/sextant/resp/command"

// Commands returns the entries of the family.
func Commands() []command.Command {
	const (
		read   = command.ReadOnly
		change = command.Write
		grow   = change | command.DenyOOM
		fast   = command.Fast

		position = "int | bignum"
		elements = "[bulk | nil...]"

		perElement = "O(log n + m) for n elements, of which m are in the range"
		perIndex   = "O(m log n) for m indexes and n elements"
		perValue   = "O(m log n) for m values and n elements"
	)
	entry := func(name string, arity int, flags command.Flags, args, reply string, run func(*call), complexity, summary string) command.Command {
		key := command.At(1, command.RW|command.Update)
		if flags&read != 0 {
			key = command.At(1, command.RO|command.ReadsValue)
		}
		return command.Command{
			Name: name, Since: "8.8.0", Group: command.Array, ACL: command.CatArray, Arity: arity, Flags: flags,
			Keys: []command.KeySpec{key}, Args: args, Reply: reply, Run: handler(run),
			Doc: command.Doc{Summary: summary, Complexity: complexity},
		}
	}
	deleting := func(c command.Command) command.Command {
		c.Keys = []command.KeySpec{command.At(1, command.RW|command.Delete)}
		return c
	}
	return []command.Command{
		entry("ARCOUNT", 2, read|fast, "key", "int", (*call).count, "O(1)", "Returns the number of elements."),
		deleting(entry("ARDEL", -3, change|fast, "key index:int...", "int", (*call).del, perIndex, "Deletes the elements at indexes.")),
		deleting(entry("ARDELRANGE", -4, change, "key (range=start:int end:int)...", "int", (*call).delRange, perElement,
			"Deletes the elements in ranges.")),
		entry("ARGET", 3, read|fast, "key index:int", "bulk | nil", (*call).get, "O(log n) for n elements", "Returns the element at an index."),
		entry("ARGETRANGE", 4, read, "key start:int end:int", elements, (*call).getRange, "O(m) for m indexes",
			"Returns the element or a null for each index in a range."),
		entry("ARGREP", -6, read,
			"key start end (predicate=EXACT string|MATCH string|GLOB pattern|RE pattern)... [options=AND|OR|LIMIT limit:int|WITHVALUES|NOCASE]...",
			"["+position+" | ["+position+", bulk]...]", (*call).grep, perElement+", times the cost of the predicates",
			"Returns the indexes of the elements that match predicates."),
		entry("ARINFO", -2, read, "key [FULL]", "{bulk: int | bignum | double}", (*call).info, "O(1), or O(n) for n elements with FULL",
			"Describes an array and its layout."),
		entry("ARINSERT", -3, grow|fast, "key value...", position, (*call).insert, perValue, "Writes values at the insert cursor and advances it."),
		entry("ARLASTITEMS", -3, read, "key count:int [REV]", elements, (*call).lastItems, "O(m) for m indexes",
			"Returns the elements before the insert cursor."),
		entry("ARLEN", 2, read|fast, "key", position, (*call).length, "O(1)", "Returns the highest index plus one."),
		entry("ARMGET", -3, read|fast, "key index:int...", elements, (*call).mget, perIndex, "Returns the elements at indexes."),
		entry("ARMSET", -4, grow|fast, "key (data=index:int value)...", "int", (*call).mset, perValue, "Sets the elements at indexes."),
		entry("ARNEXT", 2, read|fast, "key", position+" | nil", (*call).next, "O(1)", "Returns the insert cursor."),
		entry("AROP", -5, read, "key start:int end:int (operation=SUM|MIN|MAX|AND|OR|XOR|MATCH value|USED)", "int | bulk | nil",
			(*call).aggregate, perElement, "Aggregates the elements in a range."),
		entry("ARRING", -4, grow, "key size:int value...", "int", (*call).ring, perValue+", plus O(n) if the size changes",
			"Writes values to a ring buffer of a given size."),
		entry("ARSCAN", -4, read, "key start:int end:int [LIMIT limit:int]", "[["+position+", bulk]...]", (*call).scan, perElement,
			"Returns the elements in a range with their indexes."),
		entry("ARSEEK", 3, change|fast, "key index:int", "int", (*call).seek, "O(1)", "Sets the insert cursor."),
		entry("ARSET", -4, grow|fast, "key index:int value...", "int", (*call).set, perValue, "Sets consecutive elements."),
	}
}
