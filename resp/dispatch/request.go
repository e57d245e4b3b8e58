package dispatch

import (
	"io"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/blocking"
	"github.com/sextantdb/sextant/resp/dispatch/internal/housekeeping"
	"github.com/sextantdb/sextant/resp/dispatch/internal/scripts"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/session"
)

// outcome is the result of a step of the request path. A step that does not return proceed leaves no stripe locked.
type outcome uint8

const (
	proceed          outcome = iota // continue with the next step
	answered                        // the request has its reply, or has left a ticket or a job that will give it
	postponed                       // it waits as client.pending
	yielded                         // it waits in the client's input, so the event loop passes it again in the next round
	reroute                         // the routes changed before it had its stripes
	restart                         // it has had no effect, and starts again at admission
	restartExclusive                // the same for a script that has failed to get the stripe of an undeclared key; see planScript
	rehash                          // the same after a change of the key groups
)

// serve takes one request through the whole path: parse, admit, route, lock, execute, journal, reply.
func (w *worker) serve(c *client, argv [][]byte) outcome {
	mark, caching, muted := c.out.Len(), c.sess.Any(session.TrackCaching), c.sess.Any(session.ReplyOff)
	cmd, flags, result := w.parse(c, argv)
	for result == proceed {
		gates := w.d.gates.Closed()
		result = w.admit(c, cmd, argv, flags, gates)
		if result == proceed {
			result = w.run(c, cmd, argv, flags, gates)
		}
		switch result {
		case yielded:
			if c.audit != nil {
				c.audit.yielded = true
			}
			if c.conn == nil {
				w.endRound()
				w.waits.sleep()
				result = proceed
			}
		case restart:
			result = proceed
		case restartExclusive:
			result, flags = proceed, flags|command.WholeDB
		case rehash: // the patterns of SORT may now leave its slot
			result, flags = proceed, flags|cmd.FlagsOf(argv)
			if flags&command.Queued != 0 {
				flags = w.execFlags(c, flags)
			}
		}
	}
	if result == answered {
		c.lockWait = lockWait{}
	}
	if w.asking || caching || c.sess.Any(session.ReplySkipping|session.ReplyOff) {
		w.finishReply(c, result, mark, caching, muted)
	}
	return result
}

// run is the part of the path after admission. gates are those that admitted the request.
func (w *worker) run(c *client, cmd *command.Command, argv [][]byte, flags command.Flags, gates Gate) outcome {
	w.client, w.argv = c, argv
	if err := w.collect(c, cmd, argv); err != "" {
		w.redirect(c, cmd, err)
		return answered
	}
	if w.request.resumed && w.waits.ahead != 0 && w.waits.ahead&maskOf(w.d.store, w.slots) != 0 {
		return w.lockFailed(c, cmd)
	}
	if flags&(command.RunsScript|command.Queued) != 0 {
		var mode scripts.Mode
		mode, flags = w.planScript(c, flags, gates)
		if mode != 0 {
			c.tokenMode = mode
			if !w.takeToken(mode) {
				return w.lockFailed(c, cmd)
			}
			defer w.token.Release()
		}
	}

	result := reroute
	if !c.policy.routed || len(w.slots) == 0 {
		result = w.lockUnrouted(c, cmd, flags)
		if result == proceed && c.policy.routed && w.d.store.MovingKeys() && w.refuseFenced(c, cmd) {
			return answered
		}
	}
	for result == reroute {
		var r routing
		r, result = w.route(c, cmd, argv, flags)
		if result == proceed {
			result = w.lockRouted(c, cmd, flags, r)
		}
	}
	if result != proceed {
		return result
	}
	// This check under the stripes guarantees that no command that a gate excludes runs after the gate's Fence.
	if w.d.gates.Closed() != gates && c.policy.checked {
		return w.unlock(restart)
	}
	if (gates&GateMoving != 0 || w.d.barrier.Throttles().OnKeys() != 0) && w.awaitKeys(c, cmd, flags, gates) {
		return w.unlock(postponed)
	}
	if p := w.d.commit.Load(); p != nil && calls.Writes(flags) && w.awaitWindow(c, cmd, *p) {
		return w.unlock(postponed)
	}

	if flags&command.Blocking != 0 && c.hook().ClientLeft(flags) { // it would take data that another client can still receive
		c.conn.Close(io.EOF)
		return w.unlock(answered)
	}
	if w.request.resumed { // the handler may wait in its own way
		c.endWait()
	}
	c.releaseQueued()
	mark := c.out.Len()
	result = w.execute(c, cmd, flags, gates)
	if result != proceed {
		return result
	}
	if err := w.scripts.Dropped(); err != "" {
		w.scripts.ForgetDropped()
		w.ctx.Effects.Clear()
		calls.DiscardReply(c.out, mark)
		c.out.Error(err)
	}
	w.journal(c, cmd, flags)
	if calls.Writes(flags) && c.conn != nil {
		c.conn.KeepReply()
		if !w.ctx.Effects.Empty() {
			c.wrote(gates & w.d.gates.Closed()) // a script can write as soon as the disk recovers
		}
	}
	w.conclude() // serves the blocked clients and unlocks
	w.after()
	if resendTo, abandoned := w.scripts.Abandoned(); abandoned {
		c.out.Truncate(mark)
		if resendTo != "" {
			w.reject(c, cmd, resendTo)
			return answered
		}
		return restartExclusive
	}
	return answered
}

