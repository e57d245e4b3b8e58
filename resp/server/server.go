// Package server owns the sockets of clients: listeners, connections, event loops, and the buffers and limits between a
// socket and the commands. It cuts requests out of the input, calls its [Handler], and writes the replies.
//
// resp/dispatch is its handler; cluster/node builds and stops it. Tests drive it with handlers of their own.
//
// It must not know commands, sessions, users or the store. What a reply means, whether a client may ask, and why a client
// waits is the handler's business; the server only lets it pause a client, hold a reply back, and push bytes.
//
// # A loop
//
// A [Loop] is one goroutine that serves its connections in rounds:
//
//  1. poll: which sockets have something (never blocking while there is work; else parked, without occupying a thread)
//  2. mail: what other goroutines asked for (Post, Do, Push, CloseAsync)
//  3. turns: for each readable connection one read and at most 1024 requests, or fewer after Conn.EndTurn; a connection
//     with more input takes another turn next round, so a long pipeline delays others by one turn
//  4. Handler.BeforeWrite, then one write for each connection with output, then burials (Handler.Closed)
//  5. Handler.Housekeeping
//
// One loop at a time owns a connection, so nothing about it needs a lock but the queue that other goroutines push to. With
// Options.Adaptive, connections change loops between requests; see move.go, balancer.go and rescue.go.
// Request arguments are sub-slices of the loop's one read buffer; only an incomplete rest is copied to the connection. Output
// buffers are lent for the round. So a command allocates nothing here, and an idle connection holds no buffer.
//
// On Linux the loop polls its own epoll descriptor with raw system calls. When nothing is there it waits inside that call while
// events are frequent (Options.Brisk), and otherwise parks by showing that descriptor to Go's poller. Elsewhere, and for any
// net.Conn given to Adopt, two goroutines per connection carry bytes to and from the loop behind the same interface.
// The build tag "portable" selects that path on Linux, so that it can be tested there.
//
// TLS has its handshake on a goroutine of its own, and is spoken on the loop after that (tlsSocket): with two goroutines per
// connection it served 1,100 requests a second at P=1, on the loop 31,000.
//
// # Several at a time
//
// Of clients that are readable in the same round the loop receives with one system call, and with another it sends their replies,
// up to 64 at a time, by io_uring (resp/uring). epoll still tells who has something. Only what is plain goes this way: up to 4 KB of
// input from a client that is not paused and of whose earlier input nothing waits; up to 16 KB of output that no hold, push or
// limit concerns. All else takes a call for each client, behind the ring and as if there were none. So does everything where
// io_uring is refused (kernels before 5.6, the filters of many containers, kernel.io_uring_disabled) or not wanted (Options.OneByOne).
//
// It was made for virtual machines, where a system call costs 1 µs: there 50 clients get 1.3 times as many replies at P=16, and 1.0
// to 1.1 times as many at P=1.
//
// # Foreseeing
//
// Connections that are readable in a round are read one after the other and only then executed. Before, and every 32 requests of
// a long pipeline, the first arguments of what comes are shown to the handler (Foreseer), which has the memory of all these keys
// fetched at a time: a lookup follows addresses from cache line to cache line, and waiting for each was a third of
// the CPU at P=16.
//
// # System calls
//
// Without pipelines, system calls dominate the cost of a request. Busy polling before parking costs CPU without raising
// throughput on a busy machine. Measurements are in docs/reference/performance.md.
//
// The loop makes raw system calls only. An ordinary one wakes the runtime's monitor thread, which looks around every 20 µs
// from then on; one a round cost 1.3 µs per operation at P=1.
//
// # Order
//
// Replies leave in the order of their requests. A push made by another goroutine comes behind the replies of all commands
// of that connection that had finished, and behind earlier pushes. HoldUntil keeps a reply and everything behind it
// back until an offset is released. A Deferral lets later replies overtake it.
package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/internal/budget"
)

