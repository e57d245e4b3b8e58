// Package forwarding is the dispatcher's side of the cluster endpoint. An entry node passes the requests of an endpoint client to a
// Forwarder, which sends them over a link to the owner of their slot. This package has the link protocol, the receiving end of a link,
// and the Hook through which both kinds of connection change the request path. It reaches that path through a Path.
package forwarding

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// Forwarder handles the requests of one endpoint client. Its methods run on the client's loop.
type Forwarder interface {
	// Request handles one request. argv is valid until it returns.
	Request(argv [][]byte)
	// Unblock implements CLIENT UNBLOCK after Entry.SetBlocked.
	Unblock(withError bool)
	// Closed is the last call.
	Closed()
}

// Path is the interface through which a Hook runs the requests of its connection in the dispatcher.
type Path interface {
	// Serve runs a request, and reports whether the barrier has postponed it.
	Serve(argv [][]byte) (postponed bool)
	// Took returns the duration of the last command in nanoseconds.
	Took() int64
	// Need returns the offset that the reply of the running request must wait for, or 0, and whether the request has had no effect.
	Need() (offset int64, read bool)
	// ForgetNeed says that the caller delays that reply instead of the dispatcher.
	ForgetNeed()
	// UpdateCost reports that Hook.Bytes has changed.
	UpdateCost()
	// CancelWait drops the postponed request.
	CancelWait()
	// Discard ends the open transaction and the watches.
	Discard()
	// Unwatch ends the watches.
	Unwatch()
	// AdmitQueued checks and counts a command for the open transaction, but ignores the gates and the routes.
	AdmitQueued(argv [][]byte) (*command.Command, resp.Error)
	// Version returns the reply to AppendVersionRequest, unless the node cannot give one or the request has yielded for its stripes.
	Version(slots []slot.Slot) (version uint32, ok, yielded bool)
}

// Hook is the state of an endpoint client or of a link. It is owned by the connection's event loop, unless a method says otherwise.
// A node declines a request that it cannot run now. That reply proves that the request had no effect, so the entry node may resend it.
//
// An ordinary client has the nil Hook, which leaves the request path unchanged. Only Open, Serve, TryServe, Unblock, SetBytes, Origin,
// SetAnyCopy, Done, DeclineRest and Published need a Hook that is not nil.
type Hook struct {
	// Immutable from the first request on.
	conn      *server.Conn
	sess      *session.Session
	forwarder Forwarder    // nil for a link
	link      *inboundLink // nil for an endpoint client

	context  LinkContext // of the next request; zero for an endpoint client
	declines bool        // a request that cannot run here now is declined instead of refused
	declined bool        // one has been, so the rest of its batch must not run
	held     bool        // the last postponed request waited for a held slot
	anyCopy  bool        // see AnyCopy
	bytes    int64       // see Bytes
}

// NewEntry turns a connection into an endpoint client. The caller must pass the Hook to Open before the first request.
func NewEntry(conn *server.Conn, s *session.Session) *Hook {
	s.SetEndpoint(true)
	return &Hook{conn: conn, sess: s}
}

// Open gives an endpoint client its Forwarder.
func (h *Hook) Open(f Forwarder) { h.forwarder = f }

// Serve handles one request of the connection.
func (h *Hook) Serve(p Path, argv [][]byte) {
	if h.link != nil {
		h.serveLink(p, argv)
	} else {
		h.forwarder.Request(argv)
	}
}

// TryServe runs a request of an endpoint client if this node can do so at once. Otherwise it has no effect and returns false.
func (h *Hook) TryServe(p Path, argv [][]byte) bool {
	mark, skip := h.conn.Out.Len(), h.sess.Any(session.ReplySkip)
	h.declines, h.declined = true, false
	h.serveOrDecline(p, argv)
	h.declines = false
	if h.declined {
		calls.DiscardReply(&h.conn.Out, mark)
		if skip {
			h.sess.Set(session.ReplySkip)
		}
	}
	return !h.declined
}

// SetAnyCopy sets AnyCopy for the next requests of an endpoint client.
func (h *Hook) SetAnyCopy(on bool) { h.anyCopy = on }

// AnyCopy reports whether the request is a read of the reader port that a replica may serve.
func (h *Hook) AnyCopy() bool { return h != nil && h.anyCopy }

// ForReader reports whether a link is serving a client of the reader port.
func (h *Hook) ForReader() bool { return h.IsLink() && (h.anyCopy || h.link.reader) }

// serveOrDecline runs a request that must not wait, because requests of other clients may be behind it.
func (h *Hook) serveOrDecline(p Path, argv [][]byte) {
	if !p.Serve(argv) {
		return
	}
	p.CancelWait()
	p.Discard()
	if h.held && h.context.Flags&LinkReportHolds != 0 {
		h.Decline(LinkHeld)
	} else {
		h.Decline(LinkMustWait)
	}
}

// Unblock passes CLIENT UNBLOCK to the Forwarder of an endpoint client.
func (h *Hook) Unblock(withError bool) { h.forwarder.Unblock(withError) }

// SetBytes records the memory that the Forwarder holds for the client.
func (h *Hook) SetBytes(n int64) { h.bytes = n }

// Origin returns the id of the entry node that has opened a link, or "" if it has not given one.
func (h *Hook) Origin() string { return h.link.origin }

// Done is closed with the connection of a link. Any goroutine.
func (h *Hook) Done() <-chan struct{} { return h.link.closed }

