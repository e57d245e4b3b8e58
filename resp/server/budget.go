package server

import (
	"bytes"
	"cmp"
	"slices"
	"sync/atomic"
	"unsafe"
	"weak"

	"github.com/sextantdb/sextant/resp/internal/budget"
)

// This file charges connections to the budget of working memory, and applies its backpressure to their sockets.

const (
	// idleBuffers is what a connection may keep between requests. It counts as part of the connection.
	idleBuffers = 2 * keptInput

	// stalledMs is how long a transfer must make no progress before its client may be closed for others.
	stalledMs = 5_000
	probeMs   = 1_000 // without progress, after which checkStall tries to send
)

// budgeted is a connection's use of the budget. Owned by the loop, unless a field is atomic.
type budgeted struct {
	charges     budget.Account
	stateCost   int64 // see SetStateCost
	lent        int   // the part of queueCap that refers to stored values
	inBlocks    int   // the part of queueCap that refers to shared messages
	waits       int   // calls of AwaitMemoryFor that have not ended
	keptUntil   int64 // the stream position behind the replies that KeepReply protects
	progress    int64 // the bytes that the transfer had reached at progressMs
	progressMs  int64 // see checkStall; 0 without a transfer
	uploading   bool  // the input buffer has grown for a large request that has not run yet
	awaitsInput bool  // the socket is not read until the input buffer may grow
	draining    bool  // see mustDrain

	keepsReply   atomic.Bool  // the socket is full, and a reply that KeepReply protects is unsent; written by the loop
	stalledBytes atomic.Int64 // what closing it would free, or 0 if that is not allowed; written by the loop
}

// SetStateCost says how much of the next SetCost is state, such as watched keys, and not working memory. On the loop.
func (c *Conn) SetStateCost(bytes int64) { c.stateCost = bytes }

// KeepReply protects the output so far from the budget, because it includes the reply to a write. Only the operator's limits may drop
// such a reply. Call it also when a write runs whose reply comes later. On the loop.
func (c *Conn) KeepReply() {
	c.keptUntil = c.position() + 1
	if c.wantsWrite {
		c.keepsReply.Store(true)
	}
}

func (c *Conn) hasKeptReply() bool { return c.sentTotal < c.keptUntil && (c.owed || c.Pending() > 0) }

// charge records that c takes memory bytes, including borrowed ones.
func (c *Conn) charge(memory int64) {
	var u budget.Usage
	active := c.uploading && memory > 0
	u.State = memory
	if memory > baseBytes+idleBuffers {
		handler := c.extra.Load() - c.stateCost
		u.State, u.Lent = c.memory(0)-handler, int64(c.lent)
		u.Working = max(memory-u.State-u.Lent-int64(c.inBlocks), 0)
		if u.Working <= idleBuffers {
			u.State, u.Working = u.State+u.Working, 0
		}
		queued := c.pushedBytes()
		replies := max(int64(c.Pending())-c.unsentPushes.Load(), 0)
		pushes := max(u.Working-replies-handler-int64(cap(c.in)), 0) // with the unused capacity of their buffers
		if unsent := c.unsentPushes.Load() + queued; unsent > 0 {
			notices := float64(min(c.ownNotices.Load(), unsent)) / float64(unsent)
			u.Notices = int64(notices * float64(pushes))
			if c.closable() {
				u.Pushed = pushes
			}
		}
		active = active || replies+handler >= budget.Small
	}
	b := c.loop.srv.budget
	b.Charge(&c.charges, u)
	b.SetActive(&c.charges, active && !c.shared && c.waits == 0)
}

// recentReplies remembers some arguments of WriteShared, indexed by their length, without keeping them alive. Owned by the loop.
type recentReplies [7]struct {
	first  weak.Pointer[byte]
	length int
}

// sharedChunk returns the chunk for WriteShared. The clients that read one value from another node get equal replies, and share them.
func (c *Conn) sharedChunk(reply []byte) chunk {
	if b := c.loop.srv.budget; len(reply) >= budget.Small && !c.shared && c.receiver == nil && b.Limited() {
		recent := &c.loop.recent[len(reply)%len(c.loop.recent)]
		first := recent.first.Value()
		if first != nil && recent.length == len(reply) && bytes.Equal(unsafe.Slice(first, len(reply)), reply) {
			equal, block := b.Share(budget.Topic{ID: uintptr(unsafe.Pointer(first)), Kind: budget.Reply}, unsafe.Slice(first, len(reply)))
			return chunk{equal, chunkMessages, block}
		}
		recent.first, recent.length = weak.Make(&reply[0]), len(reply)
	}
	return chunk{b: reply, kind: chunkShared}
}

// chargeIfLarge counts large buffers before the round ends, because the next client's turn depends on them.
func (c *Conn) chargeIfLarge() {
	if c.waits > 0 && !c.busy() { // Out still refers to the buffers of a discarded reply, and a round can discard many
		c.queueFull()
		if c.Pending() == 0 {
			c.loop.releaseOutput(c)
		}
	}
	if c.Out.Len()+cap(c.in) >= budget.Small {
		c.queueFull()
		c.chargeNow()
	}
}

func (c *Conn) chargeNow() {
	if c.gone || c.Doomed() || c.Class() == ClassReplica || !c.loop.srv.settings.Load().counts() {
		c.charge(0)
		return
	}
	buffers := cap(c.in) + c.queueCap + cap(c.queue)*int(unsafe.Sizeof(chunk{})) + c.Out.Cap()
	c.charge(c.memory(int64(buffers) + max(c.copiedPushBytes(), c.pushCap.Load())))
}

