package endpoint

import (
	"context"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/endpoint/liveness"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
)

// A client that times out closes its connection and sends its request again on another. The abandoned attempt must not run after the
// failover. So a request that has waited for an outage is retried only while its client's input has not ended. Otherwise it is dropped,
// with the client's later requests. A request is dropped only between attempts, when it provably has not run.

const errDropped resp.Error = "CLUSTERDOWN The client's input ended during an outage, so its remaining requests were dropped"

// A throttled client's end of input may be behind data in its own socket buffer. Such a client's retries wait for the end of the outage,
// and the entry node then reads ahead. Reading earlier would only let the client fill the buffers again.
const (
	readAheadBytes = 16 << 20               // more than the default socket buffers of both ends
	readAheadQuiet = 200 * time.Millisecond // without input, after which the client has sent everything
	readAheadTime  = 2 * time.Second
	deferralDelay  = 20 * time.Millisecond // neither the end of an outage nor the progress of the input has a signal
)

// readAhead is the progress of reading ahead. Owned by the loop.
type readAhead struct {
	began, grewAt int64 // on the loop's monotonic clock; began is 0 before the start
	buffered      int64
}

// retryVerdict is what becomes of a request between two attempts.
type retryVerdict uint8

const (
	retryNow retryVerdict = iota
	retryLater
	retryNever
)

func (c *conn) inputEnded() bool { return c.socket.InputEnded() || server.PeerClosed(c.socket) }

// judgeRetry decides about a request that has waited for an outage. retried is how long it has been retried.
func (c *conn) judgeRetry(retried time.Duration) retryVerdict {
	e, r, now := c.loop.e, &c.wait.readAhead, c.loop.events.Mono
	switch {
	case c.closed || c.inputEnded():
		return retryNever
	case e.refusing.Load() || retried >= e.deps.Settings().RetryFor:
		return retryNow
	case r.began != 0:
	case !c.socket.Throttled():
		return retryNow
	case c.judgeWait(nil) == liveness.Down:
		return retryLater
	default:
		r.began = now
		server.ReadAhead(c.socket, readAheadBytes)
	}
	if n := c.socket.Numbers().Qbuf; n != r.buffered {
		r.buffered, r.grewAt = n, now
	}
	if c.socket.Throttled() || now-r.grewAt >= int64(readAheadQuiet) || now-r.began >= int64(readAheadTime) {
		return retryNow
	}
	return retryLater
}

// mayResend applies judgeRetry to the pipeline. REQUIRES: wait.outage.
func (c *conn) mayResend() bool {
	if len(c.inFlight) > 0 {
		return false
	}
	if c.wait.obstacle == liveness.NoObstacle { // the owner has resumed
		return true
	}
	retried := time.Duration(c.loop.events.Mono - c.wait.since)
	if c.retry.attempts > 0 {
		retried = time.Since(c.retry.since)
	}
	verdict := c.judgeRetry(retried)
	switch verdict {
	case retryNow:
	case retryLater:
		c.advanceAfter(deferralDelay)
	case retryNever:
		c.drop()
	}
	return verdict == retryNow
}

// drop ends a departed client's requests. It lingers, because closing a socket with unread input would destroy the earlier replies.
func (c *conn) drop() {
	c.loop.e.Stats.Dropped.Inc()
	c.socket.Write(errorReply(errDropped))
	c.socket.Linger()
	c.hangUp()
}

// Abandoned reports whether the unit has waited for an outage and its client has left. The handler must then start no further attempt,
// and return a resp.Error.
func (c *Client) Abandoned(ctx context.Context) bool {
	return c.consult(ctx, func() retryVerdict {
		if c.conn.inputEnded() {
			return retryNever
		}
		return retryNow
	}) == retryNever
}

// AwaitRetry is the opposite of Abandoned, but waits until a throttled client is known to be present. The caller must hold no slots.
func (c *Client) AwaitRetry(ctx context.Context) bool {
	for {
		verdict := c.consult(ctx, func() retryVerdict {
			return c.conn.judgeRetry(time.Duration(c.loop.events.Mono - c.conn.wait.since))
		})
		if verdict != retryLater {
			return verdict == retryNow
		}
		time.Sleep(deferralDelay)
	}
}

// consult calls judge on the loop if the unit has waited for an outage. If ctx ends, it leaves the reaction to the caller.
func (c *Client) consult(ctx context.Context, judge func() retryVerdict) retryVerdict {
	if !c.outage.Load() || c.decided.Load() {
		return retryNow
	}
	done := make(chan retryVerdict, 1)
	c.loop.events.Post(func() {
		verdict := retryNever
		if c.conn.task == c.task {
			verdict = judge()
		}
		c.task.dropped = c.task.dropped || verdict == retryNever
		done <- verdict
	})
	select {
	case verdict := <-done:
		return verdict
	case <-ctx.Done():
	case <-c.loop.e.ctx.Done():
	}
	return retryNow
}

// recall takes back the requests of departed clients that wait for a link to open, or on a healthy owner. The other requests on such a
// link come back too. None has run, so they are retried.
func (l *loop) recall(departed map[*conn]bool) {
	var links []*link
	for _, p := range l.byIndex {
		lost := l.currentSurvey().Lost(p.node)
		for k := range p.links {
			// A step of a transaction across shards runs as the node, and only its coordinator may end it.
			waitsOnOwner := !lost && !k.retired && k.context.Flags&(dispatch.LinkMayWait|dispatch.LinkAsNode) == dispatch.LinkMayWait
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
		raw := resp.AppendCommandStrings(nil, "CLUSTER", "FORWARD", strconv.Itoa(dispatch.LinkVersion), k.peer.node.ID.String(),
			"DECLINE", strconv.FormatInt(k.remote, 10))
		k.peer.shared(laneCalls).send(&request{raw: raw, call: &callState{done: func(result) {}}}, &dispatch.LinkContext{Flags: dispatch.LinkAsNode})
	}
}

// hasAbandonedRequest reports whether a pipelined request has waited for an outage and its client has left. A link can open seconds
// after a partition has ended, when recall no longer applies.
func (k *link) hasAbandonedRequest() bool {
	for i := range k.sent.len() {
		if c := k.sent.at(i).conn; c != nil && c.wait.outage && c.inputEnded() {
			return true
		}
	}
	return false
}

// carries reports whether one of the clients has an unanswered request on the link.
func (k *link) carries(clients map[*conn]bool) bool {
	for i := range k.sent.len() {
		if clients[k.sent.at(i).client()] {
			return true
		}
	}
	return false
}
