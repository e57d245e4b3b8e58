// Package set is the set family: SADD, SISMEMBER, SINTER and their like, over the sets of package
// value. The node hands Commands to the table; nobody else uses it. It must not know the other
// families, dispatch or the cluster.
package set

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// Options are what the family reads. The functions are called for single calls, on any event
// loop.
type Options struct {
	// Limits are the thresholds of compact forms, as CONFIG SET last said.
	Limits func() *value.Limits
	// Rand gives 64 random bits (SPOP, SRANDMEMBER).
	Rand func() uint64
	// LazyServerDel is lazyfree-lazy-server-del: an SPOP that takes all is propagated as UNLINK.
	LazyServerDel func() bool
}

// family is Options as the receiver of the handlers that need them.
type family struct{ Options }

// Commands are the entries of the family.
func Commands(o Options) []command.Command {
	f := family{o}
	const (
		readFast  = command.ReadOnly | command.Fast
		write     = command.Write | command.DenyOOM
		writeFast = command.Write | command.Fast
		look      = command.RO | command.ReadsValue
		take      = command.RW | command.ReadsValue | command.Delete
		replace   = command.OW | command.Update
	)
	unordered := []string{"nondeterministic_output_order"}
	random := []string{"nondeterministic_output"}
	sources := command.Span(2, -1, 1, look)
	entries := []command.Command{
		{
			Name: "SADD", Since: "1.0.0", Arity: -3, Flags: write | command.Fast, Args: "key member...", Reply: "int", Run: f.sadd,
			Keys: []command.KeySpec{command.At(1, command.RW|command.Insert)},
			Dist: dist.Spec{Traits: dist.Batchable},
			Doc: command.Doc{Summary: "Adds members to a set and returns how many are new.", Complexity: "O(n) for n members added",
				History: []string{"2.4.0: several members"}},
		},
		{
			Name: "SREM", Since: "1.0.0", Arity: -3, Flags: writeFast, Args: "key member...", Reply: "int", Run: f.srem,
			Keys: []command.KeySpec{command.At(1, command.RW|command.Delete)},
			Dist: dist.Spec{Traits: dist.Batchable},
			Doc: command.Doc{Summary: "Removes members of a set, and the set with its last one.", Complexity: "O(n) for n members removed",
				History: []string{"2.4.0: several members"}},
		},
		{
			Name: "SMOVE", Since: "1.0.0", Arity: 4, Flags: writeFast, Args: "source:key destination:key member", Reply: "int", Run: f.smove,
			Dist: dist.Spec{Split: dist.MoveMember},
			Keys: []command.KeySpec{command.At(1, take), command.At(2, command.RW|command.Insert)},
			Doc:  command.Doc{Summary: "Moves a member from one set to another.", Complexity: "O(1)"},
		},
		{
			Name: "SISMEMBER", Since: "1.0.0", Arity: -3, Flags: readFast, Args: "key member [XX@9.2.0]", Reply: "int", Run: sismember,
			Keys: []command.KeySpec{command.At(1, command.RO)},
			Doc:  command.Doc{Summary: "Returns whether a set has a member.", Complexity: "O(1)", History: []string{"9.2.0: XX, in Valkey"}},
		},
		{
			Name: "SMISMEMBER", Since: "6.2.0", Arity: -3, Flags: readFast, Args: "key member...", Reply: "[int...]", Run: smismember,
			Keys: []command.KeySpec{command.At(1, look)},
			Doc:  command.Doc{Summary: "Returns whether a set contains each of several members.", Complexity: "O(n) for n members asked for"},
		},
		{
			Name: "SCARD", Since: "1.0.0", Arity: 2, Flags: readFast, Args: "key", Reply: "int", Run: scard,
			Keys: []command.KeySpec{command.At(1, command.RO)},
			Doc:  command.Doc{Summary: "Returns how many members a set has.", Complexity: "O(1)"},
		},
		{
			Name: "SMEMBERS", Since: "1.0.0", Arity: 2, Flags: command.ReadOnly, Args: "key", Reply: "<bulk>", Run: smembers,
			Keys: []command.KeySpec{command.At(1, look)}, Tips: unordered,
			Doc: command.Doc{Summary: "Returns all members of a set.", Complexity: "O(n) for a set of n members"},
		},
		{
			Name: "SPOP", Since: "1.0.0", Arity: -2, Flags: writeFast, Args: "key [count:int@3.2.0]", Reply: "bulk | nil | <bulk>", Run: f.spop,
			Keys: []command.KeySpec{command.At(1, take)}, Tips: random,
			Doc: command.Doc{Summary: "Removes one or several members of a set, chosen at random, and returns them.", Complexity: "O(n) for n members removed",
				History: []string{"3.2.0: count"}},
		},
		{
			Name: "SRANDMEMBER", Since: "1.0.0", Arity: -2, Flags: command.ReadOnly, Args: "key [count:int@2.6.0]", Reply: "bulk | nil | [bulk...]", Run: f.srandmember,
			Keys: []command.KeySpec{command.At(1, look)}, Tips: random,
			Doc: command.Doc{Summary: "Returns one or several members of a set, chosen at random.", Complexity: "O(n) for n members answered",
				History: []string{"2.6.0: count"}},
		},
		{
			Name: "SINTER", Since: "1.0.0", Arity: -2, Flags: command.ReadOnly, Args: "key...", Reply: "<bulk>", Run: f.sinter,
			Dist: dist.Spec{Split: dist.Copy},
			Keys: []command.KeySpec{command.Span(1, -1, 1, look)}, Tips: unordered,
			Doc: command.Doc{Summary: "Returns the intersection of sets.", Complexity: "O(n*m) for m sets and n members of the smallest"},
		},
		{
			Name: "SUNIONCARD", Since: "8.10.0", Arity: -3, Flags: command.ReadOnly, Args: "numkeys:int key... [APPROX] [LIMIT limit:int]", Reply: "int", Run: f.sunioncard,
			Dist: dist.Spec{Split: dist.Copy},
			Keys: []command.KeySpec{command.Counted(1, look)},
			Doc:  command.Doc{Summary: "Returns or estimates the size of the union of sets, up to a limit.", Complexity: "O(n) for n members of all sets"},
		},
		{
			Name: "SDIFFCARD", Since: "8.10.0", Arity: -3, Flags: command.ReadOnly, Args: "numkeys:int key... [LIMIT limit:int]", Reply: "int", Run: f.sdiffcard,
			Dist: dist.Spec{Split: dist.Copy},
			Keys: []command.KeySpec{command.Counted(1, look)},
			Doc:  command.Doc{Summary: "Returns the number of members that only the first set has, up to a limit.", Complexity: "O(n) for n members of all sets"},
		},
		{
			Name: "SINTERCARD", Since: "7.0.0", Arity: -3, Flags: command.ReadOnly, Args: "numkeys:int key... [LIMIT limit:int]", Reply: "int", Run: f.sintercard,
			Dist: dist.Spec{Split: dist.Copy},
			Keys: []command.KeySpec{command.Counted(1, look)},
			Doc:  command.Doc{Summary: "Returns the size of the intersection of sets, up to a limit.", Complexity: "O(n*m) for m sets and n members of the smallest"},
		},
		{
			Name: "SINTERSTORE", Since: "1.0.0", Arity: -3, Flags: write, Args: "destination:key key...", Reply: "int", Run: f.sinterstore,
			Dist: dist.Spec{Split: dist.Copy, Traits: dist.ReplacesFirstKey},
			Keys: []command.KeySpec{command.At(1, command.RW|command.Update), sources},
			Doc:  command.Doc{Summary: "Stores the intersection of sets.", Complexity: "O(n*m) for m sets and n members of the smallest"},
		},
		{
			Name: "SUNION", Since: "1.0.0", Arity: -2, Flags: command.ReadOnly, Args: "key...", Reply: "<bulk>", Run: f.sunion,
			Dist: dist.Spec{Split: dist.Copy},
			Keys: []command.KeySpec{command.Span(1, -1, 1, look)}, Tips: unordered,
			Doc: command.Doc{Summary: "Returns the union of sets.", Complexity: "O(n) for n members of all sets together"},
		},
		{
			Name: "SUNIONSTORE", Since: "1.0.0", Arity: -3, Flags: write, Args: "destination:key key...", Reply: "int", Run: f.sunionstore,
			Dist: dist.Spec{Split: dist.Copy},
			Keys: []command.KeySpec{command.At(1, replace), sources},
			Doc:  command.Doc{Summary: "Stores the union of sets.", Complexity: "O(n) for n members of all sets together"},
		},
		{
			Name: "SDIFF", Since: "1.0.0", Arity: -2, Flags: command.ReadOnly, Args: "key...", Reply: "<bulk>", Run: f.sdiff,
			Dist: dist.Spec{Split: dist.Copy},
			Keys: []command.KeySpec{command.Span(1, -1, 1, look)}, Tips: unordered,
			Doc: command.Doc{Summary: "Returns the difference of sets.", Complexity: "O(n) for n members of all sets together"},
		},
		{
			Name: "SDIFFSTORE", Since: "1.0.0", Arity: -3, Flags: write, Args: "destination:key key...", Reply: "int", Run: f.sdiffstore,
			Dist: dist.Spec{Split: dist.Copy},
			Keys: []command.KeySpec{command.At(1, replace), sources},
			Doc:  command.Doc{Summary: "Stores the difference of sets.", Complexity: "O(n) for n members of all sets together"},
		},
		{
			Name: "SSCAN", Since: "2.8.0", Arity: -3, Flags: command.ReadOnly, Args: "key cursor:int [MATCH pattern:pattern] [COUNT count:int]",
			Reply: "[bulk, [bulk...]]", Run: sscan,
			Keys: []command.KeySpec{command.At(1, look)}, Tips: random,
			Dist: dist.Spec{Traits: dist.ProcessCursor},
			Doc:  command.Doc{Summary: "Scans the members of a set with a cursor.", Complexity: "O(1) for a step, O(n) for all n members"},
		},
	}
	entries = append(entries, f.expiryCommands()...)
	for i := range entries {
		entries[i].Group = command.Set
		entries[i].ACL = command.CatSet
	}
	return entries
}