// Server is the listeners and loops of one node. Its methods may be called from any goroutine that is not a loop, unless they
// say otherwise.
type Server struct {
	// Stats may be read at any time.
	Stats Stats

	// Immutable after construction.
	handler  Handler
	opts     Options
	loops    []*Loop
	budget   *budget.Budget
	balancer *balancer // nil if connections stay on their loops

	settings atomic.Pointer[Settings]
	released atomic.Int64 // see Release

	holdPolicy atomic.Uint32 // a HoldPolicy
	senders    atomic.Int32  // running calls of SendReplies
	nextID     atomic.Uint64

	endpointIDs atomic.Uint64 // see Conn.setEndpoint

	turn atomic.Uint64 // round robin over loops
	open atomic.Int64  // connections accepted and not closed

	overflow  atomic.Int64  // connections with admission.overflow
	refusals  atomic.Int64  // clients too many, in their TLS handshake; see secure
	computing chan struct{} // held by who computes for a TLS handshake

	inputs sharedInputs

	pushPool    pushPool
	largePooled atomic.Int64 // capacity of every loop's largePool and hugePool

	clientBytes atomic.Int64 // sum of Conn.counted: see evict.go
	notices     atomic.Int64 // sum of Conn.notices
	futile      atomic.Int64 // of clientBytes, when last nobody could be evicted; 0: try
	evicting    sync.Mutex   // held by the one who looks whom to evict; under it Server.mu and loops' mailboxes
	ranking     ranking

	mu struct {
		sync.Mutex
		conns     map[uint64]*Conn
		listeners []*listener
		started   bool
		stopped   bool
	}
	running sync.WaitGroup // loops
}

// New builds a server. It opens nothing but its loops' poll descriptors.
func New(opts Options, h Handler) (*Server, error) {
	if err := opts.Settings.Validate(); err != nil {
		return nil, err
	}
	if opts.Clock == nil {
		opts.Clock = systemClock
	}
	if opts.Events == nil {
		opts.Events = func(Event) {}
	}
	if len(opts.Bind) == 0 {
		opts.Bind = []string{"127.0.0.1", "-::1"}
	}
	if opts.Loops == 0 {
		opts.Loops = 1
		if n := runtime.NumCPU(); n > 3 {
			opts.Loops = n / 2
		}
	}
	s := &Server{handler: h, opts: opts, computing: make(chan struct{}, atOnceHandshakes())}
	s.budget = h.Budget()
	s.mu.conns = make(map[uint64]*Conn)
	set := opts.Settings.withDefaults()
	s.settings.Store(&set)
	for i := range opts.Loops {
		l, err := newLoop(s, i)
		if err != nil {
			for _, l := range s.loops {
				l.poll.close()
			}
			return nil, fmt.Errorf("event loop: %w", err)
		}
		s.loops = append(s.loops, l)
	}
	s.balancer = newBalancer(s)
	if err := s.openGuards(); err != nil {
		for _, l := range s.loops {
			l.poll.close()
		}
		return nil, fmt.Errorf("event loop: %w", err)
	}
	return s, nil
}

// Listen opens the listeners of Options; connections queue up until Start. A failure is a *BindError, and leaves nothing
// open.
func (s *Server) Listen() error {
	if err := s.Rebind(s.opts.Bind, s.opts.Port, s.opts.TLSPort); err != nil {
		return err
	}
	if s.opts.UnixSocket == "" {
		return nil
	}
	ln, err := listenUnix(s.opts.UnixSocket, s.opts.UnixGroup, s.opts.UnixPerm, s.Settings().TCPBacklog)
	if err != nil {
		s.closeListeners()
		return err
	}
	s.mu.Lock()
	s.mu.listeners = append(s.mu.listeners, ln)
	s.mu.Unlock()
	s.loops[0].serve(ln)
	return nil
}

