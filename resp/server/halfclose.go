package server

import (
	"errors"
	"io"
)

// A client may close its sending side and still read, as nc -N does, and the server cannot tell that from a disconnect. One rule
// therefore applies when the input ends: the requests that wait only for the server run, their replies are sent, and then the
// connection closes. A request that waits for anything else, such as a blocked command, is dropped with those behind it.

// These bound how long after its last request a client whose input has ended waits for held replies. Otherwise the clients that time out
// and reconnect while a disk hangs would use up maxclients.
const (
	heldAfterEndMs        = 10_000
	crowdedHeldAfterEndMs = 200
)

var errLeftNearMaxClients = errors.New("it has left, and its remaining requests are dropped because nearly all of maxclients are in use")

// endInput applies the rule. why is io.EOF, or the error of the socket.
func (c *Conn) endInput(why error) {
	c.reset = c.reset || why != io.EOF
	awaitsRequests := c.hasRequests() || c.owed && why == io.EOF
	awaitsReplies := c.Pending() > 0 && !c.reset && c.receiver == nil // the output of a Receiver consists of requests
	if !awaitsRequests && (!awaitsReplies || c.heldTooLong()) {
		c.Close(why)
		return
	}
	c.halfClose = true
	c.watchReadable(false)
	if !awaitsRequests {
		c.lingers = false
		c.closeAfterReply(why)
	}
}

// hasRequests reports whether requests that have been read are waiting for the server. They run even if the socket fails, so that timing does not
// decide what becomes of a pipeline whose client does not wait for the replies. The sender on a shared connection has given up on them.
func (c *Conn) hasRequests() bool {
	return (c.owed || c.ready || c.draining || c.heldBack) && !c.shared
}

// rereadEnd makes the loop call endInput again, because a reason for hasRequests has ended.
func (c *Conn) rereadEnd() {
	if c.halfClose {
		c.halfClose = false
		c.resumeReading()
	}
}

// heldTooLong reports whether the bound has passed. A shared connection always waits, because its reply may carry a popped element.
func (c *Conn) heldTooLong() bool {
	if len(c.holds) == 0 || c.shared {
		return false
	}
	waited := c.loop.monoMs() - c.lastMs.Load()
	return waited > heldAfterEndMs || waited > crowdedHeldAfterEndMs && c.loop.srv.crowded()
}

// crowded reports whether more than half of maxclients are in use. The rest is for clients that all reconnect at once, before the server
// has seen their old connections close.
func (s *Server) crowded() bool {
	limit := int64(s.settings.Load().MaxClients)
	return limit > 0 && 2*s.open.Load() > limit
}

// nearlyFull reports whether more than three quarters of maxclients are in use. The requests of a client that has left must then give
// way, because each can wait for a slow commit, and the node would soon refuse the clients that are still there.
func (s *Server) nearlyFull() bool {
	limit := int64(s.settings.Load().MaxClients)
	return limit > 0 && 4*s.open.Load() > 3*limit
}
