package server

import (
	"crypto/x509"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/internal/budget"
)

// Why a connection was closed, besides errors of its socket and io.EOF, or cannot be handed over (ErrHeld).
var (
	ErrClosedByServer = errors.New("closed by the server")
	ErrStopped        = errors.New("server stopped")
	ErrIdle           = errors.New("idle timeout")
	ErrUnauthTimeout  = errors.New("not authenticated in time")
	ErrUnauthOutput   = errors.New("too much unread output before authentication")
	ErrOutputLimit    = errors.New("output buffer limit reached")
	ErrQueryLimit     = errors.New("query buffer limit reached")
	ErrEvicted        = errors.New("evicted, clients use too much memory")
	ErrProtocol       = errors.New("protocol error")
	ErrDetached       = errors.New("connection detached")
	ErrHeld           = errors.New("earlier replies on this connection are held back")
)

// Conn is one client connection. It lives on one loop at a time, and changes loops only with Options.Adaptive.
//
// "On the loop" below means: inside a Handler call about this loop, or inside a function given to Do or Loop.Post.
type Conn struct {
	// Context belongs to the handler. Set in Opened, used on the loop.
	Context any
	// Out takes replies. Write to it only inside Opened or Command of this connection, or in a function given to its Do;
	// from anywhere else use Push.
	Out resp.Writer

	// Immutable after construction.
	srv       *Server
	id        uint64
	addr      string // a PROXY header can change it before Handler.Opened
	localAddr string
	unix, tls bool
	endpoint  bool
	isShared  atomic.Bool // shared, for other goroutines
	receiver  Receiver    // of an outbound connection; nil for a client
	cert      *x509.Certificate
	createdAt int64 // in Mono
	sock      socket

	home atomic.Pointer[Loop] // its loop, for any goroutine; written under mu
	at   int                  // index in home.all; guarded by that set

	// Owned by the loop, while it has claimed the connection.
	loop        *Loop
	share       connShare
	unauth      bool
	admission   admission
	unauthReply resp.Error // see DeferLogin
	noIdle      bool
	shared      bool   // see SetShared
	substitute  []byte // see BoundSharedReplies
	paused      int    // depth of Pause
	throttled   bool   // see Throttle
	limited     bool   // see LimitInput
	atLimit     bool   // LimitInput is why it is throttled
	closeWhy    error  // set: in loop.toClose
	afterReply  error  // set: close for this reason once everything is sent; no more input is executed
	gone        bool   // Closed was called, or is being called
	detached    bool
	inTurn      bool // commands of this connection are being executed further up the stack
	inDo        bool // so is a function given to Do: a call that was set aside may be run again there
	yielded     bool // the running command called Yield
	dirty       bool // in loop.dirty
	yield       yieldState
	ready       bool   // in loop.ready: input waits that may hold whole requests
	holding     bool   // in loop.holding
	heldBack    bool   // paused because of too many holds
	wantsWrite  bool   // waiting for the socket to take more
	readIn      uint64 // Loop.rounds when it was last read from
	requeuedIn  uint64 // round of the last requeueIfReadable that scheduled it
	parser      resp.Parser
	muchIn      bool   // the last read brought batchReadSize or more
	largeIn     bool   // the last read was part of a request of a few times readSize
	in          []byte // input kept between turns; begins with the incomplete or not yet executed request
	cur         []byte // the input of the running turn
	curUsed     int    // where the running command ends in cur
	queue       []chunk
	queueBytes  int      // len of all of queue, without what was sent of queue[0]
	queueCap    int      // cap of all of queue
	queueOff    int      // sent bytes of queue[0]
	outSent     int      // sent bytes of Out
	muchOut     bool     // the last loan of a buffer was for much output
	sentTotal   int64    // stream position of the next byte to send
	mark        int64    // stream position where the running command's reply begins
	holds       []hold   // in the order of the output, without overlap
	deferral    Deferral // see Defer; nil unless it may have replies
	deferredLog int64    // the last total that deferral has been told to wait for
	softSinceMs int64    // since when above the soft limit; 0: below
	deferred
	timesharing
	budgeted
	proxied

	// mu guards what other goroutines leave for the loop.
	mu struct {
		sync.Mutex
		chunks   []chunk // pushed before what is in pushed
		pushed   []byte
		bytes    int   // len of all of chunks and of pushed
		inBlocks int   // the part of bytes that refers to shared messages
		taken    int64 // bytes of all pushes that the loop has taken
		sealed   int64 // see sealPushesLocked
		proto    int   // the protocol that Messages are pushed in
		dropped  bool  // no more pushes are taken
		tenure   tenure
	}
	class      atomic.Uint32         // Class; written by the loop
	counted    atomic.Int64          // its share of Server.clientBytes
	notices    atomic.Int64          // its share of Server.notices; written under mu
	ownNotices atomic.Int64          // its unsent notices, even if it is not closable; written under mu
	extra      atomic.Int64          // SetCost; written by the loop
	keep       atomic.Bool           // SetCost; written by the loop
	hasPush    atomic.Bool           // mu.bytes is not 0; written under mu
	posted     atomic.Int32          // functions given to Do or Post that did not run yet, plus one while suspended
	asyncWhy   atomic.Pointer[error] // set once, by CloseAsync or Close
	lastMs     atomic.Int64          // last time the client sent something, in Loop.monoMs; written by the loop
	inBytes    atomic.Int64          // written by the loop at the end of a turn
	inCap      atomic.Int64
	pushCap    atomic.Int64 // capacity that mu.pushed keeps between pushes
	tlsInput   atomic.Int64 // estimated size of the input buffer of crypto/tls
	outBytes   atomic.Int64 // unsent reply bytes after the last write
	outChunks  atomic.Int64 // in queue
	outMem     atomic.Int64 // memory of queue and Out

	unsentPushes atomic.Int64 // at most this much of the output is pushes; written by the loop
}

