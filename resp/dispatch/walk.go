package dispatch

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// worker is what one goroutine needs to walk requests one after the other. It is reused for
// all of them, so that a request allocates nothing.
type worker struct {
	d     *Dispatcher
	index int // of the loop; len(Dispatcher.workers) for appliers

	// Owned by the worker's goroutine.
	loop     *server.Loop // nil for appliers; set by whoever begins something
	nowMs    int64        // Unix time of this round
	mono     int64        // CLOCK_BOOTTIME of this round, ns
	ctx      command.Ctx
	txn      store.Txn
	refs     []command.KeyRef
	slots    []slot.Slot
	sole     int             // index of the call's one key, if it can have no other
	spot     store.Spot      // where that belongs; slots[0] is its slot
	noted    server.Note     // what foresee has noted of the call that begins; see collect
	request  request         // what the client has sent, while that is served
	channels bool            // slots are, at least in part, those of shard channels
	spare    command.Effects // scratch of settle
	events   []keyEvent
	names    []byte // keys of events
	tracked  int    // touched notes of the open Txn that noteStale has taken; 0 while none is open
	reads    []command.KeyRef
	admitted []movingKey      // the keys that a script declared, if its slot is migrating
	found    *command.Command // of the call being walked

	stale      []staleKey // to be told when the unit has ended
	staleNames []byte

	parked *ticket
	client *client
	argv   [][]byte // of the unit being run
	asking bool     // the client said ASKING just before
	room   bool     // the node was within maxmemory when the call was admitted
	script scriptRun
	unit   *unitCall // nil except in an Executor
	whole  bool      // of the script being run: it came with all stripes
	inner  *worker   // runs commands while a script of this worker does; see Command
	within bool      // this worker is another's inner: it must not wait for what that one's script holds
	turn   uint64    // the loop's, of the call before
	ended  int64     // when the call before in this turn ended, on Dispatcher.clock; 0: there was none
	ran    func()    // see Applier.ApplyWith; nil but for an applier's

	turnEnd int64 // when the running turn is over, on Dispatcher.clock; 0 before its first call
	took    int64 // by the last call, in ns

	jobs       jobQueue
	jobBody    resp.Writer // of the job that runs under its command's locks
	repeated   request     // of the job whose command is running again
	unfinished bool        // the running call continues as a job, or is to be repeated

	finder   command.Finder
	done     tally
	commands atomic.Int64 // calls run; written by the owner, read by anyone
	need     int64        // what the reply being given waits for; 0: nothing. See Commit
	waits    atomic.Bool  // it waits for stripes, or is about to; see noScript. Written by the owner, read by anyone
	keeper   keeper
	waker    // see wake.go
	warmer   store.Warmer
	prefetch prefetcher
	yielded  bool             // the call gave way to the loop's other clients; see awaitLock
	spunAt   int64            // mono of the last round in which spinning for a stripe failed
	known    []store.KnownKey // the leading keys of the call, from foresee or in hashed
	hashed   [hashedKeys]store.KnownKey
	random   rand.PCG // chooses the stripe of RANDOMKEY
}

// request is the words of a call and, unless nil, the bytes that the stream would have for them. See server.Loop.Request.
type request struct {
	argv    [][]byte
	encoded []byte
}

// tally is calls of one command in a row that the counters do not have yet.
type tally struct {
	cmd       *command.Command
	calls, ns int64
}

var delWord, unlinkWord = []byte("DEL"), []byte("UNLINK")

func newWorker(d *Dispatcher, index int) *worker {
	w := &worker{d: d, index: index, finder: command.NewFinder(d.table), jobs: newJobQueue()}
	w.prefetch.finder = command.NewFinder(d.table)
	w.random.Seed(d.store.RandSeed(), uint64(index))
	w.ctx.Host = w
	w.ctx.Txn = &w.txn
	return w
}

// newBackgroundWorker returns a worker for a goroutine that is not an event loop.
func (d *Dispatcher) newBackgroundWorker() *worker { return newWorker(d, len(d.workers)) }

// LoopIndex lets scripts keep one interpreter per event loop.
func (w *worker) LoopIndex() int { return w.index }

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

// discard ends MULTI without running it.
func (w *worker) discard(c *client) {
	c.sess.EndMulti()
	w.unwatch(c)
}

// unwatch gives the session's watches back to the store.
func (w *worker) unwatch(c *client) {
	if c.sess.Watching() == 0 {
		return
	}
	if w.within || !w.giveBack(c.sess.Watches()) {
		c.w.giveBackLater(c.conn.Loop(), slices.Clone(c.sess.Watches()))
	}
	c.sess.DropWatches()
}

// giveBack ends watches in the store. It reports false when a script holds their stripes.
func (w *worker) giveBack(watches []session.Watch) bool {
	w.slots = w.slots[:0]
	for _, watch := range watches {
		w.slots = append(w.slots, watch.Seen.(*store.Watch).Slot())
	}
	if !w.reach(w.slots...) {
		return false
	}
	for _, watch := range watches {
		w.txn.Unwatch(watch.Seen.(*store.Watch))
	}
	w.txn.End()
	return true
}

