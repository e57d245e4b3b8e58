package endpoint

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/liveness"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// A client's requests keep their order by these rules:
//
//  1. Its unanswered requests on one link are one batch, with no request of another client in between. When the owner declines
//     a request, it skips the rest of the batch.
//  2. It has unanswered requests on one link only. Parallel dispatch lifts this rule while the slot map stays the same, so that
//     the requests for one slot still take one link.
//  3. After a request has been skipped or has failed, none is sent until all are back. After a failure, the queue is then sent one
//     request at a time until it is empty.
//  4. A run (span.go) starts when all earlier requests are answered, and no later one is sent until it has ended.

// Bounds of what one client has in transit. When one is reached, its further requests wait in its connection.
const (
	maxQueued        = 1024    // requests
	maxQueuedBytes   = 1 << 20 // of requests and buffered replies
	maxExpectedBytes = 4 << 20 // of the replies to come, estimated from recent ones
	maxUnreadBytes   = 1 << 20 // of replies that the client has not read
	initialReplyMax  = 64 << 10
)

// bulkBytes is the size from which a request or a reply is not copied into an output buffer, and takes laneBulk.
const bulkBytes = 256 << 10

const (
	requestBytes   = 256     // memory of a request without its buffers
	maxPooledBytes = 4 << 10 // of each buffer that a free request keeps
	maxPooled      = 1024    // free requests of a loop
	accountingStep = 4 << 10 // a client's memory is reported when it has changed by this much
)

// request is a command or a transaction on its way. Owned by the loop.
type request struct {
	raw     []byte
	scripts []*script // that it needs
	link    *link     // on which it is unanswered
	end     int64     // the link's position behind it

	writesTo *topology.Node // the receiver of an unanswered write, in the view at the time of sending

	call *callState // set for a handler's request, which uses none of the fields below
	part *part      // set for a request of a scatter, which uses only conn

	conn   *conn
	slot   slot.Slot
	flags  forwarding.LinkFlags
	queued int // commands of a transaction
	read   bool
	silent bool
	to     redirect
	spread bool // it needs a transaction across shards; see handOver
	done   bool
	reply  []byte   // if it is long, or done before an earlier request
	rest   [][]byte // see result.rest

	audited func(reply []byte) // takes the reply for the audit log; may be nil

	publishing     publishing
	carriesScripts bool // an owner has lacked one of them
	anyCopy        bool // it is a read of the reader port that a replica may serve

	slots   []slot.Slot // with LinkSpan: those of a transaction, or that of each key of a command
	splits  bool        // a transaction across shards would split it by key
	split   dist.Split  // how a scatter divides it; 0 if it cannot
	tries   int8        // how many more scatters of reads it may join
	counted int64       // see keepDeclined
}

// flight counts a client's unanswered requests on a link.
type flight struct {
	link *link
	n    int
}

func (l *loop) newRequest() *request {
	if n := len(l.free); n > 0 {
		r := l.free[n-1]
		l.free[n-1], l.free = nil, l.free[:n-1]
		return r
	}
	return new(request)
}

func (l *loop) recycle(r *request) {
	if len(l.free) < maxPooled && cap(r.raw) <= maxPooledBytes && cap(r.reply) <= maxPooledBytes {
		*r = request{raw: r.raw[:0], reply: r.reply[:0], slots: r.slots[:0]}
		l.free = append(l.free, r)
	}
}

func (c *conn) newRequest(cmd *command.Command, s slot.Slot, keys keySpread) *request {
	r := c.loop.newRequest()
	silent, caching := c.entry.Accept(cmd)
	r.conn, r.slot, r.silent = c, s, silent
	if keys == noKeys {
		r.flags |= forwarding.LinkSlot
	}
	if c.untracked(caching) {
		r.flags |= forwarding.LinkUntracked
	}
	return r
}

// mustWait applies backpressure. If it returns true, the current request is passed again later.
func (c *conn) mustWait() bool {
	n := c.queue.len()
	switch {
	case c.loop.drain.refusing:
		c.postpone(-1, false)
	case c.stalled:
		c.postpone(-1, false)
	case c.retrying:
		c.postpone(0, true)
	case n > 0 && (n >= maxQueued || c.bytes >= maxQueuedBytes || n*c.replyMax >= maxExpectedBytes):
		c.postpone(0, true)
	case c.socket.Pending() >= maxUnreadBytes:
		c.postpone(-1, false)
		c.stall()
	default:
		return false
	}
	return true
}

// stall sends no further request until the client has read its replies. Its input is still read, because a client may not read any
// reply until it has written its whole pipeline.
func (c *conn) stall() {
	c.stalled = true
	c.setOwed(true)
	c.socket.UnlimitInput()
	c.socket.OnDrained(func() {
		c.stalled = false
		c.retryRequest()
	})
}

