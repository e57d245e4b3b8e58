package dispatch

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
)

// This file lets a command use linked keys: the series at the other ends of its keys' compaction rules, which it does not name. In a
// cluster they are in the same slot, but a migration key by key can separate them. On a standalone server they may be in any stripe.

// eachLinkedKey visits the linked keys of the running request, with their database selected. REQUIRES: its stripes are held.
func (w *worker) eachLinkedKey(c *client, cmd *command.Command, visit func(key []byte)) {
	for call := range w.d.callsOf(c, cmd, w.argv) {
		if call.cmd.UsesLinks(call.argv) {
			refs, _ := call.cmd.KeysOf(call.argv, nil, false)
			w.visitLinks(call.in.DB, call.argv, refs, visit)
		}
	}
}

// visitLinks is eachLinkedKey for some keys of one call.
func (w *worker) visitLinks(db int, argv [][]byte, refs []command.KeyRef, visit func(key []byte)) {
	t := &w.txn
	defer t.SelectDB(t.DB())
	defer t.SetView(t.View())
	t.SelectDB(db)
	t.SetView(store.ViewStream) // nobody would publish an expiry
	for _, r := range refs {
		s := t.Series(argv[r.Index])
		if s == nil || !s.Linked() {
			continue
		}
		for key := range s.Links() {
			w.linkedKey = append(w.linkedKey[:0], key...)
			visit(w.linkedKey)
		}
	}
}

// mayHaveLinks reports whether the running request may have linked keys. REQUIRES: its stripes are held.
func (w *worker) mayHaveLinks(cmd *command.Command) bool {
	if cmd.Linked == nil && cmd.Flags&command.Queued == 0 {
		return false
	}
	for _, sl := range w.slots {
		if w.d.store.MayHaveSeries(w.d.store.Stripe(sl)) {
			return true
		}
	}
	return false
}

// lockLinked adds the stripes of the linked keys to those that a standalone request holds. It starts over for them, because waiting
// with stripes could deadlock. It returns false like lock.
func (w *worker) lockLinked(c *client, cmd *command.Command, flags command.Flags) bool {
	if !slices.ContainsFunc(w.slots, w.txn.MayHaveRules) { // saves a second lookup of each key
		return true
	}
	add := func(key []byte) {
		if sl := w.d.store.Slot(key); !w.txn.Holds(sl) {
			w.slots = append(w.slots, sl)
		}
	}
	for {
		held := len(w.slots)
		if cmd.Flags&command.Queued != 0 {
			w.eachLinkedKey(c, cmd, add)
		} else if cmd.UsesLinks(w.argv) {
			w.visitLinks(c.sess.DB(), w.argv, w.refs, add) // collect has found the keys
		}
		if len(w.slots) == held {
			return true
		}
		w.txn.End()
		if !w.lock(flags) {
			return false
		}
	}
}

// lacksLinkedKey reports whether a linked key of a request in an open slot may be on the other node.
func (w *worker) lacksLinkedKey(c *client, cmd *command.Command) (lacks bool) {
	w.eachLinkedKey(c, cmd, func(key []byte) {
		lacks = lacks || slices.Contains(w.slots, w.d.store.Slot(key)) && !w.txn.Exists(key)
	})
	return lacks
}

// lateLinkWait bounds the wait for the stripe of a link that a transaction has itself restored.
const lateLinkWait = time.Second

// Reach implements command.Ctx.Reach. It covers the calls that the request path cannot foresee, such as those of a script.
func (w *worker) Reach(key []byte) resp.Error {
	sl := w.d.store.Slot(key)
	switch {
	case w.client.policy.routed:
		open := w.d.router.Route(command.RouteQuery{Slot: sl, Asking: true, Mono: w.mono}).Kind
		if (open == command.Migrating || open == command.Importing) && !w.txn.Exists(key) {
			return resp.ErrTryAgain
		}
	case w.txn.Holds(sl):
	case w.ctx.InScript:
		if !w.scripts.LockLinked(&w.ctx, sl) {
			return resp.ErrScriptCrossSlot
		}
	default:
		end := w.d.clock() + int64(lateLinkWait)
		if !w.txn.Extend(sl, func() bool { return w.d.clock() > end }) {
			return resp.ErrTryAgain
		}
	}
	return ""
}
