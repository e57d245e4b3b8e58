package server

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
)

const (
	prefetchBatch    = 32        // requests prefetched together; the last connection of a batch may add as many again
	prefetchWords    = 96        // arguments that end a batch early: more keys would not stay in the cache
	prefetchArgs     = 6         // arguments from which a single request is prefetched
	prefetchMaxArgs  = 2048      // arguments above which a request is not prefetched
	verbatimFrom     = 4 << 10   // bytes from which checking a request's encoding is cheaper than encoding it again
	turnCommands     = 1024      // requests executed per turn
	turnOutput       = 256 << 10 // output that ends a turn
	loggedQueryBytes = 128       // bytes of a malformed request shown in its event, as in Redis' log
)

// ahead holds requests that were parsed for prefetching, so that execution need not parse them again.
type ahead struct {
	next []Next
	args [][]byte // backing array of every Next.Argv
}

func (a *ahead) reset() { a.next, a.args = a.next[:0], a.args[:0] }

// executeGroup gives a turn to each connection that was read, prefetching for a batch of connections at a time.
func (l *Loop) executeGroup() {
	if len(l.group) > 0 {
		_, l.Mono = l.srv.opts.Clock()
	}
	for at := 0; at < len(l.group); {
		l.ahead.reset()
		end := at
		for ; end < len(l.group) && len(l.ahead.next) < prefetchBatch && len(l.ahead.args) < prefetchWords; end++ {
			if r := &l.group[end]; r.c != nil {
				r.known = l.parseAhead(&l.ahead, r.c, r.buf)
			}
		}
		known := l.ahead.next
		l.prefetch(known)
		for ; at < end; at++ {
			r := l.group[at]
			l.group[at] = pendingRead{}
			own := known[:r.known]
			known = known[r.known:]
			// An earlier turn may have ended the connection.
			if c := r.c; c != nil && !c.gone && c.closeWhy == nil && c.afterReply == nil {
				l.processInput(c, r.buf, r.carried, own)
			}
		}
	}
	l.group, l.rused = l.group[:0], 0
}

// parseAhead parses up to prefetchBatch complete requests from buf into a and returns their number.
func (l *Loop) parseAhead(a *ahead, c *Conn, buf []byte) (n int) {
	if c.unauth || c.receiver != nil {
		return 0
	}
	lim := resp.Limits{MaxBulk: l.srv.settings.Load().MaxBulk}
	a.next = slices.Grow(a.next, prefetchBatch)
	room := (*[prefetchBatch]Next)(a.next[len(a.next):cap(a.next)])
	for most := len(a.args) + prefetchWords; n < prefetchBatch && len(a.args) < most && len(buf) > 0; n++ {
		from := len(a.args)
		args, size := resp.Whole(buf, a.args, lim)
		if size == 0 {
			break
		}
		a.args = args
		next := &room[n]
		next.Conn = c
		next.Argv = slices.Clip(args)[from:]
		next.Note, next.n = Note{}, size
		buf = buf[size:]
	}
	a.next = a.next[:len(a.next)+n]
	return n
}

// prefetch passes upcoming requests to the handler. A single request gains only if it may have many keys.
func (l *Loop) prefetch(next []Next) {
	if (len(next) > 1 || len(next) == 1 && len(next[0].Argv) >= prefetchArgs) && l.foreseer != nil {
		l.foreseer.Foresee(l, next)
	}
}

