package endpoint

import (
	"bytes"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/hangup"
	"github.com/sextantdb/sextant/cluster/endpoint/liveness"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// conn is an endpoint client. Owned by its loop.
type conn struct {
	loop   *loop
	entry  *dispatch.Entry
	sess   *session.Session
	socket *server.Conn
	reader *reader // nil unless it has connected to the reader port

	// The pipeline; see pipeline.go.
	queue      fifo[*request]      // accepted requests whose replies are not written yet
	unsent     int                 // index in queue from which requests have not been sent
	inFlight   []flight            // links with unanswered requests of this client
	routedBy   *topology.SlotTable // the slot map that those were sent by
	replyMax   int                 // decaying maximum of the reply sizes
	unordered  bool                // see parallelMode
	recalling  bool                // a request of the queue was not answered, and others may still be in flight
	retrying   bool                // a request of the queue has failed
	stalled    bool                // see stall
	collecting bool                // see collect
	scatter    *scatter            // nothing else is in flight meanwhile
	retry      retryState
	wait       liveness.Waiter
	listed     bool // it is in loop.waiting
	turn       memoryTurn
	timer      *time.Timer   // delays the next attempt
	orderSince time.Duration // see awaitOrder; 0 if no request waits for its order

	audited func(reply []byte) // takes the reply of the running handler for the audit log; may be nil

	task    *task // the running handler; nothing is in flight meanwhile
	paused  bool
	waitFor int  // the queue length at which a paused client resumes
	owed    bool // it waits for a reply that comes in bounded time
	closed  bool

	pins    []*link // see pin
	watches []Watch
	writes  Writes

	publishedOn []bus.NodeID // see notePublish
	deliveries  int          // unanswered requests of mayPublishOn

	tracks           bool // it is in loop.trackers
	missedBroadcasts bool // see followTopology

	bytes, published int64 // memory of the queue, the task and the watches; its last reported value

	hangupWatched bool        // see request.tieToClient
	tie           *hangup.Tie // that of the latest blocking command, which may have ended
}

func (l *loop) open(entry *dispatch.Entry) *conn {
	l.e.Stats.Clients.Add(1)
	c := &conn{loop: l, entry: entry, sess: entry.Session(), socket: entry.Conn(), replyMax: initialReplyMax}
	if primary, ok := l.e.deps.Ports.primaryFor(c.socket); ok {
		c.reader = &reader{serial: l.e.monitor.serials.Add(1), choices: map[*shardCopies]*choice{}, maxRun: maxQueued}
		c.sess.ReaderOf = primary
		l.e.Stats.Readers.Add(1)
	}
	l.clients[c] = struct{}{}
	l.e.serving.Add(1)
	return c
}

// Request implements forwarding.Forwarder.
func (c *conn) Request(argv [][]byte) {
	c.request(argv)
	if c.paused || !c.socket.MoreInput() {
		c.flush()
	}
}

func (c *conn) request(argv [][]byte) {
	l := c.loop
	l.refresh()
	if c.mustWait() {
		return
	}
	if c.tracks != c.sess.Any(session.Tracking) { // the command that changed it had to wait for a pause
		c.syncTracking()
	}
	cmd, err := c.entry.Find(argv)
	if err == "" {
		err = c.entry.Admit(cmd, argv)
	}
	if err != "" {
		c.reject(cmd, argv, err)
		return
	}
	if c.refuseIfRemoved(cmd, argv) {
		return
	}
	switch p := c.planOf(cmd, argv); {
	case p.place == nowhere:
		c.reject(cmd, argv, p.refusal)
	case cmd.Dist.Script == dist.ByDigest && !c.awaitScript(argv[1]):
	case p.counting != countsNowhere && !c.awaitCounts(p.counting, c.sess.Any(session.Multi)):
	case c.sess.Any(session.Multi) && cmd.Flags&command.InMulti == 0:
		silent, _ := c.entry.Accept(cmd)
		if cmd.Inline != nil {
			argv = cmd.Inline(c.sess, argv)
		}
		c.replyInOrder(silent, func() { c.entry.Queue(cmd, argv) })
	case p.handler != nil:
		c.takeOver(p.handler, cmd, argv)
	case p.place == onEntry && cmd.Dist.Hook == dist.ShardSubscribe:
		c.subscribeToShards(argv)
	case p.place == onEntry && p.publishing != publishesNothing:
		c.publishOnEntry(cmd, argv)
	case p.place == onEntry:
		c.runOnEntry(cmd, argv)
	case p.place == inSession:
		c.transaction(cmd, argv)
	case p.place == onShards && !l.single:
		c.reject(cmd, argv, errNeedsOneShard(cmd))
	case p.place == onShards || mayBlock(cmd, argv):
		c.takeOver(l.e.forwardUnit, cmd, argv)
	case p.readOnlyForm != nil:
		cmd, argv = p.readOnly(cmd, argv)
		c.forward(p, cmd, argv)
	default:
		c.forward(p, cmd, argv)
	}
}

// reject refuses a request.
func (c *conn) reject(cmd *command.Command, argv [][]byte, err resp.Error) {
	if cmd != nil && cmd.Flags&command.Queued != 0 {
		if len(c.watches) > 0 && !c.awaitQueue() {
			return
		}
		c.dropWatches()
	}
	silent, _ := c.entry.Accept(cmd)
	c.replyInOrder(silent, func() { c.entry.Reject(cmd, argv, err) })
}

// runOnEntry runs a request on this node, after the earlier ones.
func (c *conn) runOnEntry(cmd *command.Command, argv [][]byte) {
	if !c.awaitQueue() {
		return
	}
	out := &c.socket.Out
	mark := out.Len()
	c.entry.Run(argv)
	if cmd.Dist.Hook == dist.Reset {
		c.dropWatches()
	}
	c.syncTracking()
	if cmd.Dist.Hook == dist.Tracking && c.sess.Any(session.TrackBroadcast) && bytes.HasSuffix(out.From(mark), []byte("+OK\r\n")) {
		out.Truncate(out.Len() - len("+OK\r\n"))
		c.start(confirmBroadcast, &Unit{Commands: []Command{{Cmd: cmd}}}, false, false)
	}
}

// publishOnEntry is runOnEntry for a request that publishes.
func (c *conn) publishOnEntry(cmd *command.Command, argv [][]byte) {
	if self := c.loop.view.Self; c.awaitQueue() && c.awaitMessages(self) {
		c.notePublish(self)
		c.runOnEntry(cmd, argv)
	}
}

// subscribeToShards runs SSUBSCRIBE once the other nodes send the messages here.
func (c *conn) subscribeToShards(argv [][]byte) {
	if !c.awaitQueue() {
		return
	}
	if c.loop.e.claimShardChannels(argv[1:], c.shardSlotsAhead, func() { c.loop.events.Post(c.retryRequest) }) {
		c.entry.Run(argv)
	} else {
		c.postpone(-1, true)
		c.setOwed(true)
	}
}

// shardSlotsAhead returns the slots of the SSUBSCRIBE commands that follow the current request.
func (c *conn) shardSlotsAhead() (slots []slot.Slot) {
	server.PeekRequests(c.socket, func(argv [][]byte) bool {
		if !command.Is(argv[0], "SSUBSCRIBE") {
			return true
		}
		for _, name := range argv[1:] {
			slots = append(slots, slot.Of(name))
		}
		return true
	})
	return slots
}

// retryRequest resumes a client that postpone has paused until further notice.
func (c *conn) retryRequest() {
	c.waitFor = maxQueued
	c.advance()
}

// takeOver passes a command to a handler, after the earlier requests.
func (c *conn) takeOver(h Handler, cmd *command.Command, argv [][]byte) {
	if !c.awaitQueue() || publishingOf(cmd) != publishesNothing && !c.awaitMessages(bus.NodeID{}) {
		return
	}
	u := &Unit{Commands: []Command{{Cmd: cmd, Argv: cloneArgv(argv), DB: c.sess.DB()}}}
	u.findSlots(c.loop)
	c.loop.e.scripts.needed(nil, cmd, argv) // a handler may never forward SCRIPT LOAD or SCRIPT FLUSH as it is
	silent, caching := c.entry.Accept(cmd)
	c.audited = c.entry.Audit(cmd, argv)
	c.start(h, u, silent, c.untracked(caching))
}

// forward sends a command to the owner of its slot.
func (c *conn) forward(p *plan, cmd *command.Command, argv [][]byte) {
	l := c.loop
	anyCopy := p.anyCopy && c.nextReadsCopies()
	// With one shard, the copy does not depend on the slot, so the key need not be hashed twice.
	triedInPlace := anyCopy && l.single && cmd.SoleKey() > 0 && p.inPlace && c.target(0, true) == l.self
	if triedInPlace && c.runInPlace(p, argv, true) {
		return
	}
	s, keys := l.slotOf(cmd, argv)
	spans, plain := keys == severalSlots && !l.single, p.inPlace && keys != noKeys && usesOnlyItsKeys(cmd, argv)
	var split dist.Split
	if spans {
		split = c.splitOf(p, cmd, argv, anyCopy)
		if split == 0 && (!plain || !shareShard(l.view, l.slots)) {
			c.takeOver(l.e.forwardUnit, cmd, argv)
			return
		}
	}
	// Several requests may form a run. A request for this node then joins it, instead of waiting for the earlier ones.
	joins := plain && (c.collecting || c.socket.MoreInput()) && c.mayScatter(anyCopy) && (spans || anyCopy || p.read && !c.parallelMode())
	if !triedInPlace && !spans && !(joins && c.queue.len() > 0) && p.inPlace && keys != noKeys && c.target(s, anyCopy) == l.self && !c.needsPin(anyCopy) {
		if done := c.runInPlace(p, argv, anyCopy); done {
			if keys == severalSlots && !c.paused {
				l.e.Stats.MultiSlot.Inc()
			}
			return
		}
	}
	if keys == severalSlots && !spans {
		l.e.Stats.MultiSlot.Inc()
	}
	r := c.newRequest(cmd, s, keys)
	r.audited = c.entry.Audit(cmd, argv)
	r.read, r.publishing, r.scripts = p.read, p.publishing, l.e.scripts.needed(nil, cmd, argv)
	r.anyCopy = anyCopy
	if cmd.Inline != nil {
		r.raw = resp.AppendCommand(r.raw, cmd.Inline(c.sess, argv)...)
	} else if raw := l.events.Request; raw != nil && p.readOnlyForm == nil {
		r.raw = append(r.raw, raw...)
	} else {
		r.raw = resp.AppendCommand(r.raw, argv...)
	}
	if spans {
		r.slots, r.flags = append(r.slots, l.slots...), r.flags|forwarding.LinkSpan
		r.splits = cmd.Dist.Has(dist.Relaxable)
		if int64(len(r.raw)) <= min(l.e.deps.Settings().MaxBytes, maxQueuedBytes) {
			r.split = split
		}
	}
	switch reads := cmd.Flags&(command.ReadOnly|command.Write|command.MayReplicate) == command.ReadOnly; {
	case reads && r.split != 0:
		r.tries = splitTries
	case reads && plain && keys == oneSlot && len(r.raw) < bulkBytes:
		r.tries = 1
	}
	if joins {
		c.collect()
	}
	c.enqueue(r)
}

// runInPlace tries to run a request on this node without a link. It reports whether the request needs no further handling.
func (c *conn) runInPlace(p *plan, argv [][]byte, anyCopy bool) (done bool) {
	if c.queue.len() > 0 && !c.mayOvertake(anyCopy) {
		if c.inFlightOn(c.loop.self.byLane[laneFast.forReads(anyCopy)]) != nil {
			return false // it can follow the earlier requests on their link
		}
		c.awaitOrder()
		return !c.awaitQueue()
	}
	c.replyInOrder(false, func() {
		mark := c.socket.Out.Len()
		if anyCopy {
			done = c.entry.TryRead(argv)
		} else {
			done = c.entry.TryRun(argv)
		}
		if c.reader != nil && c.socket.Out.Len() > mark {
			c.loop.countRead(c.loop.self)
		}
	})
	if done && !p.read {
		c.noteWrite(c.loop.self.node)
	}
	return done
}

// keySpread says how many slots a request names.
type keySpread uint8

const (
	noKeys keySpread = iota
	oneSlot
	severalSlots
)

// slotOf returns the slot of the first key. With severalSlots, it leaves the slot of each key in l.slots.
func (l *loop) slotOf(cmd *command.Command, argv [][]byte) (s slot.Slot, keys keySpread) {
	groups := l.e.deps.Groups()
	if k := cmd.SoleKey(); k > 0 && k < len(argv) {
		return groups.Of(argv[k]), oneSlot
	}
	l.refs, _ = cmd.KeysOf(argv, l.refs[:0], true)
	l.slots = l.slots[:0]
	for _, r := range dispatch.RoutingKeys(groups, cmd, argv, l.refs) {
		at := dispatch.SlotOf(groups, argv, r)
		l.slots = append(l.slots, at)
		if keys == noKeys {
			s, keys = at, oneSlot
		} else if at != s {
			keys = severalSlots
		}
	}
	return s, keys
}

func (c *conn) linkContext() forwarding.LinkContext {
	x := forwarding.LinkContext{Flags: protoFlag(c.sess.Proto()), DB: c.sess.DB(), Addr: c.socket.Addr(), Name: c.sess.Name()}
	if account := c.sess.Account(); account != nil {
		x.User, x.Login = account.Name, forwarding.LoginOf(account.User())
	}
	if c.sess.Any(session.NoTouch) {
		x.Flags |= forwarding.LinkNoTouch
	}
	if c.sess.Any(session.NoEvict) {
		x.Flags |= forwarding.LinkNoEvict
	}
	return x
}

func protoFlag(proto int) forwarding.LinkFlags {
	if proto == resp.RESP3 {
		return forwarding.LinkRESP3
	}
	return 0
}

// Unblock implements forwarding.Forwarder.
func (c *conn) Unblock(withError bool) {
	t := c.task
	if t == nil || !t.client.unblocked.CompareAndSwap(nil, &withError) {
		return
	}
	close(t.client.unblock)
	for _, k := range t.parked {
		k.unblock(withError)
	}
}

// Closed implements forwarding.Forwarder.
func (c *conn) Closed() {
	c.abandon()
	c.loop.e.Stats.Clients.Add(-1)
	if c.reader != nil {
		c.loop.e.Stats.Readers.Add(-1)
	}
}

// closeInDoubt closes the connection after the replies that are known, as a crashed server would.
func (c *conn) closeInDoubt() {
	c.loop.e.Stats.InDoubt.Inc()
	c.hangUp()
}

// hangUp closes the connection after the replies that have been written.
func (c *conn) hangUp() {
	c.socket.CloseAfterReply()
	c.resume()
	c.abandon()
}

// abandon ends all work for the client. Replies to its requests on shared links are dropped when they arrive.
func (c *conn) abandon() {
	if c.closed {
		return
	}
	if t := c.task; t != nil {
		c.setBlocked(t, false)
		c.loop.e.hangups.Cut(c.tie) // the handler closes the link only later, and the owner would meanwhile give it a job
		t.cancel()
		// The handler may still send a WATCH or an EXEC over these links, so they must not reach the pool.
		for _, k := range c.pins {
			k.retired = true
		}
	}
	c.closed, c.task, c.queue = true, nil, fifo[*request]{}
	if c.timer != nil {
		c.timer.Stop()
	}
	c.setOwed(false)
	delete(c.loop.clients, c)
	c.loop.e.serving.Add(-1)
	delete(c.loop.trackers, c)
	c.dropWatches()
}

func cloneArgv(argv [][]byte) [][]byte {
	buf, own := bytes.Join(argv, nil), make([][]byte, len(argv))
	for i, word := range argv {
		own[i], buf = buf[:len(word):len(word)], buf[len(word):]
	}
	return own
}