// awaitQueue reports whether all earlier requests are answered. If not, the current request is passed again when they are.
func (c *conn) awaitQueue() bool {
	if c.queue.len() == 0 {
		return true
	}
	c.postpone(0, true)
	return false
}

func (c *conn) postpone(untilQueued int, limitInput bool) {
	c.socket.Yield()
	c.pause(limitInput)
	c.waitFor = untilQueued
}

func (c *conn) pause(limitInput bool) {
	if !c.paused {
		c.socket.Pause()
	}
	c.paused, c.waitFor = true, 0
	if limitInput {
		c.socket.LimitInput()
	}
}

func (c *conn) resume() {
	if c.paused {
		c.paused = false
		c.socket.UnlimitInput()
		c.socket.Resume()
	}
}

func (c *conn) setOwed(on bool) {
	if c.owed == on {
		return
	}
	c.owed = on
	c.socket.SetOwed(on)
}

func (c *conn) account(bytes int64) {
	c.bytes += bytes
	if d := c.bytes - c.published; !c.closed && (d >= accountingStep || d <= -accountingStep || c.bytes == 0 && d != 0) {
		c.published = c.bytes
		c.entry.SetCost(c.bytes)
	}
}

// replyInOrder calls write, and moves the reply that it writes behind those of the queued requests.
func (c *conn) replyInOrder(silent bool, write func()) {
	out := &c.socket.Out
	mark := out.Len()
	write()
	if c.queue.len() == 0 && !silent || out.Len() == mark {
		return
	}
	if !silent {
		r := c.loop.newRequest()
		r.conn, r.done, r.reply = c, true, append(r.reply, out.From(mark)...)
		c.account(requestBytes + int64(len(r.reply)))
		c.queue.push(r)
		if c.unsent == c.queue.len()-1 {
			c.unsent++
		}
	}
	out.Truncate(mark)
}

// parallelMode reports whether the settings let the client's pipeline run on several shards at once. The result does not change while
// requests are queued.
func (c *conn) parallelMode() bool {
	if c.queue.len() == 0 {
		c.chooseMode()
	}
	return c.unordered
}

func (c *conn) chooseMode() {
	set := c.loop.e.deps.Settings()
	account := c.sess.Account()
	c.unordered = set.Parallel || account != nil && slices.Contains(set.ParallelUsers, account.Name)
}

// parallel reports whether the next request may be sent while others are unanswered on other links.
func (c *conn) parallel() bool {
	// An invalidation must not reach a tracking client before the reply that it concerns. A reader's tracked request is the first of
	// its queue, because CLIENT CACHING has waited for the earlier ones.
	unordered := c.readsCopies() || c.parallelMode() && !c.sess.Any(session.Tracking)
	return unordered && c.routedBy == c.loop.view.Owner
}

// mayOvertake reports whether a request for this node may run before the queued ones are answered.
func (c *conn) mayOvertake(anyCopy bool) bool {
	return c.unsent == c.queue.len() && c.parallel() && c.inFlightOn(c.loop.self.byLane[laneFast.forReads(anyCopy)]) == nil &&
		!c.entry.RepliesWait() && !c.sess.Any(session.Subscribed)
}

func (c *conn) inFlightOn(k *link) *flight {
	for i := range c.inFlight {
		if c.inFlight[i].link == k {
			return &c.inFlight[i]
		}
	}
	return nil
}

func (c *conn) enqueue(r *request) {
	if c.queue.len() == 0 {
		c.chooseMode()
		c.beginWait(liveness.Pipelined)
	}
	c.queue.push(r)
	c.account(requestBytes + int64(len(r.raw)))
	c.setOwed(true)
	c.advance()
}

// advance writes the replies that are next, sends what may be sent, and resumes the client if it can.
func (c *conn) advance() {
	c.countOrderWait()
	for !c.closed {
		for c.queue.len() > 0 && c.queue.at(0).done {
			r := c.queue.pop()
			if len(r.reply) > 0 {
				write(c.socket, r.reply)
			}
			for _, piece := range r.rest {
				write(c.socket, piece)
				c.account(-int64(len(piece)))
			}
			if !r.read {
				c.socket.KeepReply()
			}
			c.unsent = max(c.unsent-1, 0)
			c.account(-requestBytes - int64(len(r.raw)+len(r.reply)))
			c.loop.recycle(r)
			c.wait.Answered(c.loop.now(), len(c.inFlight) > 0)
		}
		if c.sendQueued() {
			break
		}
	}
	if c.closed || c.task != nil {
		return
	}
	if c.queue.len() == 0 {
		c.retrying, c.retry = false, retryState{}
		if c.reader != nil {
			c.reader.doubted = nil
		}
		c.setOwed(c.paused && c.waitFor < 0 && !c.loop.drain.refusing)
	}
	if c.queue.len() <= c.waitFor {
		c.resume()
	}
}