// turn executes requests from the start of buf and returns the bytes consumed. known holds those already parsed.
func (l *Loop) turn(c *Conn, buf []byte, known []Next) (used int) {
	if c.receiver != nil {
		return c.receiver.Receive(buf)
	}
	if c.header != headerIgnored {
		return l.firstTurn(c, buf, known)
	}
	set := l.srv.settings.Load()
	lim := resp.Limits{MaxBulk: set.MaxBulk}
	if c.duePushes() {
		c.takePushes()
	}
	l.acquireOutput(c)
	l.Turn++
	c.inTurn, c.cur, c.preempted = true, buf, false
	if len(known) > 0 && !c.unauth {
		c.parser.Reset() // it may hold partial state for the first of them
	}
	for executed, parsed := 0, false; used < len(buf); {
		if len(known) == 0 && executed > 0 && (parsed || executed%prefetchBatch == 0) {
			l.deep.reset()
			l.parseAhead(&l.deep, c, buf[used:])
			known = l.deep.next
			l.prefetch(known)
		}
		var argv [][]byte
		start := used
		parsed = len(known) > 0 && !c.unauth
		if parsed {
			argv, l.Note = known[0].Argv, known[0].Note
			l.Request = buf[used : used+known[0].n]
			used += known[0].n
			known = known[1:]
		} else {
			known, l.Note, l.Request = nil, Note{}, nil // an interlude may have set them for another connection
			lim.Unauthenticated = c.unauth
			args, n, bad := c.parser.Next(buf[used:], l.argv, lim)
			if bad != "" {
				l.protocolFailed(c, bad, buf[used:])
				used = len(buf)
				break
			}
			if n == 0 {
				break
			}
			used += n
			argv = args
			if len(argv) == 0 {
				continue
			}
			if cap(argv) > cap(l.argv) && cap(argv) <= turnCommands {
				l.argv = argv[:0]
			}
			// parseAhead stops at a request with many arguments. A retry may fail again, which would waste the prefetch.
			if len(argv) >= prefetchArgs && len(argv) <= prefetchMaxArgs && !c.unauth && (executed > 0 || !c.yield.awaitsWake) {
				l.deep.reset()
				l.deep.next = append(l.deep.next, Next{Conn: c, Argv: argv})
				l.prefetch(l.deep.next)
				l.Note = l.deep.next[0].Note
			}
			if n >= verbatimFrom {
				if _, size := resp.Whole(buf[start:used], argv[:0], lim); size == n { // it finds the same arguments
					l.Request = buf[start:used]
				}
			}
		}
		c.curUsed = used
		c.mark = c.position()
		if l.srv.settings.Load().limitsReplies(c.Class()) {
			c.beginReply()
		}
		if !c.admission.unclaimed || c.claimsOverflow(argv) {
			l.srv.handler.Command(c, argv)
		}
		if c.Out.Max != 0 {
			c.endReply()
		}
		l.Request = nil
		if c.yielded {
			c.yielded, used = false, start
			l.queueYielded(c, len(buf)-start)
			break
		}
		l.commands++
		l.noteCommand()
		executed++
		if c.duePushes() {
			c.takePushes() // the command's own pushes directly follow its reply
		}
		if c.paused > 0 || c.Closing() || c.detached {
			break
		}
		if c.preempted || executed == turnCommands || c.Out.Len() >= turnOutput {
			if used < len(buf) {
				l.makeReady(c)
			}
			break
		}
	}
	c.inTurn = false
	return used
}

func (l *Loop) protocolFailed(c *Conn, bad resp.Error, query []byte) {
	l.srv.opts.Events(ProtocolFailed{ID: c.id, Addr: c.addr, Err: bad, Query: slices.Clone(query[:min(len(query), loggedQueryBytes)])})
	if c.unauthReply != "" && (bad == resp.ErrProtoUnauthMultibulk || bad == resp.ErrProtoUnauthBulk) {
		bad = c.unauthReply
	}
	if c.owed {
		c.malformed = bad
		c.Pause()
		return
	}
	c.mark = c.position()
	c.Out.Error(bad)
	c.closeAfterReply(ErrProtocol)
}

// makeReady schedules a turn for c without waiting for its socket.
func (l *Loop) makeReady(c *Conn) {
	if !c.ready && (len(c.in) > 0 || c.inTurn) {
		c.ready = true
		l.ready = append(l.ready, c)
	}
}

// serveReady gives a turn to the connections that have buffered input.
func (l *Loop) serveReady() {
	l.yields.polling = 0
	l.readyWaiting()
	l.ready, l.readySpare = l.readySpare[:0], l.ready
	for i, c := range l.readySpare {
		l.readySpare[i] = nil
		if c.busy() {
			l.ready = append(l.ready, c) // see Interlude
			continue
		} else if l.skipRetry(c) {
			continue
		}
		c.ready, c.yield.retrying = false, false
		if !c.Closing() && c.paused == 0 {
			l.processInput(c, c.in, 0, nil)
		}
		c.yield.awaitsWake = c.yield.awaitsWake && c.yield.retrying
		c.unmute()
	}
	l.readDeferred()
}