// giveBackLater is giveBack once the script has ended. w is the loop's worker.
func (w *worker) giveBackLater(l *server.Loop, watches []session.Watch) {
	postLater(l.Post, func() {
		if !w.giveBack(watches) {
			w.giveBackLater(l, watches)
		}
	})
}

func watchedSlots(slots []slot.Slot, s *session.Session) []slot.Slot {
	for _, watch := range s.Watches() {
		slots = append(slots, watch.Seen.(*store.Watch).Slot())
	}
	return slots
}

// queue takes a command into the transaction. In a cluster it is routed first, so that the
// client is redirected before EXEC.
func (w *worker) queue(c *client, cmd *command.Command, argv [][]byte) {
	if c.policy.routed && c.forwarding == nil {
		if err := w.collect(c, cmd, argv); err == "" && len(w.slots) > 0 {
			if v, _ := w.route(c, cmd, argv, cmd.Flags); v.Kind == command.Refuse {
				return
			}
		} else if err != "" {
			w.reject(c, cmd, err)
			return
		}
	}
	if !c.sess.Any(session.DirtyExec | session.DirtyCAS) { // else EXEC will not run it
		c.sess.Enqueue(cmd, argv)
	}
	if c.conn != nil && c.sess.QueueBytes() > int64(c.conn.Loop().Server().Settings().QueryBuffer) {
		c.conn.Close(server.ErrQueryLimit) // what is queued counts as what is not executed yet
		return
	}
	c.out.Simple("QUEUED")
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

// collect fills w.slots with the slots the call touches. In a cluster they must be one.
func (w *worker) collect(c *client, cmd *command.Command, argv [][]byte) resp.Error {
	w.slots, w.sole, w.channels = w.slots[:0], 0, false
	noted := w.noted
	w.noted = server.Note{} // other calls may be collected before this one has ended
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
	one := c.policy.routed
	if c.forwarding != nil && c.sess.Endpoint() {
		one = false // route decides whether the unit may span slots
	}
	if cmd.Flags&command.Queued != 0 {
		for _, q := range c.sess.Queue() {
			if err := w.add(c, q.Cmd.(*command.Command), q.Argv, one, true); err != "" {
				return err
			}
		}
	} else if err := w.add(c, cmd, argv, one, false); err != "" {
		return err
	}
	if cmd.Flags&(command.Queued|command.Watched) != 0 {
		w.slots = watchedSlots(w.slots, &c.sess)
	}
	if f := c.forwarding; f != nil && len(w.slots) == 0 && f.context.Flags&LinkSlot != 0 {
		w.slots = append(w.slots, f.context.Slot)
	}
	return ""
}

// add appends the slots of one command's keys. one: all must be the same (cluster mode). queued: the command is part of
// a transaction.
func (w *worker) add(c *client, cmd *command.Command, argv [][]byte, one, queued bool) resp.Error {
	if !cmd.HasKeys() {
		return ""
	}
	w.refs, _ = cmd.KeysOf(argv, w.refs[:0], one || c.isLink.Load())
	if len(w.known) == 0 && !queued && cmd.Flags&command.RunsScript == 0 {
		w.hashKeys(argv)
	}
	for i, r := range w.refs {
		w.channels = w.channels || r.Access&command.NotKey != 0 && cmd.Flags&command.ReadOnly == 0 // not a scan cursor
		sl := w.slotOf(i, argv[r.Index])
		if len(w.slots) > 0 {
			if w.slots[len(w.slots)-1] == sl {
				continue
			}
			if one {
				return w.apart()
			}
		}
		w.slots = append(w.slots, sl)
	}
	return ""
}

// apart is the error for keys of several slots. That nobody has the first one's is seen before, as in Redis.
func (w *worker) apart() resp.Error {
	if v := w.d.router.Route(command.RouteQuery{Slot: w.slots[0]}); v.Err == resp.ErrClusterDownUnbound {
		return v.Err
	}
	return resp.ErrCrossSlot
}

// call runs one command inside the held stripes and settles what it propagates.
func (w *worker) call(cmd *command.Command, argv [][]byte) {
	ctx := &w.ctx
	dirty, base, events := w.txn.Dirty(), len(ctx.Effects.Marks), len(w.events)
	ctx.Reset(cmd, argv)
	if cmd != w.done.cmd || cmd.Flags&command.Fast == 0 && !cmd.HasKeys() {
		w.tally() // it may ask for the counters
	}
	// In a turn a call begins where the one before ended: reading the clock twice costs as much as looking a key up.
	start := w.ended
	if start == 0 {
		if start = w.d.clock(); w.turnEnd == 0 {
			w.turnEnd = start + turnNs
		}
	}
	if cmd.Flags&command.RunsScript != 0 && w.d.feed.Active() { // before what it calls, and also when it cannot be run
		w.showMonitors("", argv)
	}
	mark := ctx.Out.Len()
	cmd.Run(ctx)
	ctx.ReplyBytes = max(ctx.Out.Len()-mark, 0)
	if w.client.sess.Any(session.Tracking) {
		w.noteStale(w.client.cache.Load()) // before: what a reading call changes itself (PFCOUNT) is in its reply
		w.remember(cmd, argv)
	}
	w.ended = w.d.clock()
	if w.took = max(w.ended-start, 0); w.unfinished {
		w.noteUnfinished()
	} else if w.count(w.took); w.again == nil && w.d.feed.Active() {
		w.tellMonitors(cmd)
	}
	w.settle(dirty, base, events)
}

// count tells the statistics of a call that took ns. A call that parked for keys counts when it
// ends, with the time of all its runs.
func (w *worker) count(ns int64) {
	t := w.again
	if t == nil && w.parked != nil && w.parked.keyed() {
		t = w.parked
	}
	if t != nil {
		t.ns += ns
		if t != w.again || w.stays {
			return
		}
		ns = t.ns
	}
	if w.done.cmd != w.ctx.Cmd {
		w.tally()
		w.done.cmd = w.ctx.Cmd
	}
	w.done.calls++
	w.done.ns += ns
	w.d.observer.Called(w.index, &w.ctx, ns)
}

// tally counts the calls done. It is called before a command runs that is another one or may look at the counters, and at the end
// of a round before the replies leave, or of what an Applier was told of: whoever asks finds all calls counted that he can know of.
func (w *worker) tally() {
	if t := &w.done; t.calls > 0 {
		w.commands.Add(t.calls)
		w.d.observer.Ran(w.index, t.cmd, t.calls, t.ns)
		t.calls, t.ns = 0, 0
	}
}

// settle decides what a finished command sends to the stream: deletions of the keys it found
// expired, then what it asked for itself, or else the call as written if it changed anything.
func (w *worker) settle(dirty int64, base, events int) {
	ctx := &w.ctx
	changed := w.txn.Dirty() != dirty
	if w.txn.HasExpired() {
		w.settleExpired(base, events)
	}
	if changed && !ctx.Quiet() && ctx.Cmd.Flags&(command.Write|command.MayReplicate) != 0 {
		if r := &w.request; r.encoded != nil && same(r.argv, ctx.Argv) { // not a nested call, nor that of a client who was woken
			ctx.Effects.AppendBorrowed(w.client.sess.DB(), r.encoded)
		} else if r = &w.repeated; r.encoded != nil && same(r.argv, ctx.Argv) {
			ctx.Effects.AppendBorrowed(w.client.sess.DB(), r.encoded)
		} else {
			ctx.Effects.Append(w.client.sess.DB(), ctx.Argv...)
		}
	}
	w.noteStale(w.client.cache.Load())
	w.fireEvents()
}

// settleExpired puts the deletions of what has expired before the effects from base on, and their
// events before those from events on.
func (w *worker) settleExpired(base, events int) {
	ctx := &w.ctx
	e := &ctx.Effects
	if !e.Off {
		begin := 0
		if base > 0 {
			begin = e.Marks[base-1].End
		}
		w.spare.Clear()
		own := append(w.spare.Buf, e.Buf[begin:]...)
		marks := append(w.spare.Marks, e.Marks[base:]...)
		e.Buf, e.Marks = e.Buf[:begin], e.Marks[:base]
		e.AppendExpired(&w.txn, w.d.deletion())
		shift := len(e.Buf) - begin
		e.Buf = append(e.Buf, own...)
		for _, m := range marks {
			e.Marks = append(e.Marks, command.EffectMark{DB: m.DB, End: m.End + shift, Withheld: m.Withheld})
		}
		w.spare.Buf, w.spare.Marks = own, marks
	}
	later := append([]keyEvent(nil), w.events[events:]...)
	w.events = w.events[:events]
	command.EachExpiredWithFields(&w.txn, w.note)
	w.events = append(w.events, later...)
	w.txn.ClearExpired()
}

// after does what must wait until the stripes are unlocked.
func (w *worker) after() {
	w.ctx.Unlocked()
	if t := w.parked; t != nil {
		w.parked = nil
		t.start()
		if t.c.forwarding != nil {
			t.announce()
		}
	}
}

// Call implements command.Host: one command of a transaction or a script.
func (w *worker) Call(c *command.Ctx, cmd *command.Command, argv [][]byte) {
	if !c.InScript && w.client.policy.checked { // a script's calls are admitted one by one
		if err := w.permitQueued(cmd, argv); err != "" {
			w.refuse(w.client, cmd, err, err)
			return
		}
	}
	outer, outerArgv, quiet, err := c.Cmd, c.Argv, c.Quiet(), c.Err
	c.Nested++
	w.call(cmd, argv)
	c.Nested--
	c.Reset(outer, outerArgv)
	c.Err = err
	if quiet {
		c.DontPropagate()
	}
}