// Rebind changes the TCP addresses that are listened on (CONFIG SET bind, port, tls-port). Listeners that stay are not touched.
// On failure everything is as before.
func (s *Server) Rebind(bind []string, port, tlsPort int) error {
	if len(bind) == 0 {
		bind = []string{"127.0.0.1", "-::1"}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.stopped {
		return ErrStopped
	}
	var b rebinding
	var err error
	ports := []portSpec{
		{port, false, false}, {tlsPort, true, false},
		{s.opts.EndpointPort, false, true}, {s.opts.EndpointTLSPort, true, true},
		{s.opts.ReaderPort, false, true}, {s.opts.ReaderTLSPort, true, true},
	}
	for _, p := range ports {
		if err == nil {
			err = s.rebind(&b, bind, p)
		}
	}
	for _, ln := range b.muted { // who stays has to listen beside the new ones
		if err == nil && slices.Contains(b.keep, ln) {
			if taken := ln.unmute(s.Settings().TCPBacklog); taken != nil {
				err = &BindError{Addr: ln.spec, Port: ln.port, Err: taken}
			}
		}
	}
	if err != nil {
		for _, ln := range b.fresh {
			ln.close()
		}
		for _, ln := range b.muted {
			if unmute := ln.unmute(s.Settings().TCPBacklog); unmute != nil {
				return fmt.Errorf("%w; no longer listening on %s: %w", err, ln.name(), unmute)
			}
		}
		return err
	}
	keep, fresh := b.keep, b.fresh
	for _, ln := range s.mu.listeners {
		if ln.unix != "" {
			keep = append(keep, ln)
		} else if !slices.Contains(keep, ln) {
			s.loops[0].unserve(ln)
		}
	}
	for _, ln := range fresh {
		s.loops[0].serve(ln)
	}
	s.mu.listeners = append(keep, fresh...)
	return nil
}

// rebinding is what Rebind has done so far.
type rebinding struct {
	keep, fresh []*listener
	muted       []*listener // do not listen for now
}

// portSpec is a TCP port and the kind of its connections.
type portSpec struct {
	port          int
	tls, endpoint bool
}

// rebind is Rebind for one port; 0 is none. REQUIRES: s.mu.
func (s *Server) rebind(b *rebinding, bind []string, p portSpec) error {
	port, secure := p.port, p.tls
	if port == 0 {
		return nil
	}
	backlog := s.Settings().TCPBacklog
	before, tried := len(b.keep)+len(b.fresh), false
	for _, addr := range bind {
		if i := slices.IndexFunc(s.mu.listeners, func(ln *listener) bool { return ln.spec == addr && portSpec{ln.port, ln.tls, ln.endpoint} == p }); i >= 0 {
			b.keep = append(b.keep, s.mu.listeners[i])
			continue
		}
		ln, err := listenTCP(addr, port, secure, backlog)
		if err != nil && errors.Is(err, syscall.EADDRINUSE) && !tried {
			// Perhaps in use by ourselves: 127.0.0.1 cannot be had while * is open.
			tried = true
			if muted := s.muteTCP(port); len(muted) > 0 {
				b.muted = append(b.muted, muted...)
				ln, err = listenTCP(addr, port, secure, backlog)
			}
		}
		switch {
		case err == nil:
			ln.endpoint = p.endpoint
			b.fresh = append(b.fresh, ln)
		case err.Optional && err.missing():
			s.opts.Events(BindFailed{Addr: addr, Err: err.Err})
		default:
			return err
		}
	}
	if len(b.keep)+len(b.fresh) == before {
		return &BindError{Addr: fmt.Sprint(bind), Port: port, Err: errors.New("none of the addresses exists")}
	}
	return nil
}

// muteTCP makes the TCP listeners on port stop listening, so that their addresses are free, and
// returns them. REQUIRES: s.mu.
func (s *Server) muteTCP(port int) (muted []*listener) {
	for _, ln := range s.mu.listeners {
		if ln.unix == "" && ln.port == port && ln.mute() == nil {
			muted = append(muted, ln)
		}
	}
	return muted
}

// TCPAddrs returns the addresses that are listened on.
func (s *Server) TCPAddrs() []net.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	var addrs []net.Addr
	for _, ln := range s.mu.listeners {
		if ln.unix == "" {
			addrs = append(addrs, ln.addr)
		}
	}
	return addrs
}

// Start runs the loops.
func (s *Server) Start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.started || s.mu.stopped {
		panic("server: started twice")
	}
	s.mu.started = true
	for _, l := range s.loops {
		s.running.Add(1)
		go l.run()
		if l.watch.alarm != nil {
			s.running.Add(1)
			go s.guard(l)
		}
	}
}

// StopAccepting closes the listeners and leaves connections alone.
func (s *Server) StopAccepting() { s.closeListeners() }

func (s *Server) closeListeners() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ln := range s.mu.listeners {
		s.loops[0].unserve(ln)
	}
	s.mu.listeners = nil
}

// Stop closes the listeners, executes no further requests, sends what was answered, and closes each connection when it has
// nothing left to send, or all when ctx ends. It returns when the loops have ended; ctx' error if something was unsent.
func (s *Server) Stop(ctx context.Context) error {
	s.mu.Lock()
	if s.mu.stopped {
		s.mu.Unlock()
		s.running.Wait()
		return nil
	}
	s.mu.stopped = true
	started := s.mu.started
	s.mu.Unlock()
	s.closeListeners()
	if !started {
		for _, l := range s.loops {
			l.poll.close()
		}
		return nil
	}
	if s.balancer != nil {
		s.balancer.stop()
	}
	for _, l := range s.loops {
		l.Post(l.stopGracefully)
	}
	ended := make(chan struct{})
	go func() {
		s.running.Wait()
		close(ended)
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
	}
	for _, l := range s.loops {
		l.Post(l.stopNow)
	}
	<-ended
	return ctx.Err()
}