// Constants of a connection: any goroutine.

// ID returns the connection's number, ascending from 1 over the server's life.
func (c *Conn) ID() uint64 { return c.id }

// Addr returns the peer as CLIENT LIST shows it: "ip:port", or "path:0" on a unix socket. Behind a trusted proxy, it is the
// source address of the PROXY header.
func (c *Conn) Addr() string { return c.addr }

// LocalAddr returns our end in the same form.
func (c *Conn) LocalAddr() string { return c.localAddr }

// Unix reports whether the client came through the unix socket.
func (c *Conn) Unix() bool { return c.unix }

// TLS reports whether the client speaks TLS.
func (c *Conn) TLS() bool { return c.tls }

// Loopback reports whether the peer is on this machine: a unix socket or a loopback address. Protected mode asks it.
func (c *Conn) Loopback() bool { return c.unix || isLoopback(c.addr) }

// FD returns the descriptor number that CLIENT LIST shows, or −1.
func (c *Conn) FD() int { return c.sock.fd() }

// Loop returns the loop the connection lives on. It can change between requests, so use Post or Do to reach the connection there.
func (c *Conn) Loop() *Loop { return c.home.Load() }

// Numbers is what CLIENT LIST tells about a connection's buffers.
type Numbers struct {
	LastMs      int64 // when the client last sent or took something
	Qbuf        int64 // qbuf: input waiting
	QbufFree    int64 // qbuf-free: room behind it
	Obl         int64 // obl: unsent bytes that no limit counts, Redis' fixed buffer
	Oll         int64 // oll: chunks behind them
	Omem        int64 // omem: unsent bytes as the limits of a class count them
	PushWaiting int64 // of both, what was pushed and is not yet taken over by the loop
	BufferBytes int64 // memory of all buffers: the server's part of tot-mem

	// Age and Idle are the times since Conn.CreatedMs and LastMs, on the monotonic clock.
	Age, Idle time.Duration
}

// Numbers may be called from any goroutine; it tells the state at the end of the connection's last turn.
func (c *Conn) Numbers() Numbers {
	waiting := c.pushedBytes()
	nowMs, mono := c.srv.opts.Clock()
	idleMs := max(mono/1e6-c.lastMs.Load(), 0)
	n := Numbers{
		LastMs:      nowMs - idleMs,
		Age:         time.Duration(mono - c.createdAt),
		Idle:        time.Duration(idleMs) * time.Millisecond,
		Qbuf:        c.inBytes.Load(),
		PushWaiting: waiting,
	}
	unsent := c.outBytes.Load() + waiting
	n.Obl = min(unsent, exemptOutput)
	if n.Omem = countedOutput(unsent); n.Omem > 0 {
		n.Oll = max(c.outChunks.Load(), 1)
	}
	n.QbufFree = max(c.inCap.Load()-n.Qbuf, 0)
	n.BufferBytes = max(c.bufferBytes(waiting), n.Qbuf+unsent) // the loop can publish the next turn between two loads
	return n
}

