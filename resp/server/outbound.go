package server

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"syscall"
)

// Receiver owns an outbound connection, on which the server is the client. Its methods run on the connection's loop.
type Receiver interface {
	// Attached is the first call. Requests may be sent with Conn.Write from now on.
	Attached(c *Conn)
	// Receive consumes a prefix of in and returns its length. The rest is passed again when more input has arrived.
	Receive(in []byte) (used int)
	// Closed is the last call.
	Closed(why error)
}

// Attach serves an outbound connection on l, after a TLS handshake if conf is not nil. It takes ownership of nc. The connection
// counts toward ClientBytes but is not a client. Attach blocks, so it must not be called on a loop. If it returns an error,
// r is never called.
func (l *Loop) Attach(ctx context.Context, nc net.Conn, conf *tls.Config, r Receiver) error {
	addr, local := peerName(nc.RemoteAddr(), nc.LocalAddr()), peerName(nc.LocalAddr(), nc.LocalAddr())
	if l.srv.inReserve(descriptor(nc)) {
		nc.Close()
		return syscall.EMFILE
	}
	sock, err := l.socketOf(ctx, nc, conf)
	if err != nil {
		return err
	}
	c := l.srv.newConn(l, sock, addr, local, false)
	c.receiver, c.tls = r, conf != nil
	c.SetShared()
	if !l.postOpen(func() { l.register(c) }) {
		sock.close()
		return ErrStopped
	}
	return nil
}

// PipeAddr is the address of the client end of a Pipe.
const PipeAddr = "endpoint:0"

// Pipe is Attach for a connection to this server itself. accept is called on l with the server's end, after Handler.Opened and
// before any request.
func (l *Loop) Pipe(ctx context.Context, r Receiver, accept func(*Conn)) error {
	ends, err := socketPair()
	if err != nil {
		return err
	}
	sock, err := l.socketOf(ctx, ends[0], nil)
	if err != nil {
		ends[1].Close()
		return err
	}
	s := l.srv
	c := s.newConn(l, sock, PipeAddr, PipeAddr, true)
	if !l.postOpen(func() {
		s.open.Add(1) // maxclients must not keep the node from reaching itself
		s.Stats.Connected.Add(1)
		l.register(c)
		accept(c)
	}) {
		sock.close()
		ends[1].Close()
		return ErrStopped
	}
	return l.Attach(ctx, ends[1], nil, r)
}

func socketPair() (ends [2]net.Conn, err error) {
	syscall.ForkLock.RLock()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fds[0])
		syscall.CloseOnExec(fds[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return ends, os.NewSyscallError("socketpair", err)
	}
	var errs [2]error
	for i, fd := range fds {
		file := os.NewFile(uintptr(fd), "pipe")
		ends[i], errs[i] = net.FileConn(file) // duplicates the descriptor
		file.Close()
	}
	if err = errors.Join(errs[:]...); err != nil {
		for _, end := range ends {
			if end != nil {
				end.Close()
			}
		}
	}
	return ends, err
}

// SetShared marks a connection that carries the requests of other clients. It is exempt from output limits and the idle timeout,
// which apply to each of those clients instead. On the loop.
func (c *Conn) SetShared() {
	c.shared, c.noIdle = true, true
	c.isShared.Store(true)
}

// Shared reports whether SetShared has been called. Any goroutine.
func (c *Conn) Shared() bool { return c.isShared.Load() }

// BoundSharedReplies applies the limit of a normal client to each further reply of a shared connection. A longer reply is replaced
// by substitute, and the connection stays open. nil removes the bound. On the loop.
func (c *Conn) BoundSharedReplies(substitute []byte) { c.substitute = substitute }

// Sent returns the number of bytes that the socket has accepted. With TLS, more may have been sent. On the loop.
func (c *Conn) Sent() int64 { return c.sentTotal }
