package endpoint

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/endpoint/hangup"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/membership/refusal"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/server"
)

// link is a connection to a node. Replies come in the order of the requests, except that those of other batches may overtake a reply
// that waits for a commit. Owned by the loop.
type link struct {
	peer   *peer
	shared bool
	// forReads lets a replica serve its requests. It is set before the link opens.
	forReads bool
	// defers lets the node defer the replies that wait for a commit. It is set before the link opens.
	defers bool

	socket  *server.Conn // nil until it is attached
	login   []byte       // the requests that open the link
	logins  int          // their replies that are still to come
	retry   bool         // Transport.RetryLogin
	standIn standIn
	ready   bool
	closed  bool
	backlog []byte // requests that wait for the login
	remote  int64  // the link's client id on the node

	written   int64          // position behind the last request, where 0 is the end of the login
	sent      fifo[*request] // unanswered requests that are not in overtaken; the next reply belongs to the first
	overtaken fifo[*request] // unanswered requests whose replies the node has deferred
	batch     *conn          // whose batch the last request belongs to
	context   forwarding.LinkContext

	scripts       map[scriptID]uint64 // that were loaded over it, with script.serial
	checksScripts bool                // forwarding.LinkHasScripts applies to context

	scanner replyScanner
	partial partialReply
	arrival arrival

	pinnedBy *conn    // see conn.pin
	tracking tracking // as set up on the node
	watched  bool     // its session has watches
	retired  bool     // it must not return to the pool
	pooled   bool     // it is in peer.idle
	idleFrom int64    // its last use, on the loop's monotonic clock
}

// callState is the part of a request that a handler has sent. Owned by the loop.
type callState struct {
	conn    *conn
	task    *task
	admit   func(bytes int64) bool // see Call.Admit
	done    func(result)           // must not block; nil if the result is of no interest
	release bool                   // the link returns to the pool afterwards
	routed  bool                   // it is for the owner of a slot, and not for a node that the handler may do without
	parked  bool
	resume  []byte
	tie     *hangup.Tie // see request.tieToClient
}

func (p *peer) newLink(shared bool) *link {
	l := p.loop
	k := &link{peer: p, shared: shared, idleFrom: l.events.Mono}
	p.links[k] = struct{}{}
	l.e.Stats.Links.Add(1)
	l.needTick()
	if p.failure != "" && l.events.Mono < p.redialAt {
		reason := p.failure
		l.events.Post(func() { k.fail(reason) })
		return k
	}
	if p.skipsDial() {
		l.events.Post(func() { k.fail(errShardLost) })
		return k
	}
	node := *p.node
	l.e.running.Go(func() {
		ctx, cancel := context.WithTimeout(l.e.ctx, peers.DefaultTimeout)
		defer cancel()
		var err error
		if node.Myself {
			err = l.events.Pipe(ctx, k, func(c *server.Conn) {
				k.remote = int64(c.ID())
				l.e.disp.AcceptOwnLink(c)
			})
		} else {
			var t Transport
			if t, err = l.e.deps.Connect(ctx, &node); err == nil {
				k.retry = t.RetryLogin
				superseded := t.Superseded
				l.events.Post(func() { k.standIn.superseded = superseded })
				k.login, k.logins = loginRequests(t.Login, node.ID.String()) // the loop reads them after Attach
				err = l.events.Attach(ctx, t.Conn, t.TLS, k)
			}
		}
		if err != nil {
			l.events.Post(func() { k.refused("CLUSTERDOWN", err) })
		}
	})
	return k
}

func loginRequests(user peers.Credentials, id string) (requests []byte, n int) {
	if user != (peers.Credentials{}) {
		requests, n = resp.AppendCommandStrings(nil, user.Command()...), 1
	}
	return resp.AppendCommandStrings(requests, "CLUSTER", "FORWARD", strconv.Itoa(forwarding.LinkVersion), id), n + 1
}

