package hash

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
)

// An encoded fieldset is fieldsetMagic, and then for each field the index of its value and its length as uvarints, and its name.
// HIMPORT SET accepts it in place of a name, which is how the endpoint forwards the command.
const fieldsetMagic = "\x00fieldset\x01"

func (f family) importCommand() command.Command {
	const perField = "O(n) for n fields"
	allShards := []string{"request_policy:all_shards"}
	subs := []command.Command{
		{
			Name: "PREPARE", Arity: -4, Args: "fieldset-name field...", Reply: "OK", Run: prepareFieldset, Tips: allShards,
			Dist: dist.Spec{Place: dist.Entry, Traits: dist.Session | dist.Local},
			Doc:  command.Doc{Summary: "Names a list of hash fields for this connection.", Complexity: "O(n log n) for n fields"},
		},
		{
			Name: "SET", Arity: -5, Flags: command.Write | command.DenyOOM, Args: "key fieldset-name value...", Reply: "OK", Run: f.importHash,
			Keys: []command.KeySpec{command.At(2, command.OW|command.Update)}, Inline: inlineFieldset,
			Doc: command.Doc{Summary: "Creates or replaces a hash from a fieldset and its values.", Complexity: perField},
		},
		{
			Name: "DISCARD", Arity: 3, Args: "fieldset-name", Reply: "int", Run: discardFieldsets, Tips: allShards,
			Dist: dist.Spec{Place: dist.Entry, Traits: dist.Session | dist.Local},
			Doc:  command.Doc{Summary: "Removes a fieldset of this connection.", Complexity: "O(1)"},
		},
		{
			Name: "DISCARDALL", Arity: 2, Reply: "int", Run: discardFieldsets, Tips: allShards,
			Dist: dist.Spec{Place: dist.Entry, Traits: dist.Session | dist.Local},
			Doc:  command.Doc{Summary: "Removes all fieldsets of this connection.", Complexity: "O(n) for n fieldsets"},
		},
		{
			Name: "HELP", Arity: 2, Flags: command.Loading | command.Stale, Reply: "[simple...]", Run: importHelp,
			Doc: command.Doc{Summary: "Lists the subcommands.", Complexity: "O(1)"},
		},
	}
	for i := range subs {
		subs[i].Since, subs[i].Group, subs[i].ACL = "8.10.0", command.Hash, command.CatHash
	}
	return command.Command{
		Name: "HIMPORT", Since: "8.10.0", Group: command.Hash, Arity: -2, Sub: subs,
		Doc: command.Doc{Summary: "Loads hashes that have the same fields.", Complexity: "Depends on the subcommand"},
	}
}

func importHelp(c *command.Ctx) {
	c.Help("PREPARE <fieldset> <field> [<field> ...]", "    Name a list of fields for this connection.",
		"SET <key> <fieldset> <value> [<value> ...]", "    Create or replace a hash.",
		"DISCARD <fieldset>", "    Remove a fieldset.",
		"DISCARDALL", "    Remove all fieldsets.")
}

// encodeFieldset orders the fields as Redis does, by length first. It returns nil if a field occurs twice.
func encodeFieldset(fields [][]byte) []byte {
	order := make([]int, len(fields))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Or(len(fields[a])-len(fields[b]), bytes.Compare(fields[a], fields[b])) })
	encoded := []byte(fieldsetMagic)
	for n, i := range order {
		if n > 0 && bytes.Equal(fields[i], fields[order[n-1]]) {
			return nil
		}
		encoded = binary.AppendUvarint(encoded, uint64(i))
		encoded = append(binary.AppendUvarint(encoded, uint64(len(fields[i]))), fields[i]...)
	}
	return encoded
}

// appendPairs appends each encoded field and its value. It returns nil unless the fields use each value once.
func appendPairs(dst [][]byte, fields []byte, values [][]byte) [][]byte {
	used := make([]bool, len(values))
	for range values {
		i, n := binary.Uvarint(fields)
		if n <= 0 || i >= uint64(len(values)) || used[i] {
			return nil
		}
		size, m := binary.Uvarint(fields[n:])
		if m <= 0 || size > uint64(len(fields)-n-m) {
			return nil
		}
		fields = fields[n+m:]
		dst, fields, used[i] = append(dst, fields[:size], values[i]), fields[size:], true
	}
	if len(fields) > 0 {
		return nil
	}
	return dst
}

func prepareFieldset(c *command.Ctx) {
	switch name, fields := c.Argv[2], encodeFieldset(c.Argv[3:]); {
	case fields == nil:
		c.Fail("ERR duplicate field name in fieldset")
	case !c.MayKeep(session.FieldsetBytes(name, fields)):
		c.Fail(command.ErrClientState)
	default:
		all := c.Sess.Fieldsets(c.InScript)
		if c.InScript && all.Len() == 0 {
			c.AfterUnlock(all.Clear)
		}
		all.Put(name, fields)
		c.Out.OK()
	}
}

func discardFieldsets(c *command.Ctx) {
	all := c.Sess.Fieldsets(c.InScript)
	before := all.Len()
	if len(c.Argv) > 2 {
		all.Delete(c.Argv[2])
	} else {
		all.Clear()
	}
	c.Out.Int(int64(before - all.Len()))
}

func inlineFieldset(s *session.Session, argv [][]byte) [][]byte {
	if fields := s.Fieldsets(false).Get(argv[3]); fields != nil {
		argv = slices.Clone(argv)
		argv[3] = fields
	}
	return argv
}

// importHash journals DEL and HSET, which need no fieldset.
func (f family) importHash(c *command.Ctx) {
	key, values := c.Argv[2], c.Argv[4:]
	_, _, found, ok := look(c, key)
	if !ok {
		return
	}
	fields := c.Sess.Fieldsets(c.InScript).Get(c.Argv[3])
	if fields == nil {
		fields = c.Argv[3]
	}
	fields, ok = bytes.CutPrefix(fields, []byte(fieldsetMagic))
	if !ok {
		c.Fail("ERR no such fieldset")
		return
	}
	var few [32][]byte
	hset := appendPairs(append(few[:0], wordHSet, key), fields, values)
	if hset == nil {
		c.Fail("ERR value count does not match fieldset field count")
		return
	}
	if found {
		c.Txn.Delete(key)
		c.PropagateAs([]byte("DEL"), key)
	}
	e := f.change(c, key, store.Entry{}, false)
	e.Expect(len(values))
	for i := 2; i < len(hset); i += 2 {
		c.NoteField(hset[i])
		e.Set(hset[i], hset[i+1])
	}
	e.found = found
	save(c, key, &e)
	if found {
		c.Notify(command.EventOverwritten, "overwritten", key)
	}
	c.NotifyFields("hset", key)
	c.PropagateAs(hset...)
	c.Out.OK()
}
