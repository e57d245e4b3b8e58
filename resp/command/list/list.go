// Package list is the family of commands on lists, over value.Sequence. The node hands Commands
// to the table; nobody else uses it. It must not know the other families, dispatch or the
// cluster.
package list

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store/value"
)

// Options are the settings the family reads.
type Options struct {
	// Limits is called for single calls, on any event loop, and gives what CONFIG SET last said.
	Limits func() *value.Limits
}

// family is Options as the receiver of the handlers that need them.
type family struct{ Options }

const (
	look     = command.RO | command.ReadsValue
	takeOut  = command.RW | command.ReadsValue | command.Delete
	putIn    = command.RW | command.Insert
	write    = command.Write | command.DenyOOM
	readFast = command.ReadOnly | command.Fast
	popped   = "nil | [bulk, [bulk...]]"
	inTheMid = "O(n) for n elements up to the place; O(1) at the ends"
)

// Commands are the entries of the family but for those that may block, see Blocking.
func Commands(o Options) []command.Command {
	f := family{o}
	var (
		oneLook = []command.KeySpec{command.At(1, look)}
		onePut  = []command.KeySpec{command.At(1, putIn)}
		oneTake = []command.KeySpec{command.At(1, takeOut)}
		oneCut  = []command.KeySpec{command.At(1, command.RW|command.Delete)}
		move    = []command.KeySpec{command.At(1, takeOut), command.At(2, putIn)}
	)
	const perElement = "O(1) for each element"
	many := []string{"2.4.0: several elements"}
	return finish([]command.Command{
		{
			Name: "LPUSH", Since: "1.0.0", Arity: -3, Flags: write | command.Fast, Args: "key element...", Reply: "int", Run: f.lpush, Keys: onePut,
			Dist: dist.Spec{Traits: dist.Batchable},
			Doc:  command.Doc{Summary: "Prepends elements to a list one at a time, creating the list if needed.", Complexity: perElement, History: many},
		},
		{
			Name: "RPUSH", Since: "1.0.0", Arity: -3, Flags: write | command.Fast, Args: "key element...", Reply: "int", Run: f.rpush, Keys: onePut,
			Dist: dist.Spec{Traits: dist.Batchable},
			Doc:  command.Doc{Summary: "Appends elements to a list, creating the list if needed.", Complexity: perElement, History: many},
		},
		{
			Name: "LPUSHX", Since: "2.2.0", Arity: -3, Flags: write | command.Fast, Args: "key element...", Reply: "int", Run: f.lpushx, Keys: onePut,
			Dist: dist.Spec{Traits: dist.Batchable},
			Doc:  command.Doc{Summary: "Prepends elements to an existing list.", Complexity: perElement, History: []string{"4.0.0: several elements"}},
		},
		{
			Name: "RPUSHX", Since: "2.2.0", Arity: -3, Flags: write | command.Fast, Args: "key element...", Reply: "int", Run: f.rpushx, Keys: onePut,
			Dist: dist.Spec{Traits: dist.Batchable},
			Doc:  command.Doc{Summary: "Appends elements to an existing list.", Complexity: perElement, History: []string{"4.0.0: several elements"}},
		},
		{
			Name: "LPOP", Since: "1.0.0", Arity: -2, Flags: command.Write | command.Fast, Args: "key [count:int@6.2.0]", Reply: "nil | bulk | [bulk...]", Run: f.lpop, Keys: oneTake,
			Doc: command.Doc{Summary: "Removes and returns the first elements of a list.", Complexity: perElement, History: []string{"6.2.0: count"}},
		},
		{
			Name: "RPOP", Since: "1.0.0", Arity: -2, Flags: command.Write | command.Fast, Args: "key [count:int@6.2.0]", Reply: "nil | bulk | [bulk...]", Run: f.rpop, Keys: oneTake,
			Doc: command.Doc{Summary: "Removes and returns the last elements of a list.", Complexity: perElement, History: []string{"6.2.0: count"}},
		},
		{
			Name: "LMPOP", Since: "7.0.0", Arity: -4, Flags: command.Write, Args: "numkeys:int key... (where=LEFT|RIGHT) [COUNT count:int]", Reply: popped, Run: f.lmpop,
			Dist: dist.Spec{Split: dist.PopFirst},
			Keys: []command.KeySpec{command.Counted(1, takeOut)},
			Doc:  command.Doc{Summary: "Pops elements from the first non-empty list.", Complexity: "O(k+m) for k keys and m elements"},
		},
		{
			Name: "LLEN", Since: "1.0.0", Arity: 2, Flags: readFast, Args: "key", Reply: "int", Run: llen,
			Keys: []command.KeySpec{command.At(1, command.RO)},
			Doc:  command.Doc{Summary: "Returns the number of elements of a list.", Complexity: "O(1)"},
		},
		{
			Name: "LINDEX", Since: "1.0.0", Arity: 3, Flags: command.ReadOnly, Args: "key index:int", Reply: "bulk | nil", Run: lindex, Keys: oneLook,
			Doc: command.Doc{Summary: "Returns the element at an index of a list.", Complexity: inTheMid},
		},
		{
			Name: "LRANGE", Since: "1.0.0", Arity: 4, Flags: command.ReadOnly, Args: "key start:int stop:int", Reply: "[bulk...]", Run: lrange, Keys: oneLook,
			Doc: command.Doc{Summary: "Returns a range of a list.", Complexity: "O(s+n) for n elements, s elements from the nearer end"},
		},
		{
			Name: "LPOS", Since: "6.0.6", Arity: -3, Flags: command.ReadOnly, Run: lpos, Keys: oneLook,
			Args: "key element [RANK rank:int] [COUNT num-matches:int] [MAXLEN len:int]", Reply: "int | nil | [int...]",
			Doc: command.Doc{Summary: "Returns the indexes at which an element occurs in a list.", Complexity: "O(n) for n elements looked at"},
		},
		{
			Name: "LSET", Since: "1.0.0", Arity: 4, Flags: write, Args: "key index:int element", Reply: "OK", Run: f.lset,
			Keys: []command.KeySpec{command.At(1, command.RW|command.Update)},
			Doc:  command.Doc{Summary: "Replaces the element at an index of a list.", Complexity: inTheMid},
		},
		{
			Name: "LINSERT", Since: "2.2.0", Arity: 5, Flags: write, Args: "key (where=BEFORE|AFTER) pivot element", Reply: "int", Run: f.linsert, Keys: onePut,
			Doc: command.Doc{Summary: "Inserts an element into a list, before or after another element.", Complexity: inTheMid},
		},
		{
			Name: "LREM", Since: "1.0.0", Arity: 4, Flags: command.Write, Args: "key count:int element", Reply: "int", Run: f.lrem, Keys: oneCut,
			Dist: dist.Spec{Traits: dist.Batchable},
			Doc:  command.Doc{Summary: "Removes occurrences of an element from a list.", Complexity: "O(n+m) for n elements and m removed"},
		},
		{
			Name: "LTRIM", Since: "1.0.0", Arity: 4, Flags: command.Write, Args: "key start:int stop:int", Reply: "OK", Run: f.ltrim, Keys: oneCut,
			Dist: dist.Spec{Traits: dist.Batchable},
			Doc:  command.Doc{Summary: "Trims a list to a range.", Complexity: "O(n) for n elements removed"},
		},
		{
			Name: "LMOVE", Since: "6.2.0", Arity: 5, Flags: write, Reply: "bulk | nil", Run: f.lmove, Keys: move,
			Dist: dist.Spec{Split: dist.MoveElement},
			Args: "source:key destination:key (wherefrom=LEFT|RIGHT) (whereto=LEFT|RIGHT)",
			Doc:  command.Doc{Summary: "Moves an element from one list to another and returns it.", Complexity: "O(1)"},
		},
		{
			Name: "LMOVEM", Since: "8.10.0", Arity: -5, Flags: write, Args: batchMoveArgs + batchMoveOptions, Reply: "[bulk...] | nil", Run: f.lmovem, Keys: move,
			Dist: dist.Spec{Split: dist.MoveElements},
			Doc:  command.Doc{Summary: "Moves several elements from one list to another and returns them.", Complexity: perElement},
		},
		{
			Name: "RPOPLPUSH", Since: "1.2.0", Arity: 3, Flags: write, Args: "source:key destination:key", Reply: "bulk | nil", Run: f.rpoplpush, Keys: move,
			Dist: dist.Spec{Split: dist.MoveElement},
			Doc: command.Doc{Summary: "Moves the last element of a list to the front of another, and returns it.", Complexity: "O(1)",
				Deprecated: "6.2.0", ReplacedBy: "LMOVE with RIGHT and LEFT"},
		},
	})
}

