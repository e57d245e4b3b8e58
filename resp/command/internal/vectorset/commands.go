// Package vectorset is the family of vector set commands. Its replies follow Redis 8.8. It knows no other family.
package vectorset

import "github.com/sextantdb/sextant/resp/command"

var module = command.Module{Name: "vectorset", Version: 1}

// Commands returns the entries of the family.
func Commands() []command.Command {
	const (
		grow = command.Write | command.DenyOOM
		read = command.ReadOnly
		fast = command.ReadOnly | command.Fast

		logarithmic = "O(log n) for n elements"
	)
	entry := func(name string, arity int, flags command.Flags, args, reply string, run func(*command.Ctx), complexity, summary string) command.Command {
		access := command.RW | command.ReadsValue | command.Update
		if flags&read != 0 {
			access = command.RO | command.ReadsValue
		}
		return command.Command{
			Name: name, Since: "8.0.0", Group: command.VectorSet, Module: &module, Arity: arity, Flags: flags,
			Keys: []command.KeySpec{command.At(1, access)}, Args: args, Reply: reply, Run: run,
			Doc: command.Doc{Summary: summary, Complexity: complexity},
		}
	}
	since := func(version string, c command.Command) command.Command {
		c.Since = version
		return c
	}
	load := entry("VLOADCHUNK", 3, grow, "key data", "OK", vloadchunk, "O(n) for n bytes of the chunk",
		"An internal command that restores a part of a vector set.")
	load.Doc.SysCmd = true
	return []command.Command{
		entry("VADD", -5, grow,
			"key [REDUCE dim:int] (FP32 blob|VALUES count:int value:double...) element [CAS] [NOQUANT|BIN|Q8] [EF effort:int] "+
				"[SETATTR attributes] [M links:int]",
			"bool", vadd, logarithmic, "Adds an element to a vector set, or replaces its vector."),
		entry("VCARD", 2, fast, "key", "int", vcard, "O(1)", "Returns the number of elements in a vector set."),
		entry("VDIM", 2, fast, "key", "int", vdim, "O(1)", "Returns the dimension of the stored vectors."),
		entry("VEMB", -3, fast, "key element [RAW]", "nil | [simple | bulk | double...]", vemb, "O(d) for d dimensions",
			"Returns the stored vector of an element."),
		entry("VGETATTR", 3, fast, "key element", "nil | bulk", vgetattr, logarithmic, "Returns the attributes of an element."),
		entry("VINFO", 2, fast, "key", "nil | {simple: simple | int}", vinfo, "O(1)", "Returns the parameters and the size of a vector set."),
		since("8.2.0", entry("VISMEMBER", 3, read, "key element", "bool", vismember, logarithmic, "Reports whether an element exists.")),
		entry("VLINKS", -3, fast, "key element [WITHSCORES]", "nil | [[bulk...] | {bulk: double}...]", vlinks, "O(m) for m links",
			"Returns the neighbors of an element in each layer of the graph."),
		load,
		entry("VRANDMEMBER", -2, read, "key [count:int]", "nil | bulk | [bulk...]", vrandmember, "O(m) for m elements returned",
			"Returns random elements of a vector set."),
		since("8.4.0", entry("VRANGE", -4, read, "key start end [count:int]", "[bulk...]", vrange,
			"O(log n + m) for n elements and m elements returned", "Returns the elements in a lexicographical range.")),
		entry("VREM", 3, command.Write, "key element", "bool", vrem, logarithmic, "Removes an element from a vector set."),
		entry("VSETATTR", 4, grow|command.Fast, "key element attributes", "bool", vsetattr, logarithmic,
			"Sets or removes the attributes of an element."),
		entry("VSIM", -4, read,
			"key (ELE element|FP32 blob|VALUES dim:int value:double...) [WITHSCORES] [WITHATTRIBS] [COUNT count:int] "+
				"[EPSILON distance:double] [EF effort:int] [FILTER expression] [FILTER-EF filter-effort:int] [TRUTH] [NOTHREAD]",
			"[bulk | nil...] | {bulk: double | bulk | nil | [double | bulk | nil...]}", vsim, logarithmic+", or O(n) with TRUTH",
			"Returns the elements that are most similar to a vector or an element."),
	}
}
