package endpoint

import (
	"context"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint/liveness"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/server"
)

// This file applies the decisions of liveness.Waiter about a client whose input has ended.

const errDropped resp.Error = "CLUSTERDOWN The client's input ended during an outage or a blocking command, so its remaining requests were dropped"

const (
	readAheadBytes = 16 << 20              // more than the default socket buffers of both ends
	deferralDelay  = 20 * time.Millisecond // neither the end of an outage nor the progress of the input has a signal
)

// inputEnded reports whether the client has closed its side. Where that decides, it also asks the kernel, because the loop may not
// have read that far.
func (c *conn) inputEnded() bool {
	return c.closed || c.socket.InputEnded() || c.wait.NeedsClient() && server.PeerClosed(c.socket)
}

// abandoned drops the oldest request if it needs its client and that client has left. REQUIRES: no attempt of it can take effect.
func (c *conn) abandoned() bool { return c.wait.Abandon(c.inputEnded()) }

// nextAction decides about the oldest request between two attempts, and carries out liveness.ReadAhead.
func (c *conn) nextAction() liveness.Action {
	e, now := c.loop.e, c.loop.now()
	retried := c.wait.Age(now)
	if c.task == nil && c.retry.attempts > 0 {
		retried = time.Since(c.retry.since)
	}
	in := liveness.Input{
		Now: now, Ended: c.inputEnded(), Throttled: c.socket.Throttled(), Buffered: c.socket.Numbers().Qbuf, InFlight: len(c.inFlight) > 0,
		Last: e.refusing.Load() || retried >= e.deps.Settings().RetryFor,
	}
	if in.Throttled && !in.InFlight {
		in.Outage = c.judgeWait(nil)
	}
	action := c.wait.Next(in)
	if action == liveness.ReadAhead {
		server.ReadAhead(c.socket, readAheadBytes)
	}
	return action
}

// mayResend applies nextAction to the pipeline.
func (c *conn) mayResend() bool {
	action := c.nextAction()
	if action == liveness.Drop {
		c.drop()
	} else if action != liveness.Send && len(c.inFlight) == 0 { // otherwise the next reply resumes the pipeline
		c.advanceAfter(deferralDelay)
	}
	return action == liveness.Send
}

// drop ends a departed client's requests. It lingers, because closing a socket with unread input would destroy the earlier replies.
// As on one server, a blocking command whose client has left gets no error.
func (c *conn) drop() {
	if c.wait.SawOutage() {
		c.loop.e.Stats.Dropped.Inc()
		c.socket.Write(errorReply(errDropped))
	}
	c.socket.Linger()
	c.hangUp()
}

// Abandoned reports whether ctx has ended, or the unit is dropped because its client has left. The handler must then start no further
// attempt, and return a resp.Error.
func (c *Client) Abandoned(ctx context.Context) bool {
	action := c.consult(ctx, func() liveness.Action {
		if c.conn.abandoned() {
			return liveness.Drop
		}
		return liveness.Send
	})
	return action == liveness.Drop || ctx.Err() != nil
}

// AwaitRetry reports whether another attempt may start. It waits until a throttled client is known to be present, so the caller must
// hold no slots. If ctx ends, it leaves the reaction to the caller.
func (c *Client) AwaitRetry(ctx context.Context) bool {
	for {
		action := c.consult(ctx, func() liveness.Action { return c.conn.nextAction() })
		if action == liveness.Send || action == liveness.Drop {
			return action == liveness.Send
		}
		time.Sleep(deferralDelay)
	}
}

// consult calls decide on the loop, unless the answer is certain to be liveness.Send. That is also the result if ctx ends.
func (c *Client) consult(ctx context.Context, decide func() liveness.Action) liveness.Action {
	if !c.watchful.Load() {
		return liveness.Send
	}
	done := make(chan liveness.Action, 1)
	c.loop.events.Post(func() {
		if c.conn.task == c.task {
			done <- decide()
		} else {
			done <- liveness.Drop
		}
	})
	select {
	case action := <-done:
		return action
	case <-ctx.Done():
	case <-c.loop.e.ctx.Done():
	}
	return liveness.Send
}

