package dispatch

import (
	"iter"
	"slices"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
)

// This file lets a command use linked keys: the series at the other ends of its keys' compaction rules, which it does not name. In a
// cluster they are in the same slot, but a migration key by key can separate them. On a standalone server they may be in any stripe.

// linkedKeys yields the linked keys of the running request, with their database selected. REQUIRES: its stripes are held.
func (w *worker) linkedKeys(c *client, cmd *command.Command) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		t := &w.txn
		defer t.SelectDB(t.DB())
		defer t.SetView(t.View())
		var room [4]command.KeyRef
		for call := range w.d.callsOf(c, cmd, w.argv) {
			if !call.cmd.UsesLinks(call.argv) {
				continue
			}
			t.SelectDB(call.in.DB)
			refs, _ := call.cmd.KeysOf(call.argv, room[:0], false)
			for _, r := range refs {
				t.SetView(store.ViewStream) // nobody would publish an expiry
				s := t.Series(call.argv[r.Index])
				if s == nil {
					continue
				}
				for key := range s.Links() {
					w.linkedKey = append(w.linkedKey[:0], key...)
					if !yield(w.linkedKey) {
						return
					}
				}
			}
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
	if w.sole > 0 { // most series have no rule
		w.txn.SelectDB(c.sess.DB())
		w.txn.SetView(store.ViewStream)
		if s := w.txn.Series(w.argv[w.sole]); s == nil || !s.Linked() {
			return true
		}
	}
	for {
		held := len(w.slots)
		for key := range w.linkedKeys(c, cmd) {
			if sl := w.d.store.Slot(key); !w.txn.Holds(sl) {
				w.slots = append(w.slots, sl)
			}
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
func (w *worker) lacksLinkedKey(c *client, cmd *command.Command) bool {
	for key := range w.linkedKeys(c, cmd) {
		if slices.Contains(w.slots, w.d.store.Slot(key)) && !w.txn.Exists(key) {
			return true
		}
	}
	return false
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
