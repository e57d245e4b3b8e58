//go:build !portable

package server

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// pollEvents is how many events one poll takes; more wait for the next round.
const pollEvents = 512

// maxVector is the number of buffers in one vectored write.
const maxVector = 64

// acceptsPerRound bounds how many connections a listener adds in one round.
const acceptsPerRound = 128

// poller is a loop's epoll descriptor, with an eventfd for waking it and timers for its ticks and alarms.
type poller struct {
	epoll
	loop *Loop

	// Immutable after construction.
	evfd       int
	tmfd, alfd int // ticks; alarms of WakeAt

	// Owned by the loop.
	table  []watched // by descriptor number
	gen    int32
	aside  []unix.EpollEvent // see setAside
	apart  bool              // events are set aside: the requests further up the stack may lie in together's slots
	cipher []byte            // lent to a TLS connection while it encrypts

	vector [maxVector]unix.Iovec // see writeVector

	together *together // nil without io_uring

	woken     atomic.Bool // the eventfd was written and the loop has not looked since
	abandoned atomic.Bool // table has entries for sweep

	closing struct {
		sync.Mutex // held while evfd or tmfd is used by another goroutine
		done       bool
	}
}

// watched is what a descriptor number means to the loop. gen tells the present owner of the number from an earlier one whose
// events may still lie in the batch.
type watched struct {
	gen  int32
	conn *Conn
	ln   *listener
}

func newPoller(l *Loop, hz int) (*poller, error) {
	p := &poller{loop: l, evfd: -1, tmfd: -1, alfd: -1}
	err := p.open(l.srv.opts.Brisk)
	if err != nil {
		return nil, err
	}
	p.evfd, err = unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err == nil {
		p.tmfd, err = unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	}
	if err == nil {
		p.alfd, err = unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	}
	if err == nil { // each write is an edge, which saves the read that would clear the count
		err = p.ctl(unix.EPOLL_CTL_ADD, p.evfd, unix.EPOLLIN|unix.EPOLLET, 0)
	}
	for _, fd := range []int{p.tmfd, p.alfd} {
		if err == nil {
			err = p.ctl(unix.EPOLL_CTL_ADD, fd, unix.EPOLLIN, 0)
		}
	}
	if err != nil {
		p.close()
		return nil, err
	}
	if !l.srv.opts.OneByOne {
		p.together = newTogether()
	}
	p.setHz(hz)
	return p, nil
}

// setHz changes the rate of ticks. They come at whole multiples of their interval, so that all loops and whoever else
// keeps to that wake up at once. Any goroutine.
func (p *poller) setHz(hz int) {
	every := int64(time.Second) / int64(hz)
	_, now := systemClock()
	spec := unix.ItimerSpec{Interval: unix.NsecToTimespec(every), Value: unix.NsecToTimespec(now - now%every + every)}
	p.closing.Lock()
	defer p.closing.Unlock()
	if !p.closing.done {
		// Cannot fail: the descriptor is a timer and the interval is valid.
		unix.TimerfdSettime(p.tmfd, unix.TFD_TIMER_ABSTIME, &spec, nil)
	}
}

// alarmIn sets the alarm, in place of an earlier one. On the loop only.
func (p *poller) alarmIn(d time.Duration) {
	// Cannot fail: the descriptor is a timer and the time is valid.
	unix.TimerfdSettime(p.alfd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil)
}

// wake ends the loop's wait, or makes the next one return at once. Any goroutine.
func (p *poller) wake() {
	if !p.woken.CompareAndSwap(false, true) {
		return
	}
	one := [8]byte{1}
	p.closing.Lock()
	defer p.closing.Unlock()
	if !p.closing.done {
		unix.RawSyscall(unix.SYS_WRITE, uintptr(p.evfd), uintptr(unsafe.Pointer(&one)), unsafe.Sizeof(one))
	}
}

// takeWake reports whether somebody woke the loop since it looked last. What they left was there before.
func (p *poller) takeWake() bool { return p.woken.Load() && p.woken.Swap(false) }

// setAside keeps the events that are being worked off until takeUp, so that others can be waited for in between.
func (p *poller) setAside() {
	p.aside = append(p.aside[:0], p.events[:p.n]...)
	p.apart = true
}