// refused fails a link that could not be opened. The code decides whether its requests are retried.
func (k *link) refused(code string, err error) {
	if k.closed {
		return
	}
	k.reportOpenFailure()
	p := k.peer
	if p.failure == "" {
		p.loop.e.deps.LinkFailed(p.node, err)
	}
	p.failure = resp.Errorf("%s The endpoint cannot open a link to node %s: %v", code, p.node.ID, err)
	p.redialAt = p.loop.events.Mono + int64(redialAfter)
	k.fail(p.failure)
}

// Attached implements server.Receiver.
func (k *link) Attached(c *server.Conn) {
	k.socket = c
	startHeartbeat(c.FD(), k.peer.loop.e.deps.Settings().NodeTimeout)
	switch {
	case k.closed:
		c.Close(nil)
	case k.logins > 0:
		c.Write(k.login)
	default:
		k.open()
	}
}

func (k *link) open() {
	if k.hasAbandonedRequest() { // nothing has been sent, so the other requests are retried
		k.fail(errLinkLost)
		return
	}
	k.ready, k.peer.failure = true, ""
	origin := forwarding.LinkContext{Flags: forwarding.LinkAsNode, Addr: forwarding.LinkFromNode, Name: k.peer.loop.view.Self.String()}
	introduction := origin.Append(nil)
	if k.forReads {
		introduction = (&forwarding.LinkContext{Flags: forwarding.LinkAsNode, Addr: forwarding.LinkForReads}).Append(introduction)
	}
	if k.defers {
		introduction = (&forwarding.LinkContext{Flags: forwarding.LinkAsNode, Addr: forwarding.LinkDefers}).Append(introduction)
	}
	k.socket.Write(introduction)
	k.login = append(k.login, introduction...)
	write(k.socket, k.backlog)
	k.backlog = nil
	k.tieWhenWritten()
}

func (k *link) loginReplied(reply Reply) {
	k.logins--
	switch reason, failed := errors.AsType[resp.Error](reply.Err()); {
	case failed && k.logins > 0 && reason.Code() == "ERR":
		// The node has no password. If it needs one after all, the next reply says so.
	case failed && (refusal.Login.Has(reason.Code()) || reason == resp.ErrMaxClientsBus):
		k.refused("CLUSTERDOWN", reason)
	case failed && k.retry && reason.Code() != "ERR":
		k.refused("CLUSTERDOWN", reason)
	case failed:
		k.refused("ERR", reason)
	case k.logins == 0:
		k.remote = reply.Value().Int
		k.open()
	}
}

func (k *link) write(b []byte) {
	k.written += int64(len(b))
	if k.ready {
		k.socket.Write(b)
	} else {
		k.backlog = append(k.backlog, b...)
	}
}

func (k *link) writeContext(x *forwarding.LinkContext) {
	l := k.peer.loop
	l.scratch = x.Append(l.scratch[:0])
	k.write(l.scratch)
	k.context = *x
	k.checksScripts = false
}

// writeContextFor writes the context of a request, behind the marks that apply to it.
func (k *link) writeContextFor(r *request, x *forwarding.LinkContext) {
	if r.mayLackScripts() {
		k.writeMark(forwarding.LinkHasScripts, x)
	}
	if c := r.client(); c != nil && c.reader != nil && !k.forReads {
		k.writeMark(forwarding.LinkFromReader, x)
	}
	k.writeContext(x)
	k.checksScripts = r.mayLackScripts()
}

// writeMark writes a context with a special address, which belongs to the same batch as x.
func (k *link) writeMark(addr string, x *forwarding.LinkContext) {
	mark := *x
	mark.Addr = addr
	k.writeContext(&mark)
}

// send sends a request that starts a batch.
func (k *link) send(r *request, x *forwarding.LinkContext) {
	if k.closed { // only a handler can hold a closed link
		r.call.finish(k, result{reason: errLinkLost})
		return
	}
	k.batch = r.conn
	k.load(r)
	k.writeContextFor(r, x)
	k.append(r)
}

