package dispatch

import (
	"bytes"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
)

func (w *worker) query(c *client, cmdFlags, flags command.Flags) command.RouteQuery {
	return command.RouteQuery{
		Slot:     w.slots[0],
		Write:    flags&command.Write != 0,
		Channels: w.channels,
		ReadOnly: c.sess.Any(session.ReadOnly),
		Asking:   w.asking || cmdFlags&(command.Asking|command.HandsOver) != 0,
		Several:  len(w.refs) > 1,
		TLS:      c.sess.Any(session.TLS),
		IPv6:     c.sess.Any(session.IPv6),
		NodeIDs:  c.forwarding != nil,
		Mono:     w.mono,
	}
}

// ask returns the verdict on the collected slots.
func (w *worker) ask(c *client, cmdFlags, flags command.Flags) command.Verdict {
	if c.forwarding != nil && w.crossesShards(c) {
		return command.Verdict{Kind: command.Refuse, Err: resp.ErrCrossSlot}
	}
	return w.d.router.Route(w.query(c, cmdFlags, flags))
}

// route asks the router. If the verdict is Refuse, the call has been answered or postponed.
func (w *worker) route(c *client, cmd *command.Command, argv [][]byte, flags command.Flags) (v command.Verdict, version uint64) {
	version = w.d.router.Version()
	if v = w.ask(c, cmd.Flags, flags); v.Kind != command.Refuse {
		return v, version
	}
	unleased := v.Err == resp.ErrClusterDown || v.Err == resp.ErrLeaseExpired
	switch holds := w.d.holds.Load(); {
	case unleased && w.d.changingPrimary() && w.postpone(c, flags|command.Write, argv): // a read waits like the writes
	case (unleased || v.Err == resp.ErrTryAgain) && w.d.router.Version() != version: // the holds may be newer than the verdict
		return w.route(c, cmd, argv, flags)
	case holds.handingOff(w.slots[0], v):
		w.awaitSlot(c, argv, holds, version)
	default:
		w.redirect(c, cmd, v.Err)
	}
	return v, version
}

// routeAndLock asks the router and locks. It reports false when it answered the client
// instead. The version is compared again under the lock: a slot that moved in between is
// routed anew.
func (w *worker) routeAndLock(c *client, cmd *command.Command, flags command.Flags) bool {
	for {
		v, version := w.route(c, cmd, w.argv, flags)
		if v.Kind == command.Refuse {
			return false
		}
		if !w.lock(w.narrowRouted(cmd, flags)) {
			w.lockFailed(c, cmd)
			return false
		}
		holds := w.d.holds.Load()
		if w.d.router.Version() != version || c.forwarding != nil && w.crossesShards(c) {
			w.txn.End()
			continue
		}
		if holds.delays(w.slots[0], flags) {
			w.txn.End()
			w.awaitSlot(c, w.argv, holds, version)
			return false
		}
		if w.awaitUnits(c, cmd, flags) { // before an ASK, which would let the client pass the hold
			w.txn.End()
			return false
		}
		w.admitted = w.admitted[:0]
		if v.Kind == command.Local {
			return true
		}
		w.txn.SelectDB(c.sess.DB())
		w.txn.SetView(c.view(w.d, Gate(w.d.gates.Load())))
		if err := w.openSlot(c, cmd, v); err != "" {
			w.noteNeed()
			w.txn.End()
			w.redirect(c, cmd, err)
			return false
		}
		return true
	}
}

// turnAway answers what admission said, unless the call belongs to another node: then where to
// go says more to a client of a cluster than why it cannot be done here (a replica's READONLY).
// It reports false, without answering, if the node may have been elected since it refused the call under gates.
func (w *worker) turnAway(c *client, cmd *command.Command, argv [][]byte, flags command.Flags, why resp.Error, gates Gate) bool {
	if w.d.router != nil && why != resp.ErrNoAuth && why != resp.ErrNotInMulti && why.Code() != resp.NoPerm {
		if err := w.collect(c, cmd, argv); err != "" {
			w.redirect(c, cmd, err)
			return true
		}
		if len(w.slots) > 0 {
			if v, _ := w.route(c, cmd, argv, flags); v.Kind == command.Refuse {
				return true
			}
		}
	}
	if why == resp.ErrReadOnly && (Gate(w.d.gates.Load())^gates)&roleVersionBits != 0 {
		return false
	}
	if why.Code() == resp.Redirect {
		w.redirect(c, cmd, why)
		return true
	}
	w.reject(c, cmd, why)
	return true
}

// redirect answers MOVED, ASK, CROSSSLOT and their like. Unlike other refusals they end a transaction at
// EXEC without EXECABORT, as clients expect.
func (w *worker) redirect(c *client, cmd *command.Command, err resp.Error) {
	if cmd.Flags&command.Queued != 0 {
		if c.sess.EndMulti(); !c.isLink.Load() { // the entry node may run the transaction in another way
			w.unwatch(c)
		}
		w.refuse(c, cmd, err, err)
		return
	}
	w.reject(c, cmd, err)
}

// hasKey reports whether a key of an open slot is on this node. REQUIRES: its stripe is held.
func (w *worker) hasKey(v command.Verdict, key []byte) bool {
	return w.txn.Exists(key) || v.Kind == command.Migrating && w.d.retained != nil && w.d.retained(w.txn.DB(), key)
}

// openSlot decides about a call on a slot in classic migration by which of its keys are here.
// REQUIRES: stripes held.
func (w *worker) openSlot(c *client, cmd *command.Command, v command.Verdict) resp.Error {
	if cmd.Flags&command.HandsOver != 0 {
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
		for _, r := range refs {
			key := argv[r.Index]
			if here+missing == 0 {
				first, firstDB = key, db
			}
			several = several || db != firstDB || !bytes.Equal(key, first)
			if w.hasKey(v, key) {
				here++
				if v.Kind == command.Migrating && cmd.Flags&command.RunsScript != 0 {
					w.admitted = append(w.admitted, movingKey{db, string(key)})
				}
			} else {
				missing++
			}
		}
	}
	switch {
	case missing == 0:
		return ""
	case v.Kind == command.Migrating && here == 0:
		return v.Err
	case v.Kind == command.Migrating, several:
		return resp.ErrTryAgain
	}
	return "" // importing, one key that will be created here, however often a transaction names it
}
