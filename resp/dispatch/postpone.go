package dispatch

import (
	"slices"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/barrier"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/session"
)

// This file has the record of a waiting request, and the only function that runs one again.

// pending is a request that has had no effect so far, with all that its next run needs.
type pending struct {
	request
	flags       session.Flags       // those that apply to this request only: ASKING, CLIENT REPLY SKIP and CLIENT CACHING
	deadline    int64               // of a blocking command that has waited for keys before; see blocking.Origin
	prepared    command.Preparation // see command.Ctx.Prepared
	noYield     bool                // it keeps its locks instead of becoming a job; see overBudget
	ignoreHolds bool                // it is a scan that has waited for holds once
	resumed     bool                // resume is running it, so it owns its arguments
}

// waitReason says what client.pending waits for. A job and a blocked command have their own copy of the request.
type waitReason uint8

const (
	notWaiting waitReason = iota
	atBarrier             // the client counts as blocked, and its request is dropped if it disconnects
	forRetry              // of lockWaits; the request runs even if the client disconnects
)

// inBuffer reports whether the running request is still in the client's input, where the event loop can read it again.
func (w *worker) inBuffer(argv [][]byte) bool {
	return !w.request.resumed && same(w.request.argv, argv)
}

// keep returns the record of the running request.
func (w *worker) keep(c *client, argv [][]byte) pending {
	p := w.request
	switch {
	case p.resumed:
	case w.inBuffer(argv) && c.hook().MayWait() && c.conn.KeepRequest():
		p.argv = slices.Clone(argv)
	default:
		p.request = request{argv: calls.CloneArgv(argv)}
	}
	p.flags = requestFlags(w.asking, c.sess.Any(session.ReplySkipping))
	if c.sess.Any(session.TrackCaching) {
		p.flags |= session.TrackCaching
	}
	return p
}

func requestFlags(asking, silent bool) (flags session.Flags) {
	if asking {
		flags |= session.AskingOnce
	}
	if silent {
		flags |= session.ReplySkip
	}
	return flags
}

// wait stops the client's later requests until endWait. On the client's loop, like the next two.
func (c *client) wait(p pending, why waitReason) {
	if why == forRetry && c.waitsFor == forRetry { // a pause in the suspension would start another round
		return
	}
	c.endWait()
	c.pending, c.waitsFor = p, why
	c.updateCost()
	if why == forRetry {
		c.conn.Suspend()
		return
	}
	c.conn.Pause()
	c.sess.Set(session.Blocked)
	c.d.Stats.Blocked.Add(1)
}

// endWait undoes wait, if that is in effect.
func (c *client) endWait() {
	why := c.waitsFor
	c.pending, c.waitsFor = pending{}, notWaiting
	switch why {
	case notWaiting:
	case forRetry:
		_ = c.conn.Unsuspend() // the request has had no effect that could be in doubt
	case atBarrier:
		c.sess.Clear(session.Blocked)
		c.d.Stats.Blocked.Add(-1)
		c.endWindowWait()
		c.conn.UnlimitInput()
		c.conn.Resume()
	}
}

// resume runs a request again, which may wait once more. REQUIRES: called inside a function given to the connection's Do.
func (c *client) resume(p pending) {
	if c.conn.Closing() { // it stays open only for the earlier replies
		c.cancelWait()
		return
	}
	w := c.w
	w.enterRound(c.conn.Loop())
	c.sess.Set(p.flags)
	c.out.Proto = c.sess.Proto()
	p.resumed = true
	w.client, w.request, w.ended = c, p, 0
	before := c.sess.Account()
	if w.serve(c, p.argv) != postponed {
		c.endWait()
	}
	c.updateLoginLimits(before)
	w.request = pending{}
	w.holdReply(c)
	if c.waitsFor != forRetry { // that wait has counted the request once
		c.updateCost()
	}
}

// cancelWait drops the waiting request, if there is one.
func (c *client) cancelWait() {
	if c.waitsFor == atBarrier {
		c.d.barrier.Dequeue(&c.waiter)
	}
	c.endWait()
}

// mayPostpone reports whether the running command can wait at the barrier. A woken one must first return to its client's loop.
func (w *worker) mayPostpone(c *client) bool { return c.policy.mayWait && !w.waker.Rerunning() }

// await reports whether the barrier delays a command, and then postpones it. Without mayPostpone, the caller must retry by itself.
func (w *worker) await(c *client, argv [][]byte, p *barrier.Probe) bool {
	if !w.mayPostpone(c) {
		return c.policy.checked && w.d.barrier.Blocks(p)
	}
	delay, delayed := w.d.barrier.Check(p, &c.waiter)
	if !delayed {
		return false
	}
	c.hook().Postponed(delay.Held)
	c.wait(w.keep(c, argv), atBarrier)           // the retry may be posted already, but it runs on this goroutine
	if delay.Backpressure || c.hook().IsLink() { // the requests of a link's many clients must not reach the query buffer limit
		c.conn.LimitInput()
	}
	return true
}

// barrierClient implements barrier.Client.
type barrierClient struct{ *client }

func (c barrierClient) Retry(ignoreHolds bool) {
	c.conn.Do(func() {
		if c.waitsFor == atBarrier {
			c.pending.ignoreHolds = ignoreHolds
			c.resume(c.pending)
		}
	})
}

func (c barrierClient) Post(f func())          { c.conn.Post(f) }
func (c barrierClient) AfterPipeline(f func()) { afterPipeline(c.client, maxSentinelRounds, f) }

// maxSentinelRounds bounds the event loop rounds for which paused clients wait for a Sentinel's pipeline.
const maxSentinelRounds = 64

// afterPipeline calls done on c's loop once c has executed its buffered requests, cannot execute them, or has had that many rounds.
func afterPipeline(c *client, rounds int, done func()) {
	c.conn.Post(func() {
		if rounds == 0 || c.conn.Closing() || c.conn.Paused() || c.conn.Numbers().Qbuf == 0 {
			done()
			return
		}
		afterPipeline(c, rounds-1, done)
	})
}