// extend sends a request that must not run unless the previous one has.
func (k *link) extend(r *request, x *forwarding.LinkContext) {
	k.load(r)
	differs := (x.Flags^k.context.Flags)&^forwarding.LinkChained != 0 || x.Login != k.context.Login || r.mayLackScripts() && !k.checksScripts
	if differs || x.Flags&(forwarding.LinkMulti|forwarding.LinkSlot) != 0 {
		x.Flags |= forwarding.LinkChained
		k.writeContextFor(r, x)
	}
	k.append(r)
}

func (k *link) append(r *request) {
	if k.ready {
		k.written += int64(len(r.raw))
		write(k.socket, r.raw)
	} else {
		k.write(r.raw)
	}
	r.link, r.end = k, k.written
	k.sent.push(r)
	if k != k.peer.byLane[laneProbes] {
		k.peer.loop.forwarded++
	}
}

// Receive implements server.Receiver.
func (k *link) Receive(in []byte) (used int) {
	for used < len(in) && !k.closed {
		n, complete, err := k.scanner.scan(in[used:])
		if err != nil {
			k.close()
			break
		}
		reply := in[used : used+n]
		used += n
		if k.discards(reply, complete) {
			if !complete {
				break
			}
			continue
		}
		if !complete {
			k.partial.add(reply, k.scanner.skip)
			k.socket.SetCost(max(k.partial.bytes-k.arrival.admitted, 0), true)
			break
		}
		res := result{reply: reply}
		if len(k.partial.pieces) > 0 {
			k.partial.add(reply, 0)
			res = k.partial.take(k.sent.len() > 0 && k.sent.at(0).call == nil)
			k.socket.SetCost(0, true)
		}
		k.replied(res)
	}
	k.idleFrom = k.peer.loop.events.Mono
	k.peer.loop.publishStats()
	return used
}

// replied handles one value. Unless it is owned, it is valid until replied returns.
func (k *link) replied(res result) {
	reply := res.reply
	switch {
	case !k.ready:
		k.loginReplied(reply)
	case reply[0] == byte(resp.KindPush):
		k.pushed(reply.Value().Elems)
	case reply[0] == forwarding.LinkDeferred:
		k.deferReplies(reply)
	case reply[0] == forwarding.LinkResumed:
		k.resumeReply()
	case reply[0] == forwarding.LinkDeclined:
		if reason := resp.Error(reply[1 : len(reply)-2]); reason == forwarding.LinkClosing {
			k.fail(reason)
		} else {
			k.complete(result{reason: reason})
		}
	case reply[0] == forwarding.LinkOverflow:
		k.retired = true // what was too long may be the push of a request that is still blocked
		k.complete(result{reason: resp.Error(reply[1 : len(reply)-2]), lost: true})
	case k.sent.len() > 0 && k.sent.at(0).overflows(res.size()):
		k.complete(discardedReply)
	default:
		k.complete(res)
	}
}

// deferReplies handles a line of forwarding.LinkDeferred.
func (k *link) deferReplies(line []byte) {
	n, err := strconv.Atoi(string(line[1 : len(line)-2]))
	if err != nil || n > k.sent.len() {
		k.close()
		return
	}
	for range n {
		k.overtaken.push(k.sent.pop())
	}
}

// resumeReply handles forwarding.LinkResumed.
func (k *link) resumeReply() {
	if k.overtaken.len() == 0 {
		k.close()
		return
	}
	k.sent.pushFront(k.overtaken.pop())
}

func (k *link) hasUnanswered() bool { return k.sent.len()+k.overtaken.len() > 0 }

// loseOvertaken ends the requests whose replies will not come, although they have run.
func (k *link) loseOvertaken() {
	for k.overtaken.len() > 0 {
		k.overtaken.pop().complete(k, result{reason: errLinkLost, lost: true})
	}
}

func (k *link) complete(res result) {
	if k.sent.len() == 0 {
		k.close()
		return
	}
	k.sent.pop().complete(k, res)
}

func (r *request) complete(k *link, res result) {
	r.noteOutcome(k, res)
	switch c := r.client(); {
	case c == nil || r.call != nil && !r.call.routed:
	case res.reply == nil:
		c.noteFailure(k.peer.node, res.reason)
	case c.reader != nil:
		c.loop.countRead(k.peer)
	}
	r.link = nil
	if r.call != nil {
		r.call.finish(k, res)
	} else if r.part != nil {
		r.part.completed(res)
	} else {
		r.conn.completed(r, k, res)
	}
}