func (p *poller) takeUp() {
	p.n = copy(p.events[:], p.aside)
	p.apart = false
}

// serve works off the events of the last wait.
func (p *poller) serve() {
	if p.together != nil && p.n > 1 && !p.apart {
		p.receive()
	}
	for i := range p.n {
		ev := &p.events[i]
		fd := int(ev.Fd)
		switch fd {
		case p.evfd:
			if ev.Pad != 0 { // see watchInput
				p.loop.pollInput(ev.Pad)
			}
			continue
		case p.alfd:
			clearCount(fd)
			continue
		case p.tmfd:
			clearCount(fd)
			p.loop.ticked = true
			continue
		}
		if fd >= len(p.table) || p.table[fd].gen != ev.Pad {
			continue
		}
		w := p.table[fd]
		if w.ln != nil {
			w.ln.acceptSome(p.loop)
			continue
		}
		if ev.Events == 0 || !p.loop.claim(w.conn) { // receive clears the events that it has served
			continue
		}
		if ev.Events&unix.EPOLLOUT != 0 {
			p.loop.writable(w.conn)
		}
		if ev.Events&^uint32(unix.EPOLLOUT) != 0 {
			if ev.Events&unix.EPOLLHUP != 0 { // also reported for a socket that is not being read
				w.conn.reset = true
			}
			p.loop.readable(w.conn)
			if w.conn.tls {
				p.loop.requeueIfReadable(w.conn, w.conn.sock.(inward))
			}
		}
	}
	p.loop.executeGroup()
	p.n = 0
}

// clearCount reads a timerfd, so that it is not reported again.
func clearCount(fd int) {
	var count [8]byte
	unix.RawSyscall(unix.SYS_READ, uintptr(fd), uintptr(unsafe.Pointer(&count)), unsafe.Sizeof(count))
}

func (p *poller) ctl(op, fd int, events uint32, gen int32) error {
	ev := unix.EpollEvent{Events: events, Fd: int32(fd), Pad: gen}
	if _, _, errno := unix.RawSyscall6(unix.SYS_EPOLL_CTL, uintptr(p.epfd), uintptr(op), uintptr(fd), uintptr(unsafe.Pointer(&ev)), 0, 0); errno != 0 {
		return os.NewSyscallError("epoll_ctl", errno)
	}
	return nil
}

func (p *poller) watch(fd int, conn *Conn, ln *listener) error {
	for fd >= len(p.table) {
		p.table = append(p.table, make([]watched, max(64, len(p.table)))...)
	}
	p.gen++
	p.table[fd] = watched{gen: p.gen, conn: conn, ln: ln}
	return p.ctl(unix.EPOLL_CTL_ADD, fd, unix.EPOLLIN, p.gen)
}

func (p *poller) unwatch(fd int) {
	p.table[fd] = watched{gen: -1}
	// The descriptor may have been duplicated (Detach), so closing it is not enough. An error means it is not there.
	_ = p.ctl(unix.EPOLL_CTL_DEL, fd, 0, 0)
}

// watchInput polls in, whose events are those of the eventfd with a number. It reports whether that has worked. Any goroutine.
func (p *poller) watchInput(in sharedInput) bool { return p.controlInput(unix.EPOLL_CTL_ADD, in) }

func (p *poller) unwatchInput(in sharedInput) { p.controlInput(unix.EPOLL_CTL_DEL, in) }

func (p *poller) controlInput(op int, in sharedInput) (ok bool) {
	_ = in.Control(func(fd uintptr) {
		ok = unix.EpollCtl(p.epfd, op, int(fd), &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(p.evfd), Pad: in.id}) == nil
	})
	return ok
}

func (p *poller) close() {
	p.closing.Lock()
	defer p.closing.Unlock()
	if p.closing.done {
		return
	}
	p.closing.done = true
	for _, fd := range []int{p.evfd, p.tmfd, p.alfd} {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
	p.epoll.close()
	if alarm := p.loop.watch.alarm; alarm != nil {
		alarm.Close()
	}
	if p.together != nil {
		p.together.ring.Close()
	}
}

// fdSocket is a non-blocking descriptor that a poller watches. recvfrom and sendto do less on their way to the socket than read
// and write.
type fdSocket struct {
	num  int
	poll *poller

	ignoresInput, awaitsWrite bool // owned by the loop
}

func (s *fdSocket) fd() int { return s.num }

func (s *fdSocket) read(p []byte) (int, error) {
	for {
		n, _, errno := unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(s.num), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), 0, 0, 0)
		if errno != unix.EINTR {
			return readResult(result(n, errno))
		}
	}
}