// parse consumes a preceding ASKING or CLIENT REPLY SKIP, looks up the command and checks its arity.
func (w *worker) parse(c *client, argv [][]byte) (*command.Command, command.Flags, outcome) {
	s := &c.sess
	if s.Any(session.ReplySkip) {
		s.Clear(session.ReplySkip)
		s.Set(session.ReplySkipping)
	}
	w.asking = s.Any(session.AskingOnce)
	if w.asking {
		s.Clear(session.AskingOnce)
	}
	cmd, refusal := w.finder.Find(argv)
	if cmd == nil && c.policy.replays {
		cmd, refusal = w.d.table.FindJournaled(argv)
	}
	w.found = cmd
	if refusal != "" {
		if cmd == nil && crossProtocol(argv[0]) && c.conn != nil {
			c.conn.Close(ErrCrossProtocol)
		} else {
			w.reject(c, cmd, refusal)
		}
		return nil, 0, answered
	}
	s.SetLastCommand(cmd.LowerNameRef())
	flags := cmd.FlagsOf(argv)
	if flags&command.Queued != 0 {
		flags = w.execFlags(c, flags)
	}
	return cmd, flags, proceed
}

// admit refuses a request, postpones it, queues it in the client's transaction, or lets it proceed.
func (w *worker) admit(c *client, cmd *command.Command, argv [][]byte, flags command.Flags, gates Gate) outcome {
	if gates&GateFresh != 0 && w.loadDelays(c, flags, gates) {
		if w.awaitLoad(c, argv, flags) {
			return postponed
		}
		return restart
	}
	refusal := w.refusal(c, cmd, argv, flags, gates)
	switch {
	case gates&GatePause != 0 && (refusal == "" || dependsOnRole(refusal, gates)) && w.awaitPause(c, argv, flags):
		return postponed
	case refusal == resp.ErrOOM && w.d.gates.Closed() != gates: // a gate that has closed meanwhile may have suspended eviction
		return restart
	case refusal != "":
		return w.refuseOrRedirect(c, cmd, argv, flags, refusal, gates)
	case c.sess.Any(session.Multi) && cmd.Flags&command.InMulti == 0:
		w.client = c
		if w.OutOfMemory() && !w.MayKeep(blocking.CallBytes(argv)) {
			return w.refuseOrRedirect(c, cmd, argv, flags, resp.ErrOOM, gates)
		}
		return w.queue(c, cmd, argv)
	case gates&GateMemory != 0 && (w.room == housekeeping.Held || w.d.Budget().Paused()):
		return w.awaitEviction(c, cmd, argv, flags, gates)
	}
	return proceed
}