// Apply changes the settings. New bounds hold from each connection's next turn on; tcp-backlog for listeners opened later.
func (s *Server) Apply(set Settings) error {
	if err := set.Validate(); err != nil {
		return err
	}
	set = set.withDefaults()
	old := s.settings.Swap(&set)
	if old.ClientMemory != set.ClientMemory || set.counts() && !old.counts() {
		s.recount()
	}
	if old.Hz != set.Hz {
		for _, l := range s.loops {
			if l.share.rank == 0 { // all loops without a balancer, and otherwise the leader
				l.poll.setHz(set.Hz)
			}
		}
	}
	return nil
}

// Settings returns the settings in force. Any goroutine.
func (s *Server) Settings() Settings { return *s.settings.Load() }

// Loops returns the loops. Any goroutine.
func (s *Server) Loops() []*Loop { return s.loops }

// Conns returns the open connections, ascending by id. Any goroutine.
func (s *Server) Conns() []*Conn {
	s.mu.Lock()
	conns := make([]*Conn, 0, len(s.mu.conns))
	for _, c := range s.mu.conns {
		conns = append(conns, c)
	}
	s.mu.Unlock()
	slices.SortFunc(conns, func(a, b *Conn) int { return int(a.id) - int(b.id) })
	return conns
}

// Conn returns the open connection with this id, or nil. Any goroutine.
func (s *Server) Conn(id uint64) *Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.conns[id]
}

// Release lets replies go that were held until off or less. Offsets below the last one change nothing. Any goroutine.
func (s *Server) Release(off int64) {
	for {
		old := s.released.Load()
		if off <= old {
			return
		}
		if s.released.CompareAndSwap(old, off) {
			break
		}
	}
	for _, l := range s.loops {
		if l.hasHolds.Load() {
			l.wakeForReplies()
		}
	}
}

func (s *Server) admitStream(nc net.Conn, fd int, endpoint bool) error {
	s.mu.Lock()
	stopped := s.mu.stopped
	s.mu.Unlock()
	if stopped {
		nc.Close()
		return ErrStopped
	}
	addr := peerName(nc.RemoteAddr(), nc.LocalAddr())
	how, ok := s.admit(addr, fd, endpoint)
	if !ok {
		nc.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = nc.Write(s.rejection())
		nc.Close()
		return s.settings.Load().MaxClientsText
	}
	return s.adoptStream(nc, addr, how)
}

// adoptStream serves a connection that was admitted.
func (s *Server) adoptStream(nc net.Conn, addr string, how admission) error {
	sock := newStreamSocket(nc)
	l := s.nextLoop()
	c := s.newConn(l, sock, addr, peerName(nc.LocalAddr(), nc.LocalAddr()), nc.LocalAddr().Network() == "unix")
	if tc, ok := nc.(*tls.Conn); ok {
		c.setTLS(tc)
	}
	c.setAdmission(how)
	if !l.postOpen(func() {
		l.adopt(c)
		sock.start(func() { l.wakeFor(c) })
	}) {
		s.unadmit(how)
		nc.Close()
		return ErrStopped
	}
	return nil
}

// nextLoop returns the loop for a new connection. Inactive loops take their turn, because the connection may never be able to move.
func (s *Server) nextLoop() (l *Loop) {
	_, now := s.opts.Clock()
	for range s.loops {
		if l = s.loops[int(s.turn.Add(1)-1)%len(s.loops)]; !l.stalled(now) {
			break
		}
	}
	return l
}

func (s *Server) newConn(l *Loop, sock socket, addr, localAddr string, unix bool) *Conn {
	_, mono := s.opts.Clock()
	c := &Conn{srv: s, loop: l, sock: sock, id: s.nextID.Add(1), addr: addr, localAddr: localAddr, unix: unix, createdAt: mono}
	c.home.Store(l)
	c.Out.Proto = resp.RESP2
	c.lastMs.Store(mono / 1e6)
	return c
}

// peerName renders an address as CLIENT LIST shows it; a unix peer has no name, so the path of our end stands for it.
func peerName(a, local net.Addr) string {
	if a == nil || a.Network() == "unix" {
		return local.String() + ":0"
	}
	return a.String()
}