func (s *fdSocket) write(p []byte) (int, error) {
	for {
		n, _, errno := unix.RawSyscall6(unix.SYS_SENDTO, uintptr(s.num), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), unix.MSG_NOSIGNAL, 0, 0)
		if errno != unix.EINTR {
			return writeResult(result(n, errno))
		}
	}
}

// writeVector sends up to limit bytes of c's queue and Out with one call. size is the number of bytes that it offered.
// REQUIRES: c.plain().
func (p *poller) writeVector(c *Conn, limit int) (n, size int, err error) {
	vector := p.vector[:0]
	for i := 0; i <= len(c.queue) && i < maxVector && size < limit; i++ {
		b := c.unsent(i)
		b = b[:min(len(b), limit-size)]
		vector = append(vector, unix.Iovec{Base: unsafe.SliceData(b)})
		vector[i].SetLen(len(b))
		size += len(b)
	}
	msg := unix.Msghdr{Iov: &vector[0]}
	msg.SetIovlen(len(vector))
	sent, _, errno := unix.RawSyscall(unix.SYS_SENDMSG, uintptr(c.sock.fd()), uintptr(unsafe.Pointer(&msg)), unix.MSG_NOSIGNAL)
	clear(vector)
	n, err = writeResult(result(sent, errno))
	return n, size, err
}

// result is what the kernel returned: bytes, or −errno.
func result(n uintptr, errno unix.Errno) int32 {
	if errno != 0 {
		return -int32(errno)
	}
	return int32(n)
}

func readResult(res int32) (int, error) {
	if res == 0 {
		return 0, io.EOF
	}
	return ioResult("read", res)
}

func writeResult(res int32) (int, error) { return ioResult("write", res) }

func ioResult(call string, res int32) (int, error) {
	switch {
	case res >= 0:
		return int(res), nil
	case unix.Errno(-res) == unix.EAGAIN, unix.Errno(-res) == unix.EINTR:
		return 0, errAgain
	}
	return 0, os.NewSyscallError(call, unix.Errno(-res))
}

func (s *fdSocket) wantWrite(on bool) error {
	s.awaitsWrite = on
	return s.rewatch()
}

func (s *fdSocket) wantRead(on bool) error {
	s.ignoresInput = !on
	return s.rewatch()
}

func (s *fdSocket) rewatch() error {
	events := uint32(unix.EPOLLIN)
	if s.ignoresInput {
		events = unix.EPOLLET // a hangup cannot be masked, and would otherwise be reported in every round
	}
	if s.awaitsWrite {
		events |= unix.EPOLLOUT
	}
	return s.poll.ctl(unix.EPOLL_CTL_MOD, s.num, events, s.poll.table[s.num].gen)
}

func (s *fdSocket) peerClosed() bool {
	query := unix.PollFd{Fd: int32(s.num), Events: unix.POLLRDHUP}
	var noWait unix.Timespec
	// A signal interrupts the call only if there is no event.
	_, _, _ = unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&query)), 1, uintptr(unsafe.Pointer(&noWait)), 0, 0, 0)
	return query.Revents&(unix.POLLRDHUP|unix.POLLHUP) != 0
}

func (s *fdSocket) forget() { s.poll.unwatch(s.num) }

// close cannot block, because SO_LINGER is not set. A raw call does not wake the runtime's monitor thread.
func (s *fdSocket) close() { _, _, _ = unix.RawSyscall(unix.SYS_CLOSE, uintptr(s.num), 0, 0) }

func (s *fdSocket) detach() (net.Conn, []byte, []byte, error) {
	file := os.NewFile(uintptr(s.num), "client")
	nc, err := net.FileConn(file) // duplicates the descriptor
	file.Close()
	return nc, nil, nil, err
}