// open finds the set at key for reading; an empty one when there is none. ok is false when the
// key holds something else and the error is answered.
func open(c *command.Ctx, key []byte) (s value.SetView, ok bool) {
	e, found := c.Read(key)
	if !c.Typed(e, found, value.Set) {
		return s, false
	}
	if found {
		s = c.Set(e)
	}
	return s, true
}

// look finds the set at key for a command that may change it, for reading so far.
func look(c *command.Ctx, key []byte) (e store.Entry, s value.SetView, found, ok bool) {
	e, found = c.Write(key)
	if !c.Typed(e, found, value.Set) {
		return e, s, found, false
	}
	if found {
		s = c.Set(e)
	}
	return e, s, found, true
}

// find looks up key for a command that may change members. If the value is a set, none of them is in it after its time.
func find(c *command.Ctx, key []byte, members [][]byte) (store.Entry, bool) {
	e, found := c.Write(key)
	if found && e.FieldsDue() && e.Type() == value.Set {
		c.Txn.ExpireFields(key, members)
		return c.Write(key)
	}
	return e, found
}

// edit is a set being changed by a call. It includes the expired members that have yet to be removed.
type edit struct {
	value.SetEdit
	found   bool        // the set existed
	inPlace bool        // it is a large set
	entry   store.Entry // if inPlace
	earlier bool        // it is a large set, and may expire sooner than before
}

