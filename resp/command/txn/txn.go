// Package txn is the family of transactions: MULTI, EXEC, DISCARD, WATCH and UNWATCH. The
// node hands Commands to the table; nobody else uses it. Queueing is done by dispatch, which
// also locks what EXEC needs; here is what the commands themselves do. It must not know the
// other families, dispatch or the cluster.
package txn

import (
	"bytes"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// Commands are the entries of the family.
func Commands() []command.Command {
	const any = command.NoScript | command.Loading | command.Stale
	entries := []command.Command{
		{
			Name: "MULTI", Since: "1.2.0", Arity: 1, Flags: any | command.Fast | command.AllowBusy | command.InMulti, Reply: "OK", Run: multi,
			Dist: dist.Spec{Place: dist.Transaction, Hook: dist.Multi, Traits: dist.Session},
			Doc:  command.Doc{Summary: "Begins a transaction. Later commands are queued for EXEC.", Complexity: "O(1)"},
		},
		{
			Name: "EXEC", Since: "1.2.0", Arity: -1, Reply: "[any...] | nil", Run: exec,
			Args:  "[condition@9.2.0=IFEQ (ifeq=key value)|IFNE (ifne=key value)|NX nonexisting-key:key|XX existing-key:key]...",
			Keys:  []command.KeySpec{command.Unknown(command.RO|command.ReadsValue, conditionKeys)},
			Dist:  dist.Spec{Place: dist.Transaction, Hook: dist.Exec, Traits: dist.Session},
			Flags: any | command.SkipSlowlog | command.InMulti | command.Queued | command.Watched | command.NoMandatoryKeys,
			Doc: command.Doc{Summary: "Runs the queued commands atomically, unless a watched key has changed or a condition fails.",
				Complexity: "That of the commands queued", History: []string{"9.2.0: IFEQ, IFNE, NX and XX, in Valkey"}},
		},
		{
			Name: "DISCARD", Since: "2.0.0", Arity: 1, Reply: "OK", Run: discard,
			Dist:  dist.Spec{Place: dist.Transaction, Hook: dist.Discard, Traits: dist.Session},
			Flags: any | command.Fast | command.AllowBusy | command.InMulti | command.Watched,
			Doc:   command.Doc{Summary: "Discards the queued commands and stops watching all keys.", Complexity: "O(n) for n commands queued"},
		},
		{
			Name: "WATCH", Since: "2.2.0", Arity: -2, Flags: any | command.Fast | command.AllowBusy | command.InMulti, Args: "key...", Reply: "OK", Run: watch,
			Dist: dist.Spec{Place: dist.Transaction, Hook: dist.Watch, Traits: dist.Session | dist.Repeatable},
			Keys: []command.KeySpec{command.Span(1, -1, 1, command.RO)},
			Doc:  command.Doc{Summary: "Watches keys, so that the next EXEC fails if any of them changes.", Complexity: "O(1) for each key"},
		},
		{
			Name: "UNWATCH", Since: "2.2.0", Arity: 1, Flags: any | command.Fast | command.AllowBusy | command.Watched, Reply: "OK", Run: unwatch,
			Dist: dist.Spec{Place: dist.Transaction, Hook: dist.Unwatch, Traits: dist.Session | dist.Portable},
			Doc:  command.Doc{Summary: "Stops watching all keys.", Complexity: "O(n) for n keys watched"},
		},
	}
	for i := range entries {
		entries[i].Group = command.Transactions
		entries[i].ACL = command.CatTransaction
	}
	return entries
}

func multi(c *command.Ctx) {
	if c.Sess.Has(session.Multi) {
		c.Fail(resp.ErrNestedMulti)
		return
	}
	c.Sess.Set(session.Multi)
	c.Out.OK()
}

// exec runs the queue. The stripes of its keys and of the watched keys are held from before
// the watches are compared until after the last command, so nothing comes between. EXEC itself
// is no write: each queued command propagates its own effect.
func exec(c *command.Ctx) {
	if !c.Sess.Has(session.Multi) {
		c.Fail(resp.ErrExecWithoutMulti)
		return
	}
	dirty := c.Sess.Has(session.DirtyCAS) || changed(c)
	c.DropWatches()
	switch {
	case c.Sess.Has(session.DirtyExec):
		c.Fail(resp.ErrExecAbort)
	case dirty:
		c.Out.NullArray()
	case len(c.Argv) > 1 && !conditionsHold(c):
	default:
		queue := c.Sess.Queue()
		c.Out.Array(len(queue))
		for _, q := range queue {
			c.Call(q.Cmd.(*command.Command), q.Argv)
		}
	}
	c.Sess.EndMulti()
}

func conditionKeys(argv [][]byte, refs []command.KeyRef) ([]command.KeyRef, bool) {
	conditions, ok := command.ExecConditions(argv)
	for _, c := range conditions {
		refs = append(refs, command.KeyRef{Index: c.KeyAt, Access: command.RO | command.ReadsValue})
	}
	return refs, ok
}

// conditionsHold evaluates the options of EXEC. If it reports false, it has written the reply.
func conditionsHold(c *command.Ctx) bool {
	conditions, ok := command.ExecConditions(c.Argv)
	if !ok {
		c.Fail(resp.ErrExecAbortBecause(command.ErrConditionSyntax))
		return false
	}
	for _, condition := range conditions {
		var text []byte
		e, exists := c.Txn.Lookup(c.Argv[condition.KeyAt], store.NoTouch|store.NoStats)
		if exists && condition.Compares {
			if e.Type() != value.String {
				c.Fail(resp.ErrExecAbortBecause(resp.ErrWrongType))
				return false
			}
			text = e.Bytes(nil)
		}
		if !condition.Holds(c.Argv, exists, text) {
			c.Out.NullArray()
			return false
		}
	}
	return true
}

// changed reports whether one of the watched keys is not what it was.
func changed(c *command.Ctx) bool {
	for _, w := range c.Sess.Watches() {
		if c.Txn.Changed(w.Seen.(*store.Watch)) {
			return true
		}
	}
	return false
}

func discard(c *command.Ctx) {
	if !c.Sess.Has(session.Multi) {
		c.Fail(resp.ErrDiscardWithoutMulti)
		return
	}
	c.DropWatches()
	c.Sess.EndMulti()
	c.Out.OK()
}

func watch(c *command.Ctx) {
	if c.Sess.Has(session.Multi) {
		c.Fail(resp.ErrWatchInMulti)
		return
	}
	if !c.MayKeep(c.Sess.WatchGrowth(c.Txn.DB(), c.Argv[1:])) {
		c.Fail(command.ErrClientState)
		return
	}
	if c.Sess.Has(session.DirtyCAS) {
		c.Out.OK()
		return // EXEC will refuse whatever else happens
	}
	absent := true
	for _, key := range c.Argv[1:] {
		if !c.Sess.IsWatching(c.Txn.DB(), key) { // the first WATCH of a key counts
			w := &store.Watch{}
			c.Txn.Watch(key, w)
			c.Sess.AddWatch(session.Watch{DB: c.Txn.DB(), Key: bytes.Clone(key), Seen: w})
			absent = absent && !w.Existed()
		}
	}
	if absent && c.Host.OverLink() {
		c.Out.Simple(command.WatchedAbsent)
		return
	}
	c.Out.OK()
}

func unwatch(c *command.Ctx) {
	c.DropWatches()
	c.Out.OK()
}
