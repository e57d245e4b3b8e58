package dispatch

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/scripts"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/journal"
)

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
		start = w.d.clock()
		if w.turnEnd == 0 {
			w.turnEnd = start + turnNs
		}
	}
	if cmd.Flags&command.RunsScript != 0 && w.d.feed.Active() { // before what it calls, and also when it cannot be run
		w.showMonitors("", argv)
	}
	if cmd.Flags&command.WholeDB != 0 {
		w.txn.TrackKeyspace()
	}
	mark := ctx.Out.Len()
	switch c := w.client; {
	case c.audit != nil && c.audit.mayConcern(&c.sess, cmd):
		w.runAudited(cmd)
	case w.d.Budget().Contended():
		w.runContended(cmd)
	default:
		cmd.Run(ctx)
	}
	if ctx.Err != "" && w.scripts.Abandoning() { // the script runs again, so no client gets this error
		ctx.Err = ""
	}
	ctx.ReplyBytes = max(ctx.Out.Len()-mark, 0)
	if w.client.sess.Any(session.Tracking) {
		w.noteStale(w.client.cache.Load()) // before: what a reading call changes itself (PFCOUNT) is in its reply
		w.remember(cmd, argv)
	}
	w.ended = w.d.clock()
	w.took = max(w.ended-start, 0)
	if w.unfinished {
		w.noteUnfinished()
	} else {
		w.count(w.took)
		if !w.waker.Rerunning() && w.d.feed.Active() {
			w.tellMonitors(cmd)
		}
	}
	w.settle(dirty, base, events)
}

// count tells the statistics of a call that took ns. A call that parked for keys counts when it
// ends, with the time of all its runs.
func (w *worker) count(ns int64) {
	ns, done := w.waker.TotalTime(ns)
	if !done {
		return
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
		} else {
			ctx.Effects.Append(w.client.sess.DB(), ctx.Argv...)
		}
	}
	if w.txn.TouchedKeys() > 0 {
		w.noteStale(w.client.cache.Load())
	}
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
			e.Marks = append(e.Marks, journal.EffectMark{DB: m.DB, End: m.End + shift, Withheld: m.Withheld})
		}
		w.spare.Buf, w.spare.Marks = own, marks
	}
	later := append([]keyEvent(nil), w.events[events:]...)
	w.events = w.events[:events]
	command.EachExpired(&w.txn, w.note)
	w.events = append(w.events, later...)
	w.txn.ClearExpired()
}

// after does what must wait until the stripes are unlocked.
func (w *worker) after() {
	w.ctx.Unlocked()
	w.token.AllowScripts() // see ExcludeScripts
	if t := w.waker.Parked(); t != nil {
		w.waker.StartParked()
		if t.ForData() {
			clientOf(t.Client.Conn).hook().Parked(t.Cmd, t.Argv)
		}
	}
}

// Call implements command.Host: one command of a transaction or a script.
func (w *worker) Call(c *command.Ctx, cmd *command.Command, argv [][]byte) {
	if !c.InScript && w.scripts.Dropped() != "" { // the rest of that script's transaction
		return
	}
	if !c.InScript && w.client.policy.checked { // a script's calls are admitted one by one
		if err := w.permitQueued(cmd, argv); err != "" {
			w.refuse(w.client, cmd, err, err)
			return
		}
	}
	if w.token.Held() == scripts.Exclusive && (cmd.Channels == command.PublishesTo || w.d.events.Wants() != 0 || w.d.feed.Active()) {
		w.token.AdmitNone()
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
