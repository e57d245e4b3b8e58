package dispatch

import (
	"sync/atomic"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/blocking"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/session"
)

const (
	turnNs = 1e6 // of a client's turn, of a job under its command's locks, and of all detached jobs in one round
	// forwardedJobNs replaces turnNs for the job of an endpoint's request, whose work is lost if it must move to another link.
	forwardedJobNs = 4e6
	// eofGraceNs is the work that a job with CancelOnEOF gets anyway, so that a short command answers a half-closed connection.
	eofGraceNs = 100e6
)

// job is a command that continues after its handler has returned. Its client is suspended. If it has no steps, it ends by running the
// command again. Owned by the client's loop.
type job struct {
	command.JobOptions
	c   *client
	cmd *command.Command
	pending

	steps command.Job
	next  int // the last result of steps.Step
	body  resp.Writer
	ns    int64 // spent so far
	need  need  // of its reply

	retired     int64 // Store.RetiredBytes when it was detached
	needsMemory int64 // the bytes for which it waits for the budget instead of the jobQueue

	preparation command.Preparation
	canceled    atomic.Bool // also read by the preparation
}

// size is the memory of a job, which may be nil.
func (j *job) size() int64 {
	if j == nil {
		return 0
	}
	n := blocking.CallBytes(j.argv) + int64(j.body.Len())
	if j.steps != nil {
		n += j.steps.Bytes()
	}
	return n
}

// repeatable reports whether the command has had no effect so far.
func (j *job) repeatable() bool { return j.steps == nil || j.cmd.Flags&command.Write == 0 }

// unwanted reports whether the job only produces a reply that cannot be delivered.
func (j *job) unwanted() bool { return j.c.conn.WasReset() && onlyReads(j.cmd) }

// waitMode says what becomes of a command that takes long.
type waitMode uint8

const (
	finishNow waitMode = iota // it keeps its locks
	suspend                   // its client waits
	decline                   // the entry node sends it again over a link that may wait
)

func (w *worker) waitMode(repeatable bool) waitMode {
	switch h := w.client.hook(); {
	case w.ctx.Nested > 0 || w.ctx.InScript || !w.client.policy.mayWait || w.within:
		return finishNow
	case h.MayWait():
		return suspend
	case h.Declines() && repeatable:
		return decline
	}
	return finishNow
}

// RunJob implements command.Ctx.RunJob.
func (w *worker) RunJob(steps command.Job, o command.JobOptions) {
	ctx, body := &w.ctx, &w.jobBody
	body.Proto, body.Max, body.Chunk = ctx.Out.Proto, ctx.Out.Max, ctx.Out.Chunk
	mode, deadline := w.waitMode(ctx.Cmd.Flags&command.Write == 0), w.d.clock()+turnNs
	if mode == decline {
		deadline += forwardedJobNs - turnNs
	}
	for next := steps.Step(&w.txn, body); next != command.JobDone && !body.Full(); next = steps.Step(&w.txn, body) {
		switch {
		case mode == finishNow || w.d.clock() < deadline:
		case ctx.Cmd.Flags&command.Write == 0 && (w.request.noYield || !w.d.Budget().JobsMayYield(0)):
			mode = finishNow
		case mode == decline || !w.jobs.hasRoom(ctx.Cmd, o.Limit):
			steps.Close()
			*body = resp.Writer{}
			w.runAgain(mode, &job{JobOptions: o})
			return
		case steps.Detach(&w.txn):
			w.suspend(&job{JobOptions: o, steps: steps, next: next, body: *body, retired: w.d.store.RetiredBytes()})
			*body = resp.Writer{}
			return
		default:
			mode = finishNow
		}
	}
	steps.Reply(ctx)
	ctx.Out.Take(body)
	steps.Close()
}

