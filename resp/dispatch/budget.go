package dispatch

import (
	"cmp"
	"math"
	"slices"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/housekeeping"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/internal/budget"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/session"
)

// This file applies the budget of working memory to commands.

// awaitEviction delays a request that could add data while eviction is paused or its keys are held. A request that its event loop
// cannot repeat proceeds.
func (w *worker) awaitEviction(c *client, cmd *command.Command, argv [][]byte, flags command.Flags, gates Gate) outcome {
	grows := flags&command.DenyOOM != 0 || flags&command.RunsScript != 0 && calls.Writes(flags)
	switch {
	case !grows || gates&(GatePause|GateBusy) != 0 || w.within || !same(w.request.argv, argv):
		return proceed
	case w.room == housekeeping.Held && c.hook().Declines(): // the request that releases the keys may follow on the same link
		w.reject(c, cmd, forwarding.LinkMustWait)
		return answered
	case w.request.resumed:
		w.loop.WakeAt(w.mono + int64(calls.MaxBackoff))
		return c.retryLater(w.keep(c, argv), cmd)
	}
	c.conn.Yield()
	return yielded
}

// onlyReads reports whether a call can be dropped. Scripts and search cursors have state of their own.
func onlyReads(cmd *command.Command) bool {
	return cmd.Flags&(command.ReadOnly|command.RunsScript) == command.ReadOnly && cmd.Group != command.Search
}

// mayRunAgain reports whether a call has no effect but its reply, and a later run is as good as this one.
func mayRunAgain(cmd *command.Command, s *session.Session) bool {
	reads := func(cmd *command.Command) bool { return cmd.Flags&command.ReadOnly != 0 && cmd.Group != command.Search }
	if cmd.Flags&command.Queued == 0 {
		return reads(cmd)
	}
	return s.Any(session.Multi) && !s.Any(session.DirtyCAS|session.DirtyExec) && s.Watching() == 0 &&
		!slices.ContainsFunc(s.Queue(), func(q session.Queued) bool { return !reads(q.Cmd.(*command.Command)) })
}

// runContended runs a handler while clients compete for working memory. The size of a reply is not known in advance, so a read runs
// with an output limit. If its reply has to wait, it is discarded, and the read runs again in the client's turn. Any other command runs.
func (w *worker) runContended(cmd *command.Command) {
	ctx, c := &w.ctx, w.client
	out, mark, mode := ctx.Out, ctx.Out.Len(), w.waitMode(true)
	if mode == finishNow || w.waker.Rerunning() || !mayRunAgain(cmd, &c.sess) || !c.conn.LacksMemory() {
		cmd.Run(ctx)
		return
	}
	limit, queue := out.Max, c.sess.Queue()
	if limit == 0 || limit > mark+budget.Large {
		out.Max = mark + budget.Large
	}
	if w.d.Budget().MayBorrow() {
		out.BorrowMax = cmp.Or(limit, math.MaxInt)
	}
	cmd.Run(ctx)
	out.BorrowMax = 0
	size := int64(out.Len() - mark - out.BorrowedFrom(mark))
	if out.Full() && out.Max != limit {
		size = budget.Large
	}
	out.Max = limit
	switch {
	case c.job != nil:
		c.job.body.Max = limit
	case w.unfinished:
	case size == budget.Large || c.conn.LacksMemoryFor(size):
		calls.DiscardReply(out, mark)
		if mode == suspend { // EXEC has ended its transaction
			for _, q := range queue {
				c.sess.Set(session.Multi)
				c.sess.Enqueue(q.Cmd, q.Argv)
			}
		}
		w.runAgain(mode, &job{needsMemory: size})
	case out.Len() >= budget.Small:
		c.conn.EndTurn() // the server decides whether the pipeline continues
	}
}

// overBudget reports whether a job must give up its memory and run again without yielding.
func (j *job) overBudget() bool {
	d, kept := j.c.w.d, int64(0)
	if j.next == command.JobUnlocked { // it reads a clone
		kept = d.store.RetiredBytes() - j.retired
	}
	return j.repeatable() && (!d.Budget().JobsMayYield(kept) || j.c.conn.LacksMemoryFor(int64(j.body.Len())))
}