// routing is the router's verdict, with the version of the routes that gave it.
type routing struct {
	command.Verdict
	version uint64
	asCopy  bool // copyServes has decided instead of the router
}

// route lets a request proceed if this node serves the collected slots. It takes no lock.
func (w *worker) route(c *client, cmd *command.Command, argv [][]byte, flags command.Flags) (r routing, _ outcome) {
	r.version = w.d.router.Version()
	r.asCopy = c.hook().AnyCopy() && w.copyServes(c, flags, w.slots...)
	if r.asCopy {
		return r, proceed
	}
	r.Verdict = w.ask(c, cmd.Flags, flags)
	if r.Kind != command.Refuse {
		return r, proceed
	}
	unleased := r.Err == resp.ErrClusterDown || r.Err == resp.ErrLeaseExpired
	switch t := w.d.barrier.Throttles(); {
	case unleased && w.awaitPrimary(c, argv):
		return r, postponed
	case (unleased || r.Err == resp.ErrTryAgain) && w.d.router.Version() != r.version: // the barrier may be newer than the verdict
		return w.route(c, cmd, argv, flags)
	case r.Err == resp.ErrTryAgain && t.Freezes(w.slots[0]): // the new owner has not learned of the handoff yet
		w.awaitHandoff(c, argv, t, r.version)
		return r, postponed
	}
	w.redirect(c, cmd, r.Err)
	return r, answered
}

// lockRouted locks the stripes of a routed request, and confirms under them that it may run on this node now.
func (w *worker) lockRouted(c *client, cmd *command.Command, flags command.Flags, r routing) outcome {
	scoped := flags
	if cmd.Scope == command.ScopeCursor && w.pageIsPartial() {
		scoped &^= command.WholeDB // the slot of the cursor is in w.slots already
	}
	if !w.lock(scoped) {
		return w.lockFailed(c, cmd)
	}
	d := w.d
	if w.staleSlots() {
		return w.unlock(rehash)
	}
	if d.store.HasOtherGroups() && w.refuseFenced(c, cmd) {
		return answered
	}
	t := d.barrier.Throttles() // before the version, because a migration unfreezes a slot after it has changed the routes
	if d.router.Version() != r.version || r.asCopy && !w.copyServes(c, flags, w.slots...) || !r.asCopy && w.crossesShards(c) {
		return w.unlock(reroute)
	}
	if (t != nil || d.barrier.HasHolds()) && w.awaitSlots(c, cmd, flags, w.slots, t, r.version) {
		return w.unlock(postponed)
	}
	w.scripts.ForgetKeys()
	if r.Kind == command.Local {
		return proceed
	}
	w.txn.SelectDB(c.sess.DB())
	w.txn.SetView(c.view(d, d.gates.Closed()))
	if err := w.confirmRoute(c, cmd, r.Verdict); err != "" {
		w.noteNeed(true)
		w.txn.End()
		w.redirect(c, cmd, err)
		return answered
	}
	return proceed
}

// lockUnrouted locks the stripes of a request that needs no route.
func (w *worker) lockUnrouted(c *client, cmd *command.Command, flags command.Flags) outcome {
	scoped := flags
	if cmd.Scope != command.ScopeAll {
		scoped = w.narrow(cmd, flags)
	}
	locked := w.lock(scoped)
	if locked && cmd.Scope == command.ScopeRandomKey && !w.txn.CanDraw(c.sess.DB()) {
		w.txn.End()
		locked = w.lock(flags)
	}
	if locked && w.mayHaveLinks(cmd) && w.d.router == nil {
		locked = w.lockLinked(c, cmd, scoped)
	}
	if !locked {
		return w.lockFailed(c, cmd)
	}
	if w.staleSlots() {
		return w.unlock(rehash)
	}
	if w.d.barrier.HasHolds() && w.awaitSlots(c, cmd, flags, w.slots, nil, 0) {
		return w.unlock(postponed)
	}
	return proceed
}