// sendQueued sends requests as far as the rules above allow. It returns false if one of them failed at once.
func (c *conn) sendQueued() bool {
	l := c.loop
	for ; c.unsent < c.queue.len() && c.timer == nil && c.task == nil && c.scatter == nil && !c.collecting && !c.turn.waiting; c.unsent++ {
		r := c.queue.at(c.unsent)
		if r.done {
			continue
		}
		if (c.retrying || c.recalling) && len(c.inFlight) > 0 || c.wait.Watchful() && !c.mayResend() {
			break
		}
		c.recalling = false
		if c.socket.Pending() >= maxUnreadBytes {
			c.stall()
			break
		}
		if c.delays(r) {
			break
		}
		crosses := r.spread || len(r.slots) > 0 && !shareShard(l.view, r.slots)
		if len(c.inFlight) == 0 && !r.spread && c.startRun(r, crosses) {
			break
		}
		if crosses {
			if len(c.inFlight) == 0 && (r.publishing == publishesNothing || c.mayPublishOn(bus.NodeID{})) {
				c.handOver(r)
			}
			break
		}
		p := c.target(r.slot, r.anyCopy)
		if !r.to.node.IsZero() {
			p = l.byID[r.to.node]
		}
		if p == nil {
			c.noteFailure(nil, resp.ErrClusterDownUnbound)
			c.failed(r, resp.ErrClusterDownUnbound)
			return false
		}
		k := c.linkTo(p, r)
		f := c.inFlightOn(k)
		if !c.maySend(k, f) {
			if f == nil {
				c.awaitOrder()
			}
			break
		}
		if r.publishing != publishesNothing && !c.mayPublishOn(p.node.ID) {
			break
		}
		if r.publishing == publishesAlways {
			c.notePublish(p.node.ID)
		}
		c.send(r, k, f)
	}
	return true
}

// maySend reports whether the next request may take k now. f is the client's flight on k, or nil.
func (c *conn) maySend(k *link, f *flight) bool {
	switch {
	case len(c.inFlight) == 0:
		return true
	case f != nil:
		return k.batch == c && f.n*c.replyMax < maxExpectedBytes && (len(c.inFlight) == 1 || c.parallel())
	}
	return c.parallel() && !slices.ContainsFunc(c.inFlight, func(f flight) bool { return f.link.peer == k.peer })
}

// awaitOrder records that the client's next request waits for its earlier ones on another link.
func (c *conn) awaitOrder() {
	if c.orderSince == 0 && !c.loop.single && c.reader == nil && !c.parallelMode() {
		c.orderSince = c.loop.now()
	}
}

// countOrderWait ends the wait of awaitOrder once the earlier requests are answered.
func (c *conn) countOrderWait() {
	if c.orderSince != 0 && len(c.inFlight) == 0 && c.scatter == nil {
		c.loop.e.Stats.OrderWait.Add((c.loop.now() - c.orderSince).Microseconds())
		c.orderSince = 0
	}
}

func (c *conn) linkTo(p *peer, r *request) *link {
	switch {
	case c.needsPin(r.anyCopy):
		return c.pin(p)
	case r.to.held && (!r.anyCopy || p.node.Role == topology.RolePrimary):
		if k := p.heldLink(r); k != nil {
			return k
		}
		r.to.mayWait = false
	case r.to.mayWait:
		return p.shared(laneWaiting.forReads(r.anyCopy))
	case max(len(r.raw), c.replyMax) >= bulkBytes && p != c.loop.self: // see mayOvertake
		return p.shared(laneBulk.forReads(r.anyCopy))
	}
	return p.shared(laneFast.forReads(r.anyCopy))
}

func (c *conn) send(r *request, k *link, f *flight) {
	x := c.linkContext()
	x.Flags, x.Slot, x.Queued = x.Flags|r.flags|forwarding.LinkReportHolds, r.slot, r.queued
	if r.to.asking {
		x.Flags |= forwarding.LinkAsking
	}
	if r.to.mayWait || !k.shared {
		x.Flags |= forwarding.LinkMayWait
	}
	if !r.read {
		r.writesTo = k.peer.node
		c.socket.KeepReply()
	}
	if f != nil {
		f.n++
		k.extend(r, &x)
		return
	}
	if len(c.inFlight) == 0 {
		c.routedBy = c.loop.view.Owner
	}
	c.inFlight = append(c.inFlight, flight{k, 1})
	k.send(r, &x)
}