func (s *callState) finish(k *link, res result) {
	if s.tie != nil && k.peer.loop.e.hangups.Untie(s.tie) {
		defer k.close() // it can send nothing more
		k.retired = true
		if res.lost && !s.conn.closed { // the owner has dropped the command of a client that has left
			s.conn.hangUp()
		}
	}
	if s.task != nil {
		s.task.parked = slices.DeleteFunc(s.task.parked, func(other *link) bool { return other == k })
		s.task.received(res)
	}
	if s.task != nil && k.tracking.on && res.reply != nil {
		s.task.hasValues = s.task.unit.Multi || s.task.blocks
	}
	if s.release {
		k.release()
	}
	if s.done != nil {
		if !res.owned {
			res.reply = bytes.Clone(res.reply)
		}
		res.link, res.parked, res.resume = k, s.parked, s.resume
		s.done(res)
	} else if res.reply.Err() != nil {
		k.close() // its session is not in the state that the client needs
	}
}

func (k *link) pushed(words []resp.Value) {
	switch {
	case len(words) == 2 && words[0].Text() == "invalidate" && k.pinnedBy != nil:
		var keys [][]byte
		for _, key := range words[1].Elems {
			keys = append(keys, key.Str)
		}
		k.pinnedBy.invalidate(keys)
	case len(words) == 1 && words[0].Text() == forwarding.LinkPublished && k.sent.len() > 0:
		if r := k.sent.at(0); r.conn != nil {
			r.conn.notePublish(k.peer.node.ID)
		} else if r.call != nil && r.call.conn != nil {
			r.call.conn.notePublish(k.peer.node.ID)
		}
	case len(words) > 0 && words[0].Text() == forwarding.LinkParked && k.sent.len() > 0 && k.sent.at(0).call != nil:
		s := k.sent.at(0).call
		s.parked = true
		if len(words) > 1 {
			s.resume = resp.AppendCommandStrings(nil, resp.Value{Elems: words[1:]}.Texts()...)
		}
		if s.conn != nil {
			s.conn.parkedOn(s.task, k)
		}
	}
}

// Closed implements server.Receiver.
func (k *link) Closed(why error) {
	if !k.ready {
		k.refused("CLUSTERDOWN", why)
	}
	k.close()
}

// close closes the link. The requests that may have reached the node are lost.
func (k *link) close() {
	if !k.shut() {
		return
	}
	var accepted int64
	if k.ready {
		accepted = k.socket.Sent() - int64(len(k.login))
	}
	k.loseOvertaken()
	for k.sent.len() > 0 {
		r := k.sent.pop()
		r.complete(k, result{reason: errLinkLost, lost: k.ready && (r.end <= accepted || k.socket.TLS())})
	}
}

// fail closes a link on which no unanswered request has run.
func (k *link) fail(reason resp.Error) {
	if !k.shut() {
		return
	}
	k.loseOvertaken()
	for k.sent.len() > 0 {
		k.sent.pop().complete(k, result{reason: reason})
	}
}

// shut takes the link out of use, and reports whether it was open. Nothing more is sent after it.
func (k *link) shut() bool {
	if k.closed {
		return false
	}
	k.closed, k.backlog, k.batch = true, nil, nil
	if k.socket != nil {
		k.socket.Close(nil)
	}
	k.peer.forget(k)
	if c := k.pinnedBy; c != nil {
		c.pinLost(k)
	}
	return true
}

// release returns a dedicated link to the pool.
func (k *link) release() {
	p := k.peer
	switch {
	case k.closed:
	case k.sent.len() > 0 || k.tracking.on || k.retired || k.standIn.replaced || len(p.idle) >= maxIdleLinks:
		k.close()
	default:
		k.pooled, k.idleFrom = true, p.loop.events.Mono
		p.idle = append(p.idle, k)
	}
}