func (c *Conn) bufferBytes(pushed int64) int64 {
	return max(c.inCap.Load(), c.inBytes.Load()) + c.outMem.Load() + max(pushed, c.pushCap.Load())
}

// pushedBytes is the size of the pushes that the loop has not taken yet.
func (c *Conn) pushedBytes() int64 {
	if !c.hasPush.Load() {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return int64(c.mu.bytes)
}

// copiedPushBytes is the part of pushedBytes that c shares with no other connection.
func (c *Conn) copiedPushBytes() int64 {
	if !c.hasPush.Load() {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return int64(c.mu.bytes - c.mu.inBlocks)
}

// Acts from any goroutine.

// Push appends bytes that are RESP already to the connection's output, behind the replies of all commands that have
// finished and behind earlier pushes. It returns false if the connection is closing. It never blocks on the client: what
// it adds counts against the output limit of the connection's class.
func (c *Conn) Push(b []byte) bool { return c.PushFrom(nil, b) }

// PushFrom is Push by a caller that runs on the loop from. When that is the connection's own loop, it need not be woken, and
// the push goes out in this very round.
func (c *Conn) PushFrom(from *Loop, b []byte) bool {
	c.mu.Lock()
	return c.pushLocked(from, b, budget.Topic{})
}

// Message is something to be pushed that reads differently in RESP2 and RESP3. Form returns the same bytes whenever it is
// asked for the same protocol, and nobody changes them: a long message is shared by all connections it is pushed to. Nil
// says that a client of this protocol does not get it.
type Message interface {
	Form(proto int) []byte
	// Topic identifies the series of messages that several connections receive, or is 0 if there is none.
	Topic() uintptr
}

// PushMessage is PushFrom in the protocol that SetProto named last. from is nil for a caller that runs on no loop.
func (c *Conn) PushMessage(from *Loop, m Message) bool {
	c.mu.Lock()
	b := m.Form(c.mu.proto)
	if b == nil {
		c.mu.Unlock()
		return true
	}
	return c.pushLocked(from, b, c.topicLocked(m, b, budget.Push))
}

// topicLocked returns the topic under which c shares the form b of m with other listeners, or the zero Topic if c gets a copy. A copy of
// a short message is cheaper, so only a listener that is behind shares it. REQUIRES: mu.
func (c *Conn) topicLocked(m Message, b []byte, kind budget.Kind) budget.Topic {
	if len(b) >= chunkBytes {
		return budget.Topic{ID: uintptr(unsafe.Pointer(&b[0])), Kind: kind}
	}
	if int64(c.mu.bytes)+c.outBytes.Load() >= chunkBytes && len(b) > 0 && c.srv.budget.Limited() && c.closable() {
		return budget.Topic{ID: m.Topic(), Proto: c.mu.proto, Kind: kind}
	}
	return budget.Topic{}
}

// pushLocked queues b and unlocks mu. With a topic, b must never change.
func (c *Conn) pushLocked(from *Loop, b []byte, topic budget.Topic) bool {
	s := c.srv
	if c.mu.dropped {
		c.mu.Unlock()
		s.Stats.PushDropped.Inc()
		return false
	}
	shared := topic.ID != 0
	if len(c.mu.pushed) > 0 && (shared || len(c.mu.pushed)+len(b) > max(chunkBytes, cap(c.mu.pushed))) {
		c.mu.chunks, c.mu.pushed = append(c.mu.chunks, chunk{b: c.mu.pushed, kind: chunkPush}), nil
	}
	if shared {
		inBlock, block := s.budget.Share(topic, b)
		next := chunk{inBlock, chunkMessages, block}
		if c.pushEndLocked() == c.mu.sealed || !joinLast(c.mu.chunks, next) {
			c.mu.chunks = append(c.mu.chunks, next)
		}
		c.mu.inBlocks += len(b)
	} else {
		if need := len(c.mu.pushed) + len(b); need > cap(c.mu.pushed) {
			c.mu.pushed = s.pushPool.grow(c.mu.pushed, need)
		}
		c.mu.pushed = append(c.mu.pushed, b...)
	}
	c.mu.bytes += len(b)
	pending := int64(c.mu.bytes) + c.outBytes.Load()
	first := !c.hasPush.Load()
	if first {
		c.hasPush.Store(true)
	}
	// A loop that is held up cannot enforce the limit, so the hard one is looked at here too.
	hard := s.settings.Load().Output[c.Class()].Hard
	over := hard > 0 && countedOutput(pending) >= hard
	if over {
		c.dropPushesLocked()
	}
	c.mu.Unlock()
	switch {
	case over:
		if !c.Doomed() {
			s.opts.Events(LimitHit{ID: c.id, Addr: c.addr, Class: c.Class(), Why: ErrOutputLimit, Bytes: countedOutput(pending), Limit: hard})
		}
		c.CloseAsync(ErrOutputLimit)
		return false
	case from == c.Loop() && from.claim(c):
		from.markDirty(c)
	case first:
		c.Loop().wakeFor(c)
	}
	return true
}

// pushEndLocked returns the position after the last push, counted in bytes of pushes. REQUIRES: mu.
func (c *Conn) pushEndLocked() int64 { return c.mu.taken + int64(c.mu.bytes) }

// sealPushesLocked makes the pending pushes end at a chunk boundary, so that the loop can take them without later ones. It returns
// that position, or 0 if no push is pending. REQUIRES: mu.
func (c *Conn) sealPushesLocked() int64 {
	if c.mu.bytes == 0 {
		return 0
	}
	if len(c.mu.pushed) > 0 {
		c.mu.chunks, c.mu.pushed = append(c.mu.chunks, chunk{b: c.mu.pushed, kind: chunkPush}), nil
	}
	c.mu.sealed = c.pushEndLocked()
	return c.mu.sealed
}

// dropPushesLocked forgets what was pushed and takes no more. REQUIRES: mu.
func (c *Conn) dropPushesLocked() {
	c.mu.dropped = true
	for _, ch := range c.mu.chunks {
		if ch.kind == chunkMessages {
			ch.loan.Return()
		}
	}
	c.mu.chunks, c.mu.pushed, c.mu.bytes, c.mu.inBlocks = nil, nil, 0, 0
}

// Do runs f on the connection's loop, soon, unless the connection is closed before. f may write to c.Out. Earlier pushes
// precede what f writes, unless the connection is suspended, and later pushes follow it.
func (c *Conn) Do(f func()) { c.Post(func() { c.DoNow(f) }) }

// Post is Loop.Post on the connection's loop, where the connection stays until f has run. f also runs if it has been closed.
func (c *Conn) Post(f func()) {
	l, post, _ := c.preparePost(f)
	l.Post(post)
}

// preparePost keeps the connection on its loop until post has run there. pushes reports that post may also append earlier pushes.
func (c *Conn) preparePost(f func()) (_ *Loop, post func(), pushes bool) {
	c.mu.Lock()
	c.posted.Add(1)
	pushEnd := c.sealPushesLocked()
	l := c.Loop()
	c.mu.Unlock()
	return l, func() {
		l.claim(c)
		c.posted.Add(-1)
		if pushEnd > 0 && !c.suspended && !c.busy() && !c.gone {
			c.takePushesBefore(pushEnd)
		}
		f()
		l.markDirty(c)
	}, pushEnd > 0
}

// DoNow is Do without the delay. REQUIRES: called inside a function given to Post, or to Loop.Post while the connection is paused.
func (c *Conn) DoNow(f func()) {
	if c.gone {
		return
	}
	c.mark = c.position()
	c.beginReply()
	c.inDo = true
	f()
	c.endReply()
	c.inDo = false
	c.chargeIfLarge()
	c.loop.markDirty(c)
}

// CloseAsync closes the connection, with what is unsent, at the end of its loop's present round. The first reason counts.
func (c *Conn) CloseAsync(why error) {
	if c.asyncWhy.CompareAndSwap(nil, &why) {
		c.Loop().wakeFor(c)
	}
}

// Acts on the loop.

// SetProto says which protocol Messages are pushed in from now on, RESP2 at first.
func (c *Conn) SetProto(proto int) {
	c.mu.Lock()
	c.mu.proto = proto
	c.mu.Unlock()
}

// TakePushes puts what was pushed so far before whatever is written to Out next. Inside a command it may be called as long
// as nothing of the reply is written.
func (c *Conn) TakePushes() {
	if c.hasPush.Load() {
		c.takePushes()
	}
}

// Close closes the connection with what is unsent. Inside one of its commands the rest of the command still runs;
// Closed is called at the end of the turn. why nil means ErrClosedByServer.
func (c *Conn) Close(why error) {
	if why == nil {
		why = ErrClosedByServer
	}
	if c.closeWhy == nil && !c.gone {
		c.closeWhy = why
		c.asyncWhy.CompareAndSwap(nil, &why) // others on this loop may ask in this very round: see Doomed
		c.loop.scheduleClose(c)
	}
}

// CloseAfterReply executes no further input and closes the connection once its output, including held replies, is sent.
func (c *Conn) CloseAfterReply() { c.closeAfterReply(ErrClosedByServer) }

func (c *Conn) closeAfterReply(why error) {
	if c.afterReply == nil {
		c.afterReply = why
	}
	c.loop.markDirty(c)
}

// busy reports whether something of the connection runs further up the stack; see Interlude.
func (c *Conn) busy() bool { return c.inTurn || c.inDo }

// Closing reports whether Close or CloseAfterReply was called.
func (c *Conn) Closing() bool { return c.gone || c.closeWhy != nil || c.afterReply != nil }

// Pause stops executing the client's requests after the running one. Input is still read and kept, up to the query buffer
// limit. Pauses nest.
func (c *Conn) Pause() {
	c.paused++
	c.share.scatterUntilMs = c.loop.monoMs() + pausedScatterMs
}

// Resume undoes one Pause. Kept requests are executed in a later turn, not inside Resume.
func (c *Conn) Resume() {
	if c.paused == 0 {
		panic("server: Resume without Pause")
	}
	c.paused--
	if c.paused == 0 && !c.gone && !c.inTurn {
		c.loop.makeReady(c)
	}
}

// Paused reports whether requests are not being executed.
func (c *Conn) Paused() bool { return c.paused > 0 }

// SetUnauthenticated switches the bounds for clients that have yet to AUTH on and off. It takes effect with the next request.
func (c *Conn) SetUnauthenticated(on bool) { c.unauth, c.unauthReply = on, "" }

// DeferLogin is SetUnauthenticated(true) for a client that needs no AUTH but cannot be logged in yet. A request beyond the bounds
// gets reason instead of a protocol error, so that the client retries it.
func (c *Conn) DeferLogin(reason resp.Error) { c.unauth, c.unauthReply = true, reason }

// SetClass moves the connection to another class of output limits.
func (c *Conn) SetClass(class Class) { c.class.Store(uint32(class)) }

// Class returns the connection's class of output limits. Any goroutine.
func (c *Conn) Class() Class { return Class(c.class.Load()) }

// Pending returns how many reply bytes are not sent yet, pushes of other goroutines left out.
func (c *Conn) Pending() int { return c.queueBytes + c.Out.Len() - c.outSent }

// Detached is a connection that left its loop.
type Detached struct {
	Conn   net.Conn // blocking from now on; the new owner's
	Unread []byte   // what the client sent behind the running command
	Unsent []byte   // replies that were not sent; to be sent first
}

// Detach takes the connection away from the loop, for owners that want to read and write it themselves (replica links).
// Inside Command, the running command is the last one. Closed is called with ErrDetached at the end of the turn. It fails
// while replies are held back.
func (c *Conn) Detach() (*Detached, error) {
	return c.loop.detach(c)
}

// position returns the stream position behind everything in Out.
func (c *Conn) position() int64 {
	return c.sentTotal + int64(c.Pending())
}

func isLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}
