package server

import "github.com/sextantdb/sextant/resp/internal/budget"

// This file charges connections to the budget of working memory, and applies its backpressure to their sockets.

const (
	// idleBuffers is what a connection may keep between requests. It counts as part of the connection.
	idleBuffers = 2 * keptInput

	// While the budget is exhausted, a client with a large transfer is closed after stalledMs without traffic, or after laggingMs.
	stalledMs = 5_000
	laggingMs = 30_000
)

// budgeter is a Handler that limits working memory.
type budgeter interface{ Budget() *budget.Budget }

// budgeted is a connection's use of the budget. Owned by the loop.
type budgeted struct {
	charges     budget.Account
	stateCost   int64 // see SetStateCost
	lent        int   // the part of queueCap that is borrowed
	waits       int   // calls of AwaitMemory that have not ended
	lagSinceMs  int64 // see checkLag; 0 if it does not lag
	uploading   bool  // the input buffer has grown for a large request that has not run yet
	awaitsInput bool  // the socket is not read until the input buffer may grow
	draining    bool  // see mustDrain
}

// SetStateCost says how much of the next SetCost is state, such as watched keys, and not working memory. On the loop.
func (c *Conn) SetStateCost(bytes int64) { c.stateCost = bytes }

// charge records that c takes memory bytes, including borrowed ones.
func (c *Conn) charge(memory int64) {
	var u budget.Usage
	large := c.uploading && memory > 0
	if u.State = memory; memory > baseBytes+idleBuffers {
		handler := c.extra.Load() - c.stateCost
		u.State, u.Lent = c.memory(0)-handler, int64(c.lent)
		if u.Working = max(memory-u.State-u.Lent, 0); u.Working <= idleBuffers {
			u.State, u.Working = u.State+u.Working, 0
		}
		pushed := c.unsentPushes.Load()
		u.Pushed = min(pushed, u.Working)
		large = large || int64(c.Pending())-pushed+handler >= budget.Large
	}
	b := c.loop.srv.budget
	b.Charge(&c.charges, u)
	b.SetLarge(&c.charges, large && !c.shared && c.waits == 0)
}

// chargeIfLarge counts large buffers before the round ends, because the next client's turn depends on them.
func (c *Conn) chargeIfLarge() {
	if c.Out.Len()+cap(c.in) >= budget.Large {
		c.queueFull()
		c.chargeNow()
	}
}

func (c *Conn) chargeNow() {
	if c.gone || c.Doomed() || c.Class() == ClassReplica || !c.loop.srv.settings.Load().counts() {
		c.charge(0)
		return
	}
	c.charge(c.memory(int64(cap(c.in)+c.queueCap+c.Out.Cap()) + max(c.pushedBytes(), c.pushCap.Load())))
}

// LacksMemory reports whether the client must AwaitMemory before it gets a large buffer. On the loop.
func (c *Conn) LacksMemory() bool { return !c.shared && c.loop.srv.budget.MustWait(&c.charges) }

// AwaitMemory is Do, but f runs when it is the client's turn to use working memory. On the loop.
func (c *Conn) AwaitMemory(f func()) {
	b := c.loop.srv.budget
	c.waits++
	c.loop.markDirty(c) // the end of the round counts what the client has given up
	b.Wait(&c.charges, func() {
		c.loop.Post(func() {
			c.waits--
			c.lagSinceMs = 0
			c.DoNow(f)
			b.Resumed()
			c.chargeNow() // returns the overdraft if f did not need it
		})
	})
}

// reserveInput makes room in c.in for a read. It reports false if the client must wait for that.
func (l *Loop) reserveInput(c *Conn) bool {
	need := c.parser.Need()
	large := max(len(c.in), need) > budget.Large
	if !large || hasRoom(c.in, need) || !c.LacksMemory() {
		c.in, c.uploading = l.growInput(c.in, need), large
		return true
	}
	c.awaitsInput = true
	c.watchReadable(false)
	c.AwaitMemory(func() {
		c.awaitsInput, c.uploading = false, len(c.in) > 0
		c.lastMs.Store(l.NowMs)
		c.resumeReading()
	})
	return false
}

// mustDrain reports whether c's buffered input waits until the client has read its replies. A client may write a whole pipeline
// before it reads, so the socket is still read, and the requests run once they take more memory than the replies.
func (c *Conn) mustDrain(input int) bool {
	return c.Pending() >= max(budget.Large, input) && !c.shared && c.Class() == ClassNormal && c.loop.srv.budget.Exceeded()
}

// reviewDrain resumes a client that waits because of mustDrain, if it may continue.
func (l *Loop) reviewDrain(c *Conn) {
	if c.draining && !c.mustDrain(len(c.in)) {
		c.draining = false
		c.SetOwed(c.owed) // reads the end of the input again
		l.makeReady(c)
	}
}

// checkLag closes a client whose slow transfer keeps the budget exhausted. One that is not at fault, or may not be closed, only
// loses the overdraft.
func (l *Loop) checkLag(c *Conn) {
	b := l.srv.budget
	l.reviewDrain(c)
	slow := c.waits == 0 && (c.wantsWrite || c.uploading && c.paused == 0)
	if !slow && !b.Holds(&c.charges) || !b.Exhausted() {
		c.lagSinceMs = 0
		return
	}
	if c.lagSinceMs == 0 {
		c.lagSinceMs = l.NowMs
	}
	switch {
	case l.NowMs-max(c.lagSinceMs, c.lastMs.Load()) < stalledMs && l.NowMs-c.lagSinceMs < laggingMs:
	case slow && c.closable() && b.Frees(&c.charges):
		l.srv.Stats.Evicted.Inc()
		l.limitHit(c, ErrEvicted, c.Memory(), b.Limit())
		c.charge(0)
	default:
		b.SetLarge(&c.charges, false)
	}
}
