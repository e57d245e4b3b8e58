package server

import (
	"errors"
	"net"
)

// errAgain is what a socket answers when nothing can be read or written now; the loop will hear when that changes.
var errAgain = errors.New("try again")

// socket is the way bytes come and go. All kinds behave like a non-blocking descriptor: *fdSocket is one (Linux, plain
// TCP and unix sockets), *tlsSocket has one, *streamSocket imitates one with two goroutines over any net.Conn (other systems).
// All methods are called on the connection's loop, except peerClosed.
type socket interface {
	// fd returns the descriptor number, or −1.
	fd() int
	// read fills p with what is there: n > 0, or errAgain, io.EOF or another error.
	read(p []byte) (n int, err error)
	// write sends what can be sent of p now: n > 0, or errAgain or another error.
	write(p []byte) (n int, err error)
	// wantWrite says whether the loop wants to hear when write can go on.
	wantWrite(on bool) error
	// wantRead says whether the loop wants to hear when there is input. It does at first.
	wantRead(on bool) error
	// peerClosed reports whether the input has ended, even if a part of it is unread. After close, its result is arbitrary.
	peerClosed() bool
	// forget takes the socket out of the loop's sight; after that close and detach may follow.
	forget()
	close()
	// detach gives up the socket as a blocking net.Conn. unread and unsent are bytes on the way inside the socket. After an
	// error the socket is closed.
	detach() (nc net.Conn, unread, unsent []byte, err error)
}

// PeerClosed reports whether c is being closed or its peer has closed its side, even if c's loop has not noticed that yet. It costs a
// system call. Any goroutine.
func PeerClosed(c *Conn) bool {
	return c.sock.peerClosed() || c.Doomed() // in this order, because Doomed is true before the descriptor can be reused
}

// inward is a socket that holds bytes itself. It has the loop look at it by wakeFor.
type inward interface {
	socket
	// state reports whether read and write would now give something else than errAgain.
	state() (readable, writable bool)
}