// LacksMemory reports whether the client must wait before it gets a buffer of a megabyte or more. On the loop.
func (c *Conn) LacksMemory() bool { return c.LacksMemoryFor(budget.Large) }

// LacksMemoryFor reports whether the client must wait before it gets a buffer of size bytes. On the loop.
func (c *Conn) LacksMemoryFor(size int64) bool {
	return !c.shared && c.loop.srv.budget.MustWait(&c.charges, size)
}

// AwaitMemoryFor is Do, but f runs when it is the client's turn to use size bytes of working memory. On the loop.
func (c *Conn) AwaitMemoryFor(size int64, f func()) {
	b := c.loop.srv.budget
	c.waits++
	c.loop.markDirty(c) // the end of the round counts what the client has given up
	b.Wait(&c.charges, size, c.loop.monoMs(), func() {
		c.loop.Post(func() {
			c.waits--
			c.progressMs = 0
			b.Resuming(&c.charges)
			c.DoNow(f)
			b.Resumed()
			c.chargeNow() // gives up the priority if f did not need it
		})
	})
}

// reserveInput makes room in c.in for a read. It reports false if the client must wait for that.
func (l *Loop) reserveInput(c *Conn) bool {
	need := c.parser.Need()
	size := max(len(c.in), need)
	if large := size > budget.Small; !large || hasRoom(c.in, need) || !c.LacksMemoryFor(int64(size)) {
		c.in, c.uploading = l.growInput(c.in, need), large
		return true
	}
	c.awaitsInput = true
	c.watchReadable(false)
	c.AwaitMemoryFor(int64(size), func() {
		c.awaitsInput, c.uploading = false, len(c.in) > 0
		c.lastMs.Store(l.monoMs())
		c.resumeReading()
	})
	return false
}

// mustDrain reports whether c's buffered input waits until the client has read its replies. A client may write a whole pipeline
// before it reads, so the socket is still read, and the requests run once they take more memory than the replies.
func (c *Conn) mustDrain(input int) bool {
	return c.Pending() >= max(budget.Small, input) && !c.shared && c.Class() == ClassNormal && c.loop.srv.budget.Exceeded()
}

// reviewDrain resumes a client that waits because of mustDrain, if it may continue.
func (l *Loop) reviewDrain(c *Conn) {
	if c.draining && !c.mustDrain(len(c.in)) {
		c.draining = false
		c.rereadEnd()
		l.makeReady(c)
	}
}

// checkStall notes whether c has stopped reading its output, or sending a large request. Such a client loses its priority if others
// wait for it, and closeStalled may choose it.
func (l *Loop) checkStall(c *Conn) {
	b := l.srv.budget
	l.reviewDrain(c)
	if c.progressMs != 0 && l.monoMs()-c.progressMs >= probeMs && c.wantsWrite && c.Pending() >= budget.Small && b.Limited() {
		// The poller waits until much of the kernel's buffer is free, which takes long if the client reads slowly.
		l.markDirty(c)
		if !l.send(c) {
			return
		}
	}
	progress := c.sentTotal
	if !c.wantsWrite {
		progress += int64(len(c.in))
	}
	transfers := c.wantsWrite || c.uploading && c.paused == 0 && c.waits == 0 && !c.yield.retrying
	switch {
	case !transfers && !b.Holds(&c.charges):
		c.progressMs = 0
	case c.progressMs == 0 || progress != c.progress:
		c.progress, c.progressMs = progress, l.monoMs()
	}
	if b.Waiting() > 0 && c.hasKeptReply() && !c.uploading { // its reply is outside the bound, and may take any time to read
		b.SetActive(&c.charges, false)
	}
	var holding int64
	if c.progressMs != 0 && l.monoMs()-c.progressMs >= stalledMs && b.Exhausted() {
		if b.Waiting() > 0 {
			b.SetActive(&c.charges, false)
		}
		n := b.Holding(&c.charges) + max(int64(c.inBlocks)-c.unsentPushes.Load(), 0)
		if transfers && c.closable() && !c.hasKeptReply() && n >= budget.Small {
			holding = n
		}
	}
	if c.stalledBytes.Load() != holding {
		c.stalledBytes.Store(holding)
	}
}

// closeStalled closes the stalled clients that hold the most, for as long as others wait in vain. Each loop closes its own.
func (l *Loop) closeStalled() {
	b := l.srv.budget
	if !b.Overdue(l.monoMs()) {
		return
	}
	var stalled []victim
	for _, c := range l.srv.Conns() {
		if n := c.stalledBytes.Load(); n > 0 && !c.Doomed() {
			stalled = append(stalled, victim{c, n})
		}
	}
	slices.SortStableFunc(stalled, func(a, b victim) int { return cmp.Compare(b.bytes, a.bytes) })
	for _, v := range stalled {
		switch c := v.c; {
		case !b.Overdue(l.monoMs()):
			return
		case !l.claim(c):
			other := c.Loop()
			other.Post(other.closeStalled)
			return
		default:
			l.checkStall(c)
			if c.stalledBytes.Load() > 0 && !c.Doomed() {
				l.srv.Stats.Evicted.Inc()
				l.limitHit(c, ErrEvicted, c.Memory(), b.Limit())
				c.charge(0)
			}
		}
	}
}