// acceptor is a listening descriptor, accepted from by loop 0.
type acceptor struct {
	lfd      int
	failing  bool // the last accept failed; owned by the loop
	unixPath string
	dead     bool   // closed before the loops were started
	local    string // the local address of every connection; empty for a wildcard or a unix socket

	// Accepted sockets inherit the listener's TCP options, which saves five system calls each. Owned by the loop.
	keepAlive int  // the setting that the listener has, or -1 at first
	inherited bool // the backlog has been empty since the options were set
}

// newAcceptor takes over nl's descriptor; the net package is used for its address parsing and socket options only.
func newAcceptor(nl net.Listener, backlog int) (acceptor, error) {
	fd, err := ownDescriptor(nl)
	if err != nil {
		return acceptor{}, err
	}
	if err := unix.Listen(fd, backlog); err != nil { // listening again only changes the backlog
		unix.Close(fd)
		return acceptor{}, err
	}
	a := acceptor{lfd: fd, keepAlive: -1}
	if addr, ok := nl.Addr().(*net.TCPAddr); ok && !addr.IP.IsUnspecified() {
		a.local = (&net.TCPAddr{IP: addr.IP, Port: addr.Port}).String() // without a zone
	}
	if ul, ok := nl.(*net.UnixListener); ok {
		ul.SetUnlinkOnClose(false)
		a.unixPath = nl.Addr().String()
	}
	nl.Close()
	return a, nil
}