// completed handles the outcome of sending r over k.
func (c *conn) completed(r *request, k *link, res result) {
	if c.closed {
		return
	}
	f := c.inFlightOn(k)
	f.n--
	if f.n == 0 {
		c.inFlight = slices.DeleteFunc(c.inFlight, func(f flight) bool { return f.n == 0 })
	}
	switch {
	case c.turn.waiting:
		c.discarded(r)
	case res.reply != nil:
		c.retry.attempts = 0
		c.noteReply(res.size())
		c.answer(r, res)
	case res.lost && !r.read:
		c.closeInDoubt()
		return
	case r.anyCopy:
		c.loop.refresh()
		c.readFailed(r, k.peer, res.reason)
	default:
		c.loop.refresh()
		c.failed(r, res.reason)
	}
	c.advance()
}

func (c *conn) noteReply(size int) { c.replyMax = max(size, c.replyMax-c.replyMax/8) }

func (c *conn) answer(r *request, res result) {
	c.endTurn()
	reply := res.reply
	r.done = true
	if r.audited != nil {
		r.audited(reply)
	}
	switch {
	case r.silent:
	case res.owned && len(reply) >= bulkBytes:
		r.reply, r.rest = reply, res.rest
		c.account(int64(res.size()))
	case c.queue.at(0) == r:
		c.socket.Write(reply)
	default:
		r.reply = append(r.reply, reply...)
		c.account(int64(len(reply)))
	}
}

// write appends b to the output of a socket. REQUIRES: b does not change if it has bulkBytes or more.
func write(socket *server.Conn, b []byte) {
	if len(b) >= bulkBytes {
		socket.WriteShared(b)
	} else {
		socket.Write(b)
	}
}

// handOver passes the first request of the queue to the handler for units that span shards.
func (c *conn) handOver(r *request) {
	e := c.loop.e
	u := &Unit{Multi: r.flags&forwarding.LinkMulti != 0}
	var parser resp.Parser
	for rest := r.raw; len(u.Commands) < max(r.queued, 1); {
		argv, n, _ := parser.Next(rest, nil, resp.Limits{MaxBulk: len(rest)})
		cmd, _ := e.table.Find(argv)
		u.Commands, rest = append(u.Commands, Command{Cmd: cmd, Argv: cloneArgv(argv), DB: c.sess.DB()}), rest[n:]
	}
	u.findSlots(c.loop)
	h := e.crossSlot
	if r.anyCopy && r.split != 0 {
		h = e.readByKey
	}
	c.start(h, u, r.silent, r.flags&forwarding.LinkUntracked != 0)
	c.task.request = r
}

// failed schedules another attempt of a request that has no reply, or gives up on it.
func (c *conn) failed(r *request, reason resp.Error) {
	e := c.loop.e
	c.recalling, c.unsent = true, 0
	if reason == forwarding.LinkSkipped {
		return
	}
	first := !c.retrying
	c.retrying = true
	// A command waits for one held slot at a time, so one with many slots could starve. A transaction queues for all of them.
	queues := reason == forwarding.LinkHeld && r.splits
	r.spread = (reason == resp.ErrCrossSlot || queues) && e.crossSlot != nil
	if r.spread {
		return
	}
	if !e.mayRetry(reason) {
		c.answer(r, result{reply: errorReply(reason)})
		return
	}
	if e.failsAtOnce(r.slot, reason) {
		c.answer(r, result{reply: errorReply(errShardLost)})
		return
	}
	s, bound := forwarding.LinkScriptSlot(reason)
	if bound {
		r.slot = s
	}
	if r.to.mayWait && reason == forwarding.LinkClosing {
		c.retry = retryState{} // the wait on the owner was not retry time
	}
	if reason == forwarding.LinkNoScript {
		r.carriesScripts = true
	} else {
		r.to = r.to.after(reason)
	}
	if !first && c.queue.at(0) != r {
		return // an earlier request sets the pace
	}
	if e.refusing.Load() && c.queue.at(0) == r {
		c.hangUp()
		return
	}
	if r.to.held {
		c.retry.since = time.Now() // the wait for a hold has no limit
	}
	delay, ok := c.retry.next(time.Now(), e.deps.Settings().RetryFor, bound || r.anyCopy || r.carriesScripts || r.to.immediate())
	if !ok {
		e.Stats.TimedOut.Inc()
		c.answer(r, result{reply: errorReply(finalError(reason))})
		return
	}
	e.Stats.Retried.Inc()
	c.advanceAfter(delay)
}

// advanceAfter delays the client's next attempt.
func (c *conn) advanceAfter(delay time.Duration) {
	if delay > 0 && c.timer == nil {
		c.timer = time.AfterFunc(delay, func() {
			c.loop.events.Post(func() {
				c.timer = nil
				c.loop.refresh()
				c.advance()
			})
		})
	}
}
