package dispatch

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
)

// serve walks one request, and drops its reply when the client asked for that (CLIENT REPLY).
func (w *worker) serve(c *client, argv [][]byte) {
	s := &c.sess
	mark := c.out.Len()
	if s.Any(session.ReplySkip) {
		s.Clear(session.ReplySkip)
		s.Set(session.ReplySkipping)
	}
	caching := s.Any(session.TrackCaching)
	w.yielded = false
	w.walk(c, argv)
	if w.asking && (w.yielded || s.Any(session.Multi)) { // what ASKING said holds for the transaction that MULTI has begun, to its end
		s.Set(session.AskingOnce)
	}
	if c.postponed != nil || w.yielded { // the request is retried later, and CLIENT REPLY SKIP applies to the retry
		if s.Any(session.ReplySkipping) {
			s.Clear(session.ReplySkipping)
			s.Set(session.ReplySkip)
		}
		return
	}
	if caching && !s.Any(session.Multi) && (w.found == nil || w.found.Flags&command.KeepsCaching == 0) {
		s.Clear(session.TrackCaching)
	}
	if s.Any(session.ReplySkipping | session.ReplyOff) {
		s.Clear(session.ReplySkipping)
		discardReply(c.out, mark)
	}
}

// discardReply removes the reply that starts at mark. A discarded reply does not count toward the output limit.
func discardReply(out *resp.Writer, mark int) {
	out.SetOverflowed(false)
	out.Truncate(mark)
}

// walk is the order of things. The gates are looked at before the call and again under its
// locks: whoever closes a gate and then fences knows that nothing it keeps out still runs.
func (w *worker) walk(c *client, argv [][]byte) {
	s := &c.sess
	if w.asking = s.Any(session.AskingOnce); w.asking {
		s.Clear(session.AskingOnce)
	}
	cmd, refusal := w.finder.Find(argv)
	w.found = cmd
	if refusal != "" {
		if cmd == nil && crossProtocol(argv[0]) && c.conn != nil {
			c.conn.Close(ErrCrossProtocol)
			return
		}
		w.reject(c, cmd, refusal)
		return
	}
	s.SetLastCommand(cmd.LowerNameRef())
	flags := w.flags(c, cmd, argv)
	for {
		gates := Gate(w.d.gates.Load())
		if gates&GateFresh != 0 && w.loadDelays(c, flags, gates) {
			if w.awaitLoad(c, argv, flags) {
				return
			}
			continue
		}
		if refusal = w.admit(c, cmd, argv, flags, gates); refusal != "" {
			if gates&GatePause != 0 && dependsOnRole(refusal, gates) && w.awaitPause(c, argv, flags) {
				return // whoever is primary may change yet
			}
			if w.turnAway(c, cmd, argv, flags, refusal, gates) {
				return
			}
			continue
		}
		if gates&GatePause != 0 && w.awaitPause(c, argv, flags) {
			return
		}
		if s.Any(session.Multi) && cmd.Flags&command.InMulti == 0 {
			w.queue(c, cmd, argv)
			return
		}
		if w.execute(c, cmd, argv, flags, gates) {
			return
		}
		if w.script.anew {
			w.script.anew = false
			flags |= command.WholeDB
		}
	}
}

// flags are the call's, and for EXEC what the queued commands add and take: a transaction that
// writes is refused where a write is, and one that holds what a stale or loading node refuses
// is refused there.
func (w *worker) flags(c *client, cmd *command.Command, argv [][]byte) command.Flags {
	f := cmd.FlagsOf(argv)
	if f&command.Queued != 0 {
		for _, q := range c.sess.Queue() {
			queued := q.Cmd.(*command.Command).FlagsOf(q.Argv)
			f |= queued & (command.Write | command.DenyOOM | command.MayReplicate | command.WholeDB | command.RunsScript | command.NewFormat)
			f &= queued | ^(command.Stale | command.Loading)
		}
		if f&command.RunsScript != 0 && w.d.router == nil && len(w.d.workers) > 1 {
			f |= command.WholeDB // what strays there must be able to begin anew; see stray
		}
	}
	return f
}

