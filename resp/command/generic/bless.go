package generic

import (
	"bytes"
	"math"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/feature"
)

// noEvict is the only flag of BLESS.
const noEvict = "NO-EVICT"

func blessCommand() command.Command {
	changed := []command.KeySpec{command.At(2, command.RW|command.Update)}
	inspected := []command.KeySpec{command.At(2, command.RO)}
	const readFast = command.ReadOnly | command.Fast
	subcommands := []command.Command{
		{
			Name: "SET", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.CatDangerous, Keys: changed,
			Args: "key NO-EVICT", Reply: "int", Run: func(c *command.Ctx) { bless(c, true, "bless") },
			Doc: command.Doc{Summary: "Protects a key from eviction.", Complexity: "O(1)"},
		},
		{
			Name: "CLEAR", Arity: 4, Flags: command.Write | command.Fast, ACL: command.CatDangerous, Keys: changed,
			Args: "key NO-EVICT", Reply: "int", Run: func(c *command.Ctx) { bless(c, false, "unbless") },
			Doc: command.Doc{Summary: "Lets a key be evicted again.", Complexity: "O(1)"},
		},
		{
			Name: "GET", Arity: 3, Flags: readFast, ACL: command.CatKeyspace, Keys: inspected, Args: "key", Reply: "[bulk...]", Run: blessGet,
			Doc: command.Doc{Summary: "Returns the protection flags of a key.", Complexity: "O(1)"},
		},
		{
			Name: "CHECK", Arity: 3, Flags: readFast, ACL: command.CatKeyspace, Keys: inspected, Args: "key", Reply: "int", Run: blessCheck,
			Doc: command.Doc{Summary: "Returns 1 if a key exists and is protected, and otherwise 0. Only in Sextant.", Complexity: "O(1)", SysCmd: true},
		},
		{
			Name: "SCAN", Arity: -4, Flags: command.ReadOnly | command.TouchesArbitraryKeys | command.WholeDB, ACL: command.CatKeyspace,
			Dist: dist.Spec{Place: dist.AllSlots, Merge: dist.Cursor},
			Args: "cursor:int NO-EVICT [COUNT count:int]", Reply: "[bulk, [bulk...]]", Run: blessScan,
			Tips: []string{"nondeterministic_output", "request_policy:special", "response_policy:special"},
			Doc:  command.Doc{Summary: "Scans the protected keys of the database with a cursor.", Complexity: "O(1) for a call, O(n) for all calls over n keys"},
		},
	}
	for i := range subcommands {
		subcommands[i].Since, subcommands[i].Group, subcommands[i].Level = "8.12.0", command.Generic, feature.Release012
	}
	return command.Command{
		Name: "BLESS", Since: "8.12.0", Arity: -2, Sub: subcommands,
		Doc: command.Doc{Summary: "A container for commands that protect keys from eviction.", Complexity: "See the subcommands."},
	}
}

func bless(c *command.Ctx, on bool, event string) {
	if !command.Is(c.Argv[3], noEvict) {
		c.Fail(resp.ErrSyntax)
		return
	}
	key := c.Argv[2]
	if _, found := c.Write(key); !found {
		c.Fail(resp.ErrNoSuchKey)
		return
	}
	changed := c.Txn.SetBlessed(key, on)
	if !changed {
		c.Out.Int(0)
		return
	}
	c.Notify(command.EventGeneric, event, key)
	c.Out.Int(1)
}

func isBlessingOption(word []byte) bool {
	return command.Is(word, noEvict) || command.Is(word, "EVICT")
}

// blessRestored sets the flag of a key that RESTORE has stored. REQUIRES: the command has propagated itself without the flag.
func blessRestored(c *command.Ctx, key []byte, on bool) {
	action := "CLEAR"
	if on {
		action = "SET"
	}
	changed := c.Txn.SetBlessed(key, on)
	if changed {
		c.PropagateAs([]byte("BLESS"), []byte(action), key, []byte(noEvict))
	}
}

func blessGet(c *command.Ctx) {
	switch e, found := c.Peek(c.Argv[2]); {
	case !found:
		c.Fail(resp.ErrNoSuchKey)
	case e.Blessed():
		c.Out.Array(1)
		c.Out.BulkString(noEvict)
	default:
		c.Out.Array(0)
	}
}

func blessCheck(c *command.Ctx) {
	if e, found := c.Txn.Lookup(c.Argv[2], store.NoTouch|store.NoStats); found && e.Blessed() {
		c.Out.Int(1)
	} else {
		c.Out.Int(0)
	}
}

// blessScan filters the keyspace, because no index lists the blessed keys. COUNT is the number of keys that a call examines.
func blessScan(c *command.Ctx) {
	cursor, ok := parseCursor(c.Argv[2])
	if !ok {
		c.Fail(resp.ErrInvalidCursor)
		return
	}
	count, refusal := command.BlessScanCount(c.Argv)
	if refusal != "" {
		c.Fail(refusal)
		return
	}
	var keys [][]byte
	data := c.Txn.Store()
	switch stamp := groupsStamp(data); {
	case data.BlessedKeys(c.Txn.DB()) == 0:
		cursor = 0
	case cursor != 0 && cursor&^positionMask != stamp && stamp != 0: // keys have moved between slots, so the scan starts over
		cursor = stamp
	default:
		cursor = c.Txn.Scan(cursor&^stamp, int(min(count, math.MaxInt32)), nil, func(e store.Entry) {
			if e.Blessed() {
				keys = append(keys, bytes.Clone(e.Key()))
			}
		})
		if cursor != 0 {
			cursor |= stamp
		}
	}
	c.Out.Array(2)
	c.Out.BulkUint(cursor)
	c.Out.Array(len(keys))
	for _, key := range keys {
		c.Out.Bulk(key)
	}
}