// DeclineRest ends a link. REQUIRES: none of the requests without a reply has had an effect. A deferred reply counts as a reply.
func (h *Hook) DeclineRest() {
	h.link.deferral.restore()
	writeDeclined(&h.conn.Out, LinkClosing)
	h.conn.Linger()
}

// Published tells the entry node that the running script publishes a message. REQUIRES: the script's reply has not begun.
func (h *Hook) Published() { h.conn.Out.RawString(">1\r\n+" + LinkPublished + "\r\n") }

// IsLink reports whether the connection carries the requests of many clients of an entry node. Any goroutine.
func (h *Hook) IsLink() bool { return h != nil && h.link != nil }

// IsEntry reports whether the connection is that of an endpoint client. Any goroutine.
func (h *Hook) IsEntry() bool { return h != nil && h.link == nil }

// ForClient reports whether the next request is that of an endpoint client, and not of a node. Any goroutine.
func (h *Hook) ForClient() bool { return h != nil && h.sess.Endpoint() }

// Closed ends the Hook of a connection that has been closed.
func (h *Hook) Closed() {
	if h.IsLink() {
		close(h.link.closed)
	} else if h != nil {
		h.forwarder.Closed()
	}
}

// Bytes returns the argument of SetBytes, or the memory of a link's deferred replies.
func (h *Hook) Bytes() int64 {
	if h == nil {
		return 0
	}
	return h.bytes
}

// ClientAddr returns the address of the endpoint client that a link is serving, or "".
func (h *Hook) ClientAddr() string {
	if !h.IsLink() {
		return ""
	}
	return string(h.link.addr)
}

// LoadsEvictable reports whether the running SCRIPT LOAD stands for the EVAL of an endpoint client.
func (h *Hook) LoadsEvictable() bool { return h.IsLink() && h.link.mark == markEvictable }

// ClientName returns the name of the endpoint client that a link is serving. ok is false for other connections.
func (h *Hook) ClientName() (name string, ok bool) {
	if !h.IsLink() {
		return "", false
	}
	return string(h.link.name), true
}

// DefaultSlot returns the slot that routes a command without keys, if there is one.
func (h *Hook) DefaultSlot(cmd *command.Command) (slot.Slot, bool) {
	if h == nil {
		return 0, false
	}
	return h.context.Slot, h.context.Flags&LinkSlot != 0 || cmd.Flags&command.RunsScript != 0 && h.ForClient()
}

// MaySpan reports whether the request may use any slots that this node owns.
func (h *Hook) MaySpan() bool { return h != nil && h.context.Flags&LinkSpan != 0 }

// ExceedsVersion reports whether a request uses a slot that the version request of its batch has left out.
func (h *Hook) ExceedsVersion(slots []slot.Slot) bool {
	return h.IsLink() && h.link.confined && slices.ContainsFunc(slots, func(s slot.Slot) bool { return !h.link.versioned.Has(s) })
}

// MayWait reports whether the request may suspend its connection.
func (h *Hook) MayWait() bool { return h == nil || h.context.Flags&LinkMayWait != 0 }

// Declines reports whether Decline accepts LinkMustWait.
func (h *Hook) Declines() bool { return h != nil && h.declines }

// Decline writes a retryable refusal in the form that the entry node recognizes, and reports whether it did.
func (h *Hook) Decline(err resp.Error) bool {
	if !h.Declines() || !retryable(err) && (!h.anyCopy || err.Code() != "BUSY") {
		return false
	}
	h.declined = true
	writeDeclined(&h.conn.Out, err)
	return true
}

// DeclineBlocked is Decline for a blocked command, whose reply goes to out. Any goroutine.
func (h *Hook) DeclineBlocked(out *resp.Writer, err resp.Error) bool {
	if !h.IsLink() || !retryable(err) {
		return false
	}
	writeDeclined(out, err)
	return true
}

// DeclineInterrupted replaces the output from mark on by DeclineRest if a link is being closed, and reports whether it did.
func (h *Hook) DeclineInterrupted(mark int) bool {
	if !h.IsLink() || !h.conn.Closing() {
		return false
	}
	calls.DiscardReply(&h.conn.Out, mark)
	h.DeclineRest()
	return true
}

// Postponed records that the barrier has delayed the request. held says that a transaction on one of its slots is the cause.
func (h *Hook) Postponed(held bool) {
	if h != nil {
		h.held = held
	}
}

// ClientLeft reports whether a blocking command that removes data must not run. That is so if its client's input has ended.
func (h *Hook) ClientLeft(flags command.Flags) bool {
	const pops = command.Blocking | command.Write
	ownsLink := h.IsLink() && h.MayWait()
	return ownsLink && flags&pops == pops && server.PeerClosed(h.conn)
}

// Parking subtracts the time that a retried command has already waited from its timeout.
func (h *Hook) Parking(p *command.Park) {
	if h == nil {
		return
	}
	if p.TimeoutMs > 0 {
		p.TimeoutMs = max(p.TimeoutMs-h.context.ElapsedMs, p.RetryMs+1)
	}
	h.context.ElapsedMs = 0
}

// Parked tells the entry node that a request waits for data. A read also passes the request that resumes it on another node:
// XREAD has replaced "$" by an id there, so that a retry misses no entry.
func (h *Hook) Parked(cmd *command.Command, resume [][]byte) {
	if !h.IsLink() {
		return
	}
	if cmd.Flags&command.Write != 0 {
		resume = nil
	}
	out := resp.NewWriter(nil, resp.RESP3)
	out.Push(1 + len(resume))
	out.BulkString(LinkParked)
	for _, word := range resume {
		out.Bulk(word)
	}
	h.conn.Out.Raw(out.Bytes())
}