// change begins to change the set at key, which a lookup has found or not. Only save counts as a change.
func (f family) change(c *command.Ctx, key []byte, e store.Entry, found bool) (ed edit) {
	var enc value.Encoding
	var payload []byte
	var o value.Object
	if ed.found = found; found {
		enc, payload, o = e.Content()
	}
	if o != nil {
		o, ed.inPlace, ed.entry = c.Txn.AmendEntry(e, key), true, e
	}
	ed.SetEdit = value.EditSet(enc, payload, o, c.Scratch, f.Limits())
	if len(payload) > cap(c.Scratch) { // the edit may never be saved
		c.Scratch = ed.Scratch()
	}
	return ed
}

// put is SetEdit.Put.
func (e *edit) put(member []byte, at int64) (was int64, added bool) {
	e.earlier = e.earlier || e.inPlace && at != 0 && at < e.NextExpiry()
	return e.Put(member, at)
}

// save stores what the set at key has become; without a member, the key goes.
func save(c *command.Ctx, key []byte, e *edit) {
	if e.inPlace {
		c.Txn.AmendedEntry(e.entry, key)
	}
	if e.Len() == 0 {
		c.Txn.Delete(key)
		return
	}
	put(c, key, &e.SetEdit, store.KeepTTL)
	if e.earlier {
		c.Txn.NoteFieldExpiry(key)
	}
	if !e.found {
		c.Created(key)
	}
}

// put makes key hold what e has become.
func put(c *command.Ctx, key []byte, e *value.SetEdit, at int64) (existed bool) {
	enc, payload, o := e.Result()
	switch {
	case o != nil:
		existed = c.Txn.SetObject(key, o, at)
	case payload != nil:
		existed = c.Txn.SetPayload(key, value.Set, enc, payload, at)
		c.Scratch = payload
	}
	return existed
}
