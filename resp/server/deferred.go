package server

import (
	"math/rand/v2"

	"github.com/sextantdb/sextant/resp"
)

// This file supports a handler that replies after Command has returned, while it goes on accepting requests.

// deferred is the state of such a connection. Owned by the loop.
type deferred struct {
	owed      bool       // see SetOwed
	halfClose bool       // the input has ended, and the connection stays open for the replies; see endInput
	malformed resp.Error // a protocol error to report after the owed replies
	drained   func()     // see OnDrained
	noRecant  bool       // see CloseOnDoubt
	readAhead int        // see ReadAhead
	lingers   bool       // see Linger
}

// Write appends b to the output, behind earlier pushes and subject to the output limit. It may be called anywhere on the loop.
func (c *Conn) Write(b []byte) {
	if c.gone {
		return
	}
	l := c.loop
	if c.duePushes() {
		c.takePushes()
	}
	l.acquireOutput(c)
	if c.busy() || c.shared || !l.srv.settings.Load().limitsReplies(c.Class()) {
		c.Out.Raw(b)
	} else {
		c.beginReply()
		c.Out.Raw(b)
		c.endReply()
	}
	l.markDirty(c)
}

// WriteShared is Write without a copy. b must never change. The output limits apply at the end of the round.
func (c *Conn) WriteShared(b []byte) {
	if c.gone || c.busy() { // a running command may still refer to positions in Out
		c.Write(b)
		return
	}
	if c.duePushes() {
		c.takePushes()
	}
	c.toQueue()
	c.enqueue(c.sharedChunk(b))
	c.loop.acquireOutput(c)
	c.loop.markDirty(c)
}

// SetOwed says whether the handler owes replies that will come in bounded time. Until they are written, the end of the client's
// input and a protocol error do not close the connection, and it is not idle. On the loop.
func (c *Conn) SetOwed(on bool) {
	c.owed = on
	if on {
		return
	}
	c.rereadEnd()
	if c.malformed != "" && !c.Closing() {
		c.Write([]byte("-" + c.malformed + "\r\n"))
		c.closeAfterReply(ErrProtocol)
	}
}

// MoreInput reports whether input follows the running request. REQUIRES: called inside Handler.Command.
func (c *Conn) MoreInput() bool { return c.curUsed < len(c.cur) }

// OnDrained calls f once, on the loop, when all output has been sent. REQUIRES: Pending is not 0.
func (c *Conn) OnDrained(f func()) { c.drained = f }

// lingerMs is how long a lingering connection stays open without traffic. A frozen or unreachable peer never closes its side.
const lingerMs = 2000

// Linger is CloseAfterReply, but discards input until the peer closes its side, is silent for lingerMs, or the server stops. Closing
// a socket that still receives input resets it, which destroys the replies in transit. On the loop.
func (c *Conn) Linger() {
	c.lingers = true
	c.UnlimitInput()
	c.CloseAfterReply()
}

// CloseOnDoubt closes the connection if a held reply fails, instead of replacing that reply. On the loop.
func (c *Conn) CloseOnDoubt() { c.noRecant = true }

// Endpoint reports whether the client connected to one of the endpoint or reader ports of Options. Any goroutine.
func (c *Conn) Endpoint() bool { return c.endpoint }

// setEndpoint must precede any use of the id. The ids of endpoint clients start at a random number, so that they differ between
// nodes. They stay below 2^53, which JavaScript clients can represent.
func (c *Conn) setEndpoint(on bool) {
	c.endpoint = on
	if on {
		base := &c.loop.srv.endpointIDs
		base.CompareAndSwap(0, 1<<48+rand.Uint64N(1<<52))
		c.id += base.Load()
	}
}
