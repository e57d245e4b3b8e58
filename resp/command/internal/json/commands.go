// Package json is the family of JSON commands. Its replies follow Redis 8.8. It knows no other family.
package json

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
)

var module = command.Module{Name: "ReJSON", Version: 80800}

// Commands returns the entries of the family.
func Commands() []command.Command {
	const (
		grow   = command.Write | command.DenyOOM
		shrink = command.Write
		read   = command.ReadOnly

		reads   = command.RO | command.ReadsValue
		updates = command.RW | command.ReadsValue | command.Update

		perMatch  = "O(m) for m matches, plus the values that the path visits"
		perResult = "O(n) for n bytes of results, plus the values that the path visits"
		perChange = "O(n) for n bytes added or removed, plus the values that the path visits"

		integers = "int | [int | nil...]"
		lengths  = "nil | " + integers
		numbers  = "bulk | [int | double | nil...]"
	)
	entry := func(name string, arity int, flags command.Flags, args, reply string, run func(*call), complexity, summary string) command.Command {
		access := updates
		if flags == read {
			access = reads
		}
		return command.Command{
			Name: name, Since: "8.0.0", Group: command.JSON, Module: &module, ACL: command.CatJSON, Arity: arity, Flags: flags,
			Keys: []command.KeySpec{command.At(1, access)}, Args: args, Reply: reply, Run: handler(run),
			Doc: command.Doc{Summary: summary, Complexity: complexity},
		}
	}
	withKeys := func(c command.Command, keys ...command.KeySpec) command.Command {
		c.Keys = keys
		return c
	}
	split := func(how dist.Split, c command.Command, keys command.KeySpec) command.Command {
		c.Dist.Split = how
		return withKeys(c, keys)
	}
	debug := withKeys(entry("JSON.DEBUG", -2, 0, "", "", nil, "", "A container for commands that inspect JSON documents."))
	debug.Run, debug.Sub = nil, []command.Command{
		withKeys(entry("HELP", 2, read, "", "[simple...]", (*call).debugHelp, "O(1)", "Describes the subcommands.")),
		withKeys(entry("ITEMS", 5, read, "key start:int stop:int", "[bulk...]", (*call).debugItems, "O(n) for n items",
			"Returns the paths and the abbreviated values of a range of top-level items."), command.At(2, reads)),
		withKeys(entry("LENGTH", 3, read, "key", "int", (*call).debugLength, "O(1)",
			"Returns the number of top-level items."), command.At(2, reads)),
		withKeys(entry("MEMORY", -3, read, "key [path]", "int | [int...]", (*call).debugMemory, "O(n) for n values within the matches",
			"Returns the memory of values in bytes."), command.At(2, reads)),
	}
	return []command.Command{
		entry("JSON.ARRAPPEND", -4, grow, "key path value...", integers, (*call).arrAppend, perChange, "Appends values to arrays."),
		entry("JSON.ARRINDEX", -4, read, "key path value [range=start:int [stop:int]]", integers, (*call).arrIndex,
			"O(n) for n elements searched", "Returns the first index of a value in arrays."),
		entry("JSON.ARRINSERT", -5, grow, "key path index:int value...", integers, (*call).arrInsert, perChange, "Inserts values into arrays."),
		entry("JSON.ARRLEN", -2, read, "key [path]", lengths, (*call).arrLen, perMatch, "Returns the lengths of arrays."),
		entry("JSON.ARRPOP", -2, shrink, "key [FORMAT format] [element=path [index:int]]", "nil | bulk | [any...]", (*call).arrPop, perChange,
			"Removes and returns an element of arrays."),
		entry("JSON.ARRTRIM", 5, shrink, "key path start:int stop:int", integers, (*call).arrTrim, perChange, "Trims arrays to a range."),
		entry("JSON.CLEAR", -2, shrink, "key [path]", "int", (*call).clear, perChange, "Empties containers and sets numbers to zero."),
		debug,
		entry("JSON.DEL", -2, shrink, "key [path]", "int", (*call).del, perChange, "Deletes values."),
		entry("JSON.FORGET", -2, shrink, "key [path]", "int", (*call).del, perChange, "Deletes values, like JSON.DEL."),
		entry("JSON.GET", -2, read, "key [INDENT indent] [NEWLINE newline] [SPACE space] [FORMAT format] [path...]", "nil | bulk | [[any...]...]",
			(*call).get, perResult, "Returns values as JSON text."),
		entry("JSON.MERGE", -4, grow, "key path value [FORMAT format]", "OK | nil", (*call).merge, perChange, "Applies a merge patch to values."),
		split(dist.ConcatByKey, entry("JSON.MGET", -3, read, "key... path", "[bulk | nil...]", (*call).mget, perResult,
			"Returns the values at a path in several documents."), command.Span(1, -2, 1, reads)),
		split(dist.SetPaths, entry("JSON.MSET", -4, grow, "(triplet=key path value)...", "OK", (*call).mset, perChange,
			"Sets values in several documents atomically."), command.Span(1, -1, 3, updates)),
		entry("JSON.NUMINCRBY", 4, shrink, "key path value:double", numbers, (*call).numIncrBy, perMatch, "Adds to numbers."),
		entry("JSON.NUMMULTBY", 4, shrink, "key path value:double", numbers, (*call).numMultBy, perMatch, "Multiplies numbers."),
		entry("JSON.OBJKEYS", -2, read, "key [path]", "nil | [bulk | nil | [bulk...]...]", (*call).objKeys, perResult, "Returns the member names of objects."),
		entry("JSON.OBJLEN", -2, read, "key [path]", lengths, (*call).objLen, perMatch, "Returns the numbers of members of objects."),
		split(dist.Copy, entry("JSON.PEEKMSET", -4, read, "(triplet=key path value)...", "int", (*call).mset, perMatch,
			"Checks a JSON.MSET, and returns the bytes that it would write for repeated matches. Only in Sextant."), command.Span(1, -1, 3, reads)),
		entry("JSON.RESP", -2, read, "key [path]", "any", (*call).respValues, perResult, "Returns values as nested replies."),
		entry("JSON.SET", -4, grow, "key path value [condition=NX|XX] [FORMAT format] [FPHA type]", "OK | nil", (*call).set, perChange,
			"Sets values, creating the document or a member if needed."),
		entry("JSON.STRAPPEND", -3, grow, "key [path] value", integers, (*call).strAppend, perChange, "Appends to strings."),
		entry("JSON.STRLEN", -2, read, "key [path]", lengths, (*call).strLen, perMatch, "Returns the lengths of strings in bytes."),
		entry("JSON.TOGGLE", 3, shrink, "key path", "bulk | [int | nil...]", (*call).toggle, perMatch, "Inverts Boolean values."),
		entry("JSON.TYPE", -2, read, "key [path]", "nil | bulk | [bulk | nil | [bulk...]...]", (*call).typeOf, perMatch, "Returns the types of values."),
	}
}
