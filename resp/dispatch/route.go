package dispatch

import (
	"bytes"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// ask returns the verdict on the collected slots.
func (w *worker) ask(c *client, cmdFlags, flags command.Flags) command.Verdict {
	if w.crossesShards(c) {
		return command.Verdict{Kind: command.Refuse, Err: resp.ErrCrossSlot}
	}
	q := w.query(c, w.slots[0], flags&command.Write != 0, len(w.refs) > 1)
	q.Channels, q.Asking = w.channels, q.Asking || cmdFlags&(command.Asking|command.HandsOver) != 0
	return w.d.router.Route(q)
}

// query describes to the router a command of c, or a call of its script.
func (w *worker) query(c *client, at slot.Slot, write, several bool) command.RouteQuery {
	s := &c.sess
	return command.RouteQuery{
		Slot: at, Write: write, Several: several, ReadOnly: s.Any(session.ReadOnly), Asking: w.asking,
		TLS: s.Any(session.TLS), IPv6: s.Any(session.IPv6), NodeIDs: c.hook() != nil, Mono: w.mono,
	}
}

// refuseOrRedirect answers a request that admission has refused. A redirection takes precedence, because it helps a cluster client
// more than a replica's READONLY. The request restarts if the node may have been elected since it read gates.
func (w *worker) refuseOrRedirect(c *client, cmd *command.Command, argv [][]byte, flags command.Flags, why resp.Error, gates Gate) outcome {
	if w.d.router != nil && why != resp.ErrNoAuth && why != resp.ErrNotInMulti && why.Code() != resp.NoPerm {
		if err := w.collect(c, cmd, argv); err != "" {
			w.redirect(c, cmd, err)
			return answered
		}
		if len(w.slots) > 0 {
			if _, result := w.route(c, cmd, argv, flags); result != proceed {
				return result
			}
		}
	}
	if why == resp.ErrReadOnly && (w.d.gates.Closed()^gates)&gate.RoleVersionBits != 0 {
		return restart
	}
	if why.Code() == resp.Redirect {
		w.redirect(c, cmd, why)
		return answered
	}
	w.reject(c, cmd, why)
	return answered
}

// redirect answers MOVED, ASK, CROSSSLOT and their like. Unlike other refusals they end a transaction at
// EXEC without EXECABORT, as clients expect.
func (w *worker) redirect(c *client, cmd *command.Command, err resp.Error) {
	if cmd.Flags&command.Queued != 0 {
		if c.sess.EndMulti(); !c.hook().IsLink() { // the entry node may run the transaction in another way
			w.unwatch(c)
		}
		c.redirectExec(w, cmd, err)
		return
	}
	w.reject(c, cmd, err)
}

// hasKey reports whether a key of an open slot is on this node. REQUIRES: its stripe is held.
func (w *worker) hasKey(v command.Verdict, key []byte) bool {
	return w.txn.Exists(key) || v.Kind == command.Migrating && w.d.retained != nil && w.d.retained(w.txn.DB(), key)
}

// confirmRoute returns the redirection for the running request, or "". In a slot that migrates key by key, that depends on which of
// its keys are here. REQUIRES: its stripes are held.
func (w *worker) confirmRoute(c *client, cmd *command.Command, v command.Verdict) resp.Error {
	if v.Kind == command.Refuse {
		return v.Err
	}
	if v.Kind == command.Local || cmd.Flags&command.HandsOver != 0 {
		return ""
	}
	view := w.txn.View()
	w.txn.SetView(store.ViewReplica) // only looking: nobody would be told of what expires when the call is sent elsewhere
	defer w.txn.SetView(view)
	here, missing := 0, 0
	var first []byte // the first key, and whether another one is named beside it
	firstDB, several := 0, false
	defer w.txn.SelectDB(w.txn.DB())
	for call := range w.d.callsOf(c, cmd, w.argv) {
		if call.crossesDatabases() {
			return resp.ErrTryAgain
		}
		db, cmd, argv := call.in.DB, call.cmd, call.argv
		w.txn.SelectDB(db)
		refs, _ := cmd.KeysOf(argv, nil, false)
		if c.hook().ForClient() {
			refs = calls.RoutingKeys(w.d.store.Groups(), cmd, argv, refs)
		}
		for _, r := range refs {
			key := argv[r.Index]
			if here+missing == 0 {
				first, firstDB = key, db
			}
			several = several || db != firstDB || !bytes.Equal(key, first)
			if w.hasKey(v, key) {
				here++
				if v.Kind == command.Migrating && cmd.Flags&command.RunsScript != 0 {
					w.scripts.AdmitKey(db, key)
				}
			} else {
				missing++
			}
		}
	}
	switch {
	case missing == 0 && w.mayHaveLinks(cmd) && w.lacksLinkedKey(c, cmd):
		return resp.ErrTryAgain
	case missing == 0:
		return ""
	case v.Kind == command.Migrating && here == 0:
		return v.Err
	case v.Kind == command.Migrating, several:
		return resp.ErrTryAgain
	}
	return "" // importing, one key that will be created here, however often a transaction names it
}

// collect fills w.slots with the slots the call touches. In a cluster they must be one.
func (w *worker) collect(c *client, cmd *command.Command, argv [][]byte) resp.Error {
	w.slots, w.sole, w.channels = w.slots[:0], 0, false
	noted := w.noted
	w.noted = server.Note{} // other calls may be collected before this one has ended
	if (noted[0]^w.noteEpoch())>>epochShift != 0 {
		noted = server.Note{}
	}
	if k := cmd.SoleKey(); k > 0 && k < len(argv) && cmd.Flags&(command.Unlocked|command.Queued) == 0 {
		w.sole, w.spot = k, w.spotOf(argv[k], noted)
		w.slots = append(w.slots, w.spot.Slot)
		w.refs = append(w.refs[:0], command.KeyRef{Index: k})
		return ""
	}
	if w.known = nil; cmd.Flags&command.RunsScript == 0 { // a slow script lets the loop prefetch another batch
		w.known = w.prefetch.keysOf(noted)
	}
	if cmd.Flags&command.Unlocked != 0 {
		return ""
	}
	one := c.policy.routed && !c.hook().ForClient() // route decides whether the request of an endpoint client may span slots
	if cmd.Flags&command.Queued != 0 {
		for _, q := range c.sess.Queue() {
			if err := w.add(c, q.Cmd.(*command.Command), q.Argv, one, true); err != "" {
				return err
			}
		}
	}
	if len(argv) > 1 || cmd.Flags&command.Queued == 0 { // the conditions of EXEC have keys too
		if err := w.add(c, cmd, argv, one, cmd.Flags&command.Queued != 0); err != "" {
			return err
		}
	}
	if cmd.Flags&(command.Queued|command.Watched) != 0 {
		w.slots = watchedSlots(w.slots, &c.sess)
	}
	if at, ok := c.hook().DefaultSlot(cmd); ok && len(w.slots) == 0 {
		w.slots = append(w.slots, at)
	}
	return ""
}

// add appends the slots of one command's keys. one: all must be the same (cluster mode). queued: the command is part of
// a transaction.
func (w *worker) add(c *client, cmd *command.Command, argv [][]byte, one, queued bool) resp.Error {
	if !cmd.HasKeys() {
		return ""
	}
	w.refs, _ = cmd.KeysOf(argv, w.refs[:0], one || c.hook().IsLink())
	if c.hook().ForClient() {
		w.refs = calls.RoutingKeys(w.d.store.Groups(), cmd, argv, w.refs)
	}
	if len(w.known) == 0 && !queued && cmd.Flags&command.RunsScript == 0 {
		w.hashKeys(argv)
	}
	for i, r := range w.refs {
		w.channels = w.channels || r.Access&command.NotKey != 0 && cmd.Flags&command.ReadOnly == 0 // not a scan cursor
		sl := w.slotOf(i, argv[r.Index])
		if r.Access&command.NotKey != 0 {
			sl = calls.SlotOf(nil, argv, r)
		}
		if len(w.slots) > 0 {
			if w.slots[len(w.slots)-1] == sl {
				continue
			}
			if one && cmd.Group == command.TimeSeries && cmd.Dist.Split == dist.Refuse {
				return command.ErrRuleAcrossSlots
			} else if one {
				return crossSlotError(w.d.router, w.slots[0])
			}
		}
		w.slots = append(w.slots, sl)
	}
	return ""
}

// Participates reports whether the running command is an owner's part of a cross-shard transaction. An Executor that works on copies
// has no router, and so another policy.
func (w *worker) Participates() bool { return w.client.policy == executorPolicy }

// crossSlotError is the error for keys of several slots. As in Redis, an unassigned first slot takes precedence.
func crossSlotError(router Router, first slot.Slot) resp.Error {
	if v := router.Route(command.RouteQuery{Slot: first}); v.Err == resp.ErrClusterDownUnbound {
		return v.Err
	}
	return resp.ErrCrossSlot
}
