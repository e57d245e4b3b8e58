//go:build integration

package parity

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
)

// host describes the machine and the network of a client. The zero value is fast.
type host struct {
	bytesPerSecond int
	// The host stops once, in the middle of the first exchange after pauseAt.
	pauseAt, pause time.Duration
}

func (h host) String() string {
	switch {
	case h.pause > 0:
		return fmt.Sprintf("pauses for %v", h.pause)
	case h.bytesPerSecond > 0:
		return fmt.Sprintf("%d MB/s", h.bytesPerSecond/mb)
	}
	return "fast"
}

// dial connects with the segment size of Ethernet and a fixed window. With the defaults of the loopback interface, the kernel
// would buffer megabytes that the server has to hold on a real network.
func dial(addr string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: proc.Patience, Control: func(_, _ string, raw syscall.RawConn) (err error) {
		control := raw.Control(func(fd uintptr) {
			err = errors.Join(syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1460),
				syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 128*kb),
				syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_SNDBUF, 128*kb))
		})
		return errors.Join(control, err)
	}}
	return dialer.Dial("tcp", addr)
}

// link is a connection at the speed of its host. The actor's goroutine owns it.
type link struct {
	net.Conn
	host  host
	start time.Time     // of the run; until it is set, the link is fast
	owed  time.Duration // transfer time that the link has not slept yet
	slept time.Duration // in total
}

const transferUnit = 64 * kb

func (l *link) Read(p []byte) (int, error) {
	l.delay()
	l.SetReadDeadline(time.Now().Add(proc.Patience))
	n, err := l.Conn.Read(p[:min(len(p), transferUnit)])
	l.charge(n)
	return n, err
}

func (l *link) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		if written > 0 {
			l.delay()
		}
		var n int
		l.SetWriteDeadline(time.Now().Add(proc.Patience))
		n, err = l.Conn.Write(p[written:min(len(p), written+transferUnit)])
		l.charge(n)
		written += n
	}
	return written, err
}

func (l *link) charge(bytes int) {
	if l.host.bytesPerSecond > 0 && !l.start.IsZero() {
		l.owed += time.Duration(bytes) * time.Second / time.Duration(l.host.bytesPerSecond)
	}
}

func (l *link) delay() {
	now := time.Now()
	if !l.start.IsZero() && now.Sub(l.start) >= l.host.pauseAt {
		l.owed, l.host.pause = l.owed+l.host.pause, 0
	}
	if l.owed >= 20*time.Millisecond {
		time.Sleep(l.owed)
		l.owed, l.slept = 0, l.slept+time.Since(now)
	}
}