// reject refuses a call before it runs. A transaction that a call is refused in is lost.
func (w *worker) reject(c *client, cmd *command.Command, err resp.Error) {
	s := &c.sess
	if cmd != nil && cmd.Flags&command.Queued != 0 { // outside MULTI too, as Redis
		w.discard(c)
		w.refuse(c, cmd, err, resp.ErrExecAbortBecause(err))
		return
	}
	if s.Any(session.Multi) {
		s.Set(session.DirtyExec)
	}
	w.refuse(c, cmd, err, err)
}

// refuse counts err and answers text.
func (w *worker) refuse(c *client, cmd *command.Command, err, text resp.Error) {
	if c.forwarding != nil && c.forwarding.decline(c.out, err) {
		return
	}
	w.d.observer.Rejected(w.index, cmd, err)
	c.out.Error(text)
}

// execute routes, locks, runs and publishes one unit. It reports false when the gates
// changed before the stripes were locked: nothing was done then; and when a script must be run
// again with all stripes, or a command after its preparation.
func (w *worker) execute(c *client, cmd *command.Command, argv [][]byte, flags command.Flags, gates Gate) bool {
	d := w.d
	ctx := &w.ctx
	w.client, w.argv = c, argv
	if err := w.collect(c, cmd, argv); err != "" {
		w.redirect(c, cmd, err)
		return true
	}
	if flags&command.RunsScript != 0 {
		w.makeWay()
		d.scripts.Add(1) // before it locks; see noScript
		defer d.scripts.Add(-1)
		if c.policy.replays || d.router == nil && gates&GateMoving != 0 || len(d.workers) > 1 && w.mayUseAnyKey(c) {
			flags |= command.WholeDB // it shall not have to stray: see reachScript
		}
		w.whole = flags&command.WholeDB != 0
	}
	if c.policy.routed && len(w.slots) > 0 {
		if !w.routeAndLock(c, cmd, flags) {
			return true
		}
	} else if !w.lockScope(cmd, flags) {
		w.lockFailed(c, cmd)
		return true
	} else if d.barrier.restrictsSlots(nil) && w.awaitSlots(c, cmd, flags, nil, 0) {
		w.txn.End()
		return true
	}
	if Gate(d.gates.Load()) != gates && c.policy.checked {
		w.txn.End()
		return false
	}
	if d.barrier.restrictsKeys(gates) && w.awaitKeys(c, cmd, flags, gates) {
		w.txn.End()
		return true
	}
	w.txn.SelectDB(c.sess.DB())
	w.txn.SetView(c.view(d, gates))
	if gates&GateImport != 0 {
		w.txn.SetView(importView(w.txn.View(), &c.sess, flags))
	}
	ctx.Sess, ctx.Out, ctx.Conn, ctx.Nested = &c.sess, c.out, c.face, 0
	if !c.policy.mayPark {
		ctx.Nested = 1
	}
	ctx.Effects.Clear()
	// A script without keys holds no stripe yet, so the sink can become active before it writes.
	ctx.Effects.Off = !c.policy.journaled || !d.sink.Active() && (flags&command.RunsScript == 0 || len(w.slots) > 0)
	ctx.Effects.Withhold = w.script.withheld // 0 but for a Debugger
	if flags&(command.ReadOnly|command.RunsScript) == command.ReadOnly {
		w.txn.ExpectReads()
	}
	mark := c.out.Len()
	w.call(cmd, argv)
	if w.unfinished {
		if w.unfinished = false; c.policy.preparesInline {
			w.prepareUnlocked()
			return false
		}
	}
	if !ctx.Effects.Empty() {
		ctx.Effects.Apart = cmd.Flags&command.TouchesArbitraryKeys != 0
		c.sess.WriteOffset = w.publish(&ctx.Effects)
	} else if w.ran != nil {
		w.ran()
	}
	if w.txn.TouchedKeys() > 0 && d.ownExpiry.Load() && !c.policy.replays {
		w.noteOwnExpiry()
	}
	w.noteNeed()
	w.conclude()
	w.after()
	if w.script.anew {
		c.out.Truncate(mark)
		return false
	}
	return true
}