// Blocking are the entries that wait when all their keys are empty.
func Blocking(o Options) []command.Command {
	f := family{o}
	var (
		keys = []command.KeySpec{command.Span(1, -2, 1, takeOut)}
		move = []command.KeySpec{command.At(1, takeOut), command.At(2, putIn)}
	)
	fractions := []string{"6.0.0: fractions of seconds"}
	return finish([]command.Command{
		{
			Name: "BLPOP", Since: "2.0.0", Arity: -3, Flags: command.Write | command.Blocking, Args: "key... timeout:double", Reply: "nil | [bulk, bulk]", Run: f.blpop, Keys: keys,
			Dist: dist.Spec{Split: dist.PopFirst},
			Doc:  command.Doc{Summary: "Pops the first element of the first non-empty list. Blocks while all are empty.", Complexity: "O(k) for k keys", History: fractions},
		},
		{
			Name: "BRPOP", Since: "2.0.0", Arity: -3, Flags: command.Write | command.Blocking, Args: "key... timeout:double", Reply: "nil | [bulk, bulk]", Run: f.brpop, Keys: keys,
			Dist: dist.Spec{Split: dist.PopFirst},
			Doc:  command.Doc{Summary: "Pops the last element of the first non-empty list. Blocks while all are empty.", Complexity: "O(k) for k keys", History: fractions},
		},
		{
			Name: "BLMPOP", Since: "7.0.0", Arity: -5, Flags: command.Write | command.Blocking, Reply: popped, Run: f.blmpop,
			Dist: dist.Spec{Split: dist.PopFirst},
			Args: "timeout:double numkeys:int key... (where=LEFT|RIGHT) [COUNT count:int]",
			Keys: []command.KeySpec{command.Counted(2, takeOut)},
			Doc:  command.Doc{Summary: "Pops elements from the first non-empty list. Blocks while all are empty.", Complexity: "O(k+m) for k keys and m elements"},
		},
		{
			Name: "BLMOVE", Since: "6.2.0", Arity: 6, Flags: write | command.Blocking, Reply: "bulk | nil", Run: f.blmove, Keys: move,
			Dist: dist.Spec{Split: dist.MoveElement},
			Args: "source:key destination:key (wherefrom=LEFT|RIGHT) (whereto=LEFT|RIGHT) timeout:double",
			Doc:  command.Doc{Summary: "Moves an element from one list to another and returns it. Blocks while the source is empty.", Complexity: "O(1)"},
		},
		{
			Name: "BLMOVEM", Since: "8.10.0", Arity: -6, Flags: write | command.Blocking, Reply: "[bulk...] | nil", Run: f.blmovem, Keys: move,
			Dist: dist.Spec{Split: dist.MoveElements},
			Args: batchMoveArgs + " timeout:double" + batchMoveOptions,
			Doc:  command.Doc{Summary: "Moves several elements from one list to another and returns them. Blocks while the source is too short.", Complexity: "O(1) for each element"},
		},
		{
			Name: "BRPOPLPUSH", Since: "2.2.0", Arity: 4, Flags: write | command.Blocking, Reply: "bulk | nil", Run: f.brpoplpush, Keys: move,
			Dist: dist.Spec{Split: dist.MoveElement},
			Args: "source:key destination:key timeout:double",
			Doc: command.Doc{Summary: "Moves the last element of a list to the front of another and returns it. Blocks while the source is empty.", Complexity: "O(1)",
				Deprecated: "6.2.0", ReplacedBy: "BLMOVE with RIGHT and LEFT", History: fractions},
		},
	})
}

func finish(entries []command.Command) []command.Command {
	for i := range entries {
		entries[i].Group = command.List
		entries[i].ACL = command.CatList
	}
	return entries
}

// The words that calls are rewritten with.
var (
	wordLPop      = []byte("LPOP")
	wordRPop      = []byte("RPOP")
	wordLMove     = []byte("LMOVE")
	wordRPopLPush = []byte("RPOPLPUSH")
)