// note passes an event of the unit to the client's liveness.Waiter.
func (c *Client) note(event func(*liveness.Waiter)) {
	c.loop.events.Post(func() {
		if c.conn != nil && c.conn.task == c.task {
			event(&c.conn.wait)
			c.conn.publishWait()
		}
	})
}

// publishWait updates Client.watchful.
func (c *conn) publishWait() {
	if c.task != nil {
		c.task.client.watchful.Store(c.wait.Watchful())
	}
}

// tieWhenWritten ties a dedicated link to its client if the last request is a blocking command.
func (k *link) tieWhenWritten() {
	if !k.ready || k.shared || k.sent.len() == 0 {
		return
	}
	if r := k.sent.at(k.sent.len() - 1); r.blocks() {
		k.socket.OnDrained(r.tieToClient)
	}
}

// tieToClient lets the owner of a blocking command see that its client has disconnected, even while this loop or the owner's is busy.
// It shuts down only the sending side of the link, so the owner still answers a command that finds its data at once.
func (r *request) tieToClient() {
	k, s := r.link, r.call
	if k == nil || s.conn.closed { // it has ended
		return
	}
	c, socket, relay := s.conn, s.conn.socket, &k.peer.loop.e.hangups
	c.hangupWatched = c.hangupWatched || relay.Watch(socket.FD())
	if !c.hangupWatched {
		return
	}
	s.tie = relay.Tie(socket.FD(), k.socket.FD(), func() bool { return server.PeerClosed(socket) })
	c.tie = s.tie
	if server.PeerClosed(socket) {
		relay.HungUp(socket.FD())
	}
}

// recall takes back the requests of departed clients that wait for a link to open, or on a healthy owner. The other requests on such a
// link come back too. None has run, so they are retried.
func (l *loop) recall(departed map[*conn]bool) {
	var links []*link
	for _, p := range l.byIndex {
		lost := l.currentSurvey().Lost(p.node)
		for k := range p.links {
			// A step of a transaction across shards runs as the node, and only its coordinator may end it.
			waitsOnOwner := !lost && !k.retired && k.context.Flags&(forwarding.LinkMayWait|forwarding.LinkAsNode) == forwarding.LinkMayWait
			if (k.ready && waitsOnOwner || !k.ready && lost) && k.carries(departed) {
				links = append(links, k)
			}
		}
	}
	for _, k := range links { // failing a link may open others
		if !k.ready {
			k.fail(errLinkLost)
			continue
		}
		k.retired = true
		raw := resp.AppendCommandStrings(nil, "CLUSTER", "FORWARD", strconv.Itoa(forwarding.LinkVersion), k.peer.node.ID.String(),
			"DECLINE", strconv.FormatInt(k.remote, 10))
		k.peer.shared(laneCalls).send(&request{raw: raw, call: &callState{done: func(result) {}}}, &forwarding.LinkContext{Flags: forwarding.LinkAsNode})
	}
}

// hasAbandonedRequest reports whether a link that opens has a pipelined request or a blocking command that is dropped. A link can open
// seconds after a partition has ended, when recall no longer applies.
func (k *link) hasAbandonedRequest() bool {
	for i := range k.sent.len() {
		r := k.sent.at(i)
		if (r.conn != nil || r.blocks()) && r.client().abandoned() {
			return true
		}
	}
	return false
}

// blocks reports whether r is the blocking command of a client.
func (r *request) blocks() bool { return r.call != nil && r.call.task != nil && r.call.task.blocks }

// carries reports whether one of the clients has an unanswered request on the link.
func (k *link) carries(clients map[*conn]bool) bool {
	for i := range k.sent.len() {
		if clients[k.sent.at(i).client()] {
			return true
		}
	}
	return false
}