// Prepare implements command.Ctx.Prepare.
func (w *worker) Prepare(p command.Preparation) bool {
	// An Applier repeats the command after prepareUnlocked. A Replayer runs it once, under its caller's locks.
	if w.client.policy.preparesInline && w.ctx.Nested == 1 {
		w.request.prepared, w.unfinished = p, true
		return true
	}
	mode := w.waitMode(true)
	if mode != finishNow {
		w.runAgain(mode, &job{JobOptions: command.JobOptions{Limit: 1}, preparation: p})
	}
	return mode != finishNow
}

// Prepared implements command.Ctx.Prepared.
func (w *worker) Prepared() command.Preparation {
	p := w.request.prepared
	w.request.prepared = nil
	return p
}

// prepareUnlocked runs the preparation of an Applier, which has its own goroutine and only needs to release the stripes.
func (w *worker) prepareUnlocked() {
	w.txn.End()
	w.request.prepared.Prepare(w.argv, func() bool { return false })
}

// runAgain ends a call that has had no effect. It is repeated after j, or by the entry node.
func (w *worker) runAgain(mode waitMode, j *job) {
	if mode == suspend {
		w.suspend(j)
		return
	}
	w.unfinished = true
	w.client.hook().Decline(forwarding.LinkMustWait)
}

func (w *worker) suspend(j *job) {
	c := w.client
	j.c, j.cmd, j.pending = c, w.ctx.Cmd, w.keep(c, w.argv)
	c.job, w.unfinished = j, true
	c.conn.Suspend()
	c.updateCost()
	w.d.Stats.Jobs.Add(1)
	if j.needsMemory > 0 {
		c.conn.AwaitMemoryFor(j.needsMemory, j.finish)
	} else {
		w.jobs.add(j)
	}
}

// noteUnfinished replaces the statistics of a call that counts when it ends. Monitors see it when it takes effect.
func (w *worker) noteUnfinished() {
	if j := w.client.job; j != nil && j.steps != nil {
		j.ns = w.took
		if w.d.feed.Active() {
			w.tellMonitors(j.cmd)
		}
	}
}

// finish resumes the client. REQUIRES: called inside a function given to its connection's Do.
func (j *job) finish() {
	c := j.c
	if c.job != j || c.conn.Closing() || c.conn.Doomed() {
		return
	}
	j.leave()
	doubt := c.conn.Unsuspend()
	if j.unwanted() {
		c.updateCost()
		return
	}
	if j.next == command.JobRestart || j.steps == nil {
		j.prepared = j.preparation
		c.resume(j.pending)
		return
	}
	j.reply(doubt)
	if !j.repeatable() {
		c.conn.KeepReply()
	}
	c.updateCost()
}

// reply ends the command. The commit that the reply depends on has held back the connection's output since the handler returned.
func (j *job) reply(doubt resp.Error) {
	c, w := j.c, j.c.w
	ctx, mark, silent := &w.ctx, c.out.Len(), j.flags&session.ReplySkip != 0 || c.sess.Any(session.ReplyOff)
	w.client, w.argv = c, j.argv
	w.txn.Begin(w.d.store, c.conn.Loop().NowMs)
	w.txn.SelectDB(c.sess.DB())
	ctx.Reset(j.cmd, j.argv)
	ctx.Sess, ctx.Out, ctx.Conn, ctx.Nested = &c.sess, c.out, c.face, 0
	if doubt != "" {
		ctx.Fail(doubt)
	} else {
		j.steps.Reply(ctx)
		c.out.Take(&j.body)
	}
	ctx.ReplyBytes = c.out.Len() - mark
	if w.waker.Parked() == nil {
		c.audit.answered(c.out, mark)
	}
	w.count(j.ns)
	w.txn.End()
	if t := w.waker.Parked(); t != nil {
		t.Silent = silent
	}
	w.after()
	if silent {
		calls.DiscardReply(c.out, mark)
	}
	if doubt == "" {
		c.conn.HoldUntil(j.need.total, j.need.read)
	}
}

// cancel ends the job without a reply.
func (j *job) cancel() {
	j.leave()
	j.canceled.Store(true)
	j.c.w.jobs.forget(j)
}

func (j *job) leave() {
	j.c.job = nil
	j.c.w.d.Stats.Jobs.Add(-1)
}