// unlock releases the stripes of a request that does not proceed.
func (w *worker) unlock(result outcome) outcome {
	w.txn.End()
	return result
}

// enterClient points the open Txn and the handlers' context at a client.
func (w *worker) enterClient(c *client, out *resp.Writer, db int, gates Gate) {
	w.txn.SelectDB(db)
	w.txn.SetView(c.view(w.d, gates))
	w.ctx.Sess, w.ctx.Out, w.ctx.Conn, w.ctx.Nested = &c.sess, out, c.face, 0
}

// execute runs the handler. REQUIRES: the stripes are held.
func (w *worker) execute(c *client, cmd *command.Command, flags command.Flags, gates Gate) outcome {
	ctx := &w.ctx
	w.enterClient(c, c.out, c.sess.DB(), gates)
	if gates&GateImport != 0 {
		w.txn.SetView(importView(w.txn.View(), &c.sess, flags))
	}
	if !c.policy.mayPark {
		ctx.Nested = 1
	}
	ctx.Effects.Clear()
	// A script without keys holds no stripe yet, so the sink can become active before it writes.
	ctx.Effects.Off = !c.policy.journaled || !w.d.sink.Active() && (flags&command.RunsScript == 0 || len(w.slots) > 0)
	ctx.Effects.Withhold = w.scripts.Withheld() // 0 except in a Debugger
	if flags&command.RunsScript != 0 {
		w.token.NoteLocked(w.d.store, w.slots...)
	} else if flags&command.ReadOnly != 0 {
		w.txn.ExpectReads()
	}
	w.call(cmd, w.argv)
	if w.unfinished {
		w.unfinished = false
		if c.policy.preparesInline {
			w.prepareUnlocked()
			return restart
		}
	}
	return proceed
}

// journal appends the request's effects, and notes the position that its reply depends on. REQUIRES: the stripes are still held,
// so that each key's writes are journaled in execution order.
func (w *worker) journal(c *client, cmd *command.Command, flags command.Flags) {
	if e := &w.ctx.Effects; !e.Empty() {
		e.Apart = cmd.Flags&command.TouchesArbitraryKeys != 0
		c.sess.WriteOffset = w.publish(e)
	} else if w.ran != nil {
		w.ran()
	}
	if w.txn.TouchedKeys() > 0 && !c.policy.replays {
		w.d.housekeeping.Wrote(&w.txn)
	}
	if w.d.commit.Load() != nil {
		w.noteNeed(hasNoEffect(flags))
	}
}

// finishReply applies CLIENT REPLY to the reply that starts at mark. It ends the session flags that last for one request, unless
// that request will be retried. muted says that replies were off before the request: as in Redis, an EXEC that turns them off still
// replies, which Redisson's atomic batches without results depend on.
func (w *worker) finishReply(c *client, result outcome, mark int, caching, muted bool) {
	s := &c.sess
	if w.asking && (result == yielded || s.Any(session.Multi)) { // ASKING before MULTI lasts for the whole transaction
		s.Set(session.AskingOnce)
	}
	if result != answered {
		if s.Any(session.ReplySkipping) {
			s.Clear(session.ReplySkipping)
			s.Set(session.ReplySkip)
		}
		return
	}
	if caching && !s.Any(session.Multi) && (w.found == nil || w.found.Flags&command.KeepsCaching == 0) {
		s.Clear(session.TrackCaching)
	}
	if s.Any(session.ReplySkipping) || muted && s.Any(session.ReplyOff) {
		s.Clear(session.ReplySkipping)
		calls.DiscardReply(c.out, mark)
	}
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
	if c.hook().Decline(err) {
		return
	}
	w.d.observer.Rejected(w.index, cmd, err)
	c.releaseQueued()
	c.out.Error(text)
}
