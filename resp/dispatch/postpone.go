package dispatch

import (
	"github.com/sextantdb/sextant/resp/dispatch/internal/barrier"
	"github.com/sextantdb/sextant/resp/dispatch/internal/calls"
	"github.com/sextantdb/sextant/resp/session"
)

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
	// The retry may be posted already, but it runs on this goroutine.
	c.postponed, c.asking = calls.CloneArgv(argv), w.asking
	c.updateCost()
	c.conn.Pause()
	if delay.Backpressure || c.hook().IsLink() { // the requests of a link's many clients must not reach the query buffer limit
		c.conn.LimitInput()
	}
	c.sess.Set(session.Blocked)
	w.d.Stats.Blocked.Add(1)
	return true
}

// dropPostponed forgets the postponed command, if there is one. On the client's loop.
func (c *client) dropPostponed() {
	if c.postponed == nil {
		return
	}
	c.postponed, c.parkedUntil, c.prepared = nil, 0, nil
	c.w.d.Stats.Blocked.Add(-1)
	c.w.d.barrier.Dequeue(&c.waiter)
}

// retry runs a postponed call. On the client's loop.
func (c *client) retry() {
	w, argv := c.w, c.postponed
	if argv == nil {
		return
	}
	c.postponed = nil
	c.conn.UnlimitInput()
	if c.asking {
		c.sess.Set(session.AskingOnce)
	}
	c.sess.Clear(session.Blocked)
	w.d.Stats.Blocked.Add(-1)
	l := c.conn.Loop()
	w.enterRound(l)
	w.ended = 0
	c.out.Proto = c.sess.Proto()
	if w.serve(c, argv) != postponed {
		c.parkedUntil, c.prepared = 0, nil
	}
	w.holdReply(c)
	c.updateCost()
	c.conn.Resume()
}

// retryScan is retry for a scan whose holds have ended.
func (c *client) retryScan() {
	c.scanReleased = true
	c.retry()
	c.scanReleased = false
}

// cancelWait undoes await. On the client's loop.
func (c *client) cancelWait() {
	c.dropPostponed()
	c.sess.Clear(session.Blocked | session.AskingOnce)
	c.updateCost()
	c.conn.UnlimitInput()
	c.conn.Resume()
}

// barrierClient implements barrier.Client.
type barrierClient struct{ *client }

func (c barrierClient) Retry(ignoreHolds bool) {
	if ignoreHolds {
		c.conn.Do(c.retryScan)
	} else {
		c.conn.Do(c.retry)
	}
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
