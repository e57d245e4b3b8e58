package peers

import (
	"errors"
	"net"
	"time"
)

const (
	watchInterval = time.Second
	// watchProbes is Linux's maximum, so that an idle connection survives an outage of two minutes.
	watchProbes = 127
)

// ErrHostSilent describes a connection that WatchHost has closed.
var ErrHostSilent = errors.New("its host has stopped answering")

// WatchHost closes conn if the peer's host has stopped answering, as after a power failure, which sends no reset. While the host is
// silent, it asks giveUp once a second on another goroutine. It ends when conn is closed, and ignores connections other than TCP.
func WatchHost(conn net.Conn, giveUp func(silence time.Duration) bool) {
	switch c := conn.(type) {
	case interface{ NetConn() net.Conn }:
		WatchHost(c.NetConn(), giveUp)
	case *net.TCPConn:
		// If this fails, only unacknowledged data reveals the silence.
		_ = c.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: watchInterval, Interval: watchInterval, Count: watchProbes})
		scheduleCheck(c, giveUp)
	}
}

func scheduleCheck(conn *net.TCPConn, giveUp func(silence time.Duration) bool) {
	time.AfterFunc(watchInterval, func() {
		var silence time.Duration
		raw, err := conn.SyscallConn()
		if err == nil {
			err = raw.Control(func(fd uintptr) { silence = Silence(int(fd)) })
		}
		switch {
		case err != nil: // it is closed
		case silence > 0 && giveUp(silence):
			_ = conn.SetLinger(0) // unsent commands must not reach a host that returns
			_ = conn.Close()
		default:
			scheduleCheck(conn, giveUp)
		}
	})
}
