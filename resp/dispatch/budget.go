package dispatch

import (
	"slices"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/calls"
	"github.com/sextantdb/sextant/resp/dispatch/internal/housekeeping"
	"github.com/sextantdb/sextant/resp/internal/budget"
)

// This file applies the budget of working memory to commands.

// awaitEviction delays a request that could add data while eviction is paused or its keys are held. A request that has already waited
// elsewhere, or that has no event loop, proceeds.
func (w *worker) awaitEviction(c *client, cmd *command.Command, argv [][]byte, flags command.Flags, gates Gate) outcome {
	grows := flags&command.DenyOOM != 0 || flags&command.RunsScript != 0 && calls.Writes(flags)
	switch {
	case !grows || gates&(GatePause|GateBusy) != 0 || w.within || !same(w.request.argv, argv):
		return proceed
	case w.room == housekeeping.Held && c.hook().Declines(): // the request that releases the keys may follow on the same link
		w.reject(c, cmd, LinkMustWait)
		return answered
	}
	c.conn.Yield()
	return yielded
}

// onlyReads reports whether a call can be dropped or repeated. Scripts and search cursors have state of their own.
func onlyReads(cmd *command.Command) bool {
	return cmd.Flags&(command.ReadOnly|command.RunsScript) == command.ReadOnly && cmd.Group != command.Search
}

// runContended runs a handler while clients compete for working memory. The size of a reply is not known in advance. A read finds
// it out by trying. Any other command waits if one of its calls has had a large reply during this shortage.
func (w *worker) runContended(cmd *command.Command) {
	ctx := &w.ctx
	switch mark, mode := ctx.Out.Len(), w.waitMode(true); {
	case cmd.Flags&command.Admin != 0 || w.waker.Rerunning() || mode == finishNow || !w.client.conn.LacksMemory():
		cmd.Run(ctx)
	case onlyReads(cmd) && (ctx.Out.Max == 0 || ctx.Out.Max > mark+budget.Large):
		w.tryRead(cmd, mode)
	case mode == decline: // the endpoint would send it over a link, which does not wait either
		cmd.Run(ctx)
	case slices.Contains(w.oversized, cmd):
		w.suspend(&job{needsMemory: true})
	default:
		if cmd.Run(ctx); ctx.Out.Len()-mark >= budget.Large && cmd.Flags&command.Blocking == 0 { // consumers free memory
			w.oversized = append(w.oversized, cmd)
		}
	}
}

// tryRead runs a read with a small output limit. If it reaches that limit, it waits for the budget and runs again.
func (w *worker) tryRead(cmd *command.Command, mode waitMode) {
	ctx, c := &w.ctx, w.client
	out, mark := ctx.Out, ctx.Out.Len()
	limit := out.Max
	out.Max = mark + budget.Large
	cmd.Run(ctx)
	large := out.Full()
	switch out.Max = limit; {
	case c.job != nil:
		c.job.body.Max = limit
	case large:
		calls.DiscardReply(out, mark)
		w.runAgain(mode, &job{needsMemory: true, noYield: w.noYield})
	case out.Len() >= budget.Large:
		c.conn.EndTurn() // the server decides whether the pipeline continues
	}
}

// overBudget reports whether a job must give up its memory and run again without yielding.
func (j *job) overBudget() bool {
	d, kept := j.c.w.d, int64(0)
	if j.next == command.JobUnlocked { // it reads a clone
		kept = d.store.RetiredBytes() - j.retired
	}
	return j.repeatable() && (!d.Budget().JobsMayYield(kept) || j.body.Len() >= budget.Large && j.c.conn.LacksMemory())
}