// ownDescriptor duplicates the descriptor of a socket of package net, so that Go's poller need not know it any more.
func ownDescriptor(socket any) (fd int, err error) {
	sc, ok := socket.(syscall.Conn)
	if !ok {
		return -1, errors.New("the socket has no file descriptor")
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return -1, err
	}
	ctlErr := raw.Control(func(orig uintptr) { fd, err = unix.FcntlInt(orig, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, errors.Join(ctlErr, err)
}

// close ends a listener that no loop watches.
func (a *acceptor) close() {
	_ = a.mute() // a child process may still have the descriptor
	unix.Close(a.lfd)
	if a.unixPath != "" {
		os.Remove(a.unixPath)
	}
}

// serve has the loop accept from ln. Any goroutine.
func (l *Loop) serve(ln *listener) {
	l.Post(func() {
		if ln.dead {
			return
		}
		if err := l.poll.watch(ln.lfd, nil, ln); err != nil {
			l.srv.Stats.AcceptFails.Inc()
			l.srv.opts.Events(AcceptFailed{Listener: ln.name(), Err: err})
		}
	})
}

// mute stops listening but keeps the socket, unmute listens again. Any goroutine.
func (a *acceptor) mute() error { return unix.Shutdown(a.lfd, unix.SHUT_RDWR) }

func (a *acceptor) unmute(backlog int) error { return unix.Listen(a.lfd, backlog) }

// unserve closes ln. Until the loop's next round connections may still be accepted. Any goroutine. If the loop does not run,
// the listener is closed at once.
func (l *Loop) unserve(ln *listener) {
	if l.srv.mu.started {
		l.Post(func() {
			l.poll.unwatch(ln.lfd)
			ln.close()
		})
		return
	}
	ln.dead = true
	ln.close()
}

func (ln *listener) acceptSome(l *Loop) {
	if keepAlive := l.srv.settings.Load().TCPKeepAlive; keepAlive != ln.keepAlive && ln.unix == "" {
		tuneTCP(ln.lfd, keepAlive)
		ln.keepAlive, ln.inherited = keepAlive, false
	}
	for range acceptsPerRound {
		fd, peer, err := accept(ln.lfd)
		if err != nil {
			ln.inherited = ln.inherited || err == unix.EAGAIN
			if err == unix.EAGAIN || err == unix.EINTR || err == unix.ECONNABORTED {
				ln.failing = false
				return
			}
			l.srv.Stats.AcceptFails.Inc()
			if !ln.failing { // told once until an accept works again: the listener stays readable
				ln.failing = true
				l.srv.opts.Events(AcceptFailed{Listener: ln.name(), Err: os.NewSyscallError("accept4", err)})
			}
			ln.rest(l)
			return
		}
		ln.failing = false
		l.accepted(ln, fd, peer)
	}
}

// accept takes a connection from a non-blocking listener. peer is the zero value on a unix socket.
func accept(lfd int) (fd int, peer netip.AddrPort, err error) {
	var sa unix.RawSockaddrAny
	size := uint32(unix.SizeofSockaddrAny)
	n, _, errno := unix.RawSyscall6(unix.SYS_ACCEPT4, uintptr(lfd), uintptr(unsafe.Pointer(&sa)), uintptr(unsafe.Pointer(&size)),
		unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0, 0)
	if errno != 0 {
		return -1, peer, errno
	}
	return int(n), addrPort(&sa), nil
}

// localAddr returns the local address of a TCP socket, or the zero value.
func localAddr(fd int) netip.AddrPort {
	var sa unix.RawSockaddrAny
	size := uint32(unix.SizeofSockaddrAny)
	_, _, _ = unix.RawSyscall(unix.SYS_GETSOCKNAME, uintptr(fd), uintptr(unsafe.Pointer(&sa)), uintptr(unsafe.Pointer(&size)))
	return addrPort(&sa)
}

func addrPort(sa *unix.RawSockaddrAny) netip.AddrPort {
	v4, v6 := (*unix.RawSockaddrInet4)(unsafe.Pointer(sa)), (*unix.RawSockaddrInet6)(unsafe.Pointer(sa))
	port := binary.BigEndian.Uint16((*[2]byte)(unsafe.Pointer(&v4.Port))[:]) // at the same offset in both
	switch sa.Addr.Family {
	case unix.AF_INET:
		return netip.AddrPortFrom(netip.AddrFrom4(v4.Addr), port)
	case unix.AF_INET6:
		return netip.AddrPortFrom(netip.AddrFrom16(v6.Addr).Unmap(), port)
	}
	return netip.AddrPort{}
}

// rest stops polling the listener for acceptPause.
func (ln *listener) rest(l *Loop) {
	gen := l.poll.table[ln.lfd].gen
	_ = l.poll.ctl(unix.EPOLL_CTL_MOD, ln.lfd, 0, gen) // cannot fail for a registered descriptor
	time.AfterFunc(acceptPause, func() {
		l.postOpen(func() {
			if l.poll.table[ln.lfd].gen == gen {
				_ = l.poll.ctl(unix.EPOLL_CTL_MOD, ln.lfd, unix.EPOLLIN, gen)
			}
		})
	})
}

func (l *Loop) accepted(ln *listener, fd int, peer netip.AddrPort) {
	s := l.srv
	isUnix := ln.unix != ""
	var addr, local string
	if isUnix {
		addr = ln.unix + ":0"
		local = addr
	} else {
		if addr, local = peer.String(), ln.local; local == "" {
			local = localAddr(fd).String()
		}
		if !ln.inherited {
			tuneTCP(fd, ln.keepAlive)
		}
	}
	if ln.tls {
		file := os.NewFile(uintptr(fd), "client")
		nc, err := net.FileConn(file) // duplicates the descriptor
		file.Close()
		if err == nil {
			s.secure(nc, addr, local, ln.endpoint)
		}
		return
	}
	how, ok := s.admit(addr, fd, ln.endpoint)
	if !ok {
		_, _ = unix.Write(fd, s.rejection())
		unix.Close(fd)
		return
	}
	to := s.nextLoop()
	c := s.newConn(to, &fdSocket{num: fd, poll: to.poll}, addr, local, isUnix)
	c.setAdmission(how)
	if to == l {
		l.adoptFD(c)
		return
	}
	if !to.postOpen(func() { to.adoptFD(c) }) {
		s.unadmit(how)
		unix.Close(fd)
	}
}

func (l *Loop) adoptFD(c *Conn) {
	if err := l.poll.watch(c.sock.fd(), c, nil); err != nil {
		l.adopt(c)
		c.Close(err)
		return
	}
	l.adopt(c)
}

// tuneTCP sets what Redis sets on a client's socket. Failures are harmless.
func tuneTCP(fd, keepAlive int) {
	unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1)
	if keepAlive <= 0 {
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 0)
		return
	}
	unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1)
	unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, keepAlive)
	unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, max(keepAlive/3, 1))
	unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, 3)
}
