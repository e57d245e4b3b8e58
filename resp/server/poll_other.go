//go:build !linux || portable

package server

import (
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/store/monoclock"
)

// poller is the wait of a loop whose sockets are all streams: their goroutines wake it.
type poller struct {
	loop   *Loop
	bell   chan struct{}
	ticker *time.Ticker
	woken  atomic.Bool
}

func newPoller(l *Loop, hz int) (*poller, error) {
	return &poller{loop: l, bell: make(chan struct{}, 1), ticker: time.NewTicker(time.Second / time.Duration(hz))}, nil
}

func (p *poller) setHz(hz int) { p.ticker.Reset(time.Second / time.Duration(hz)) }

func (p *poller) wake() {
	if p.woken.CompareAndSwap(false, true) {
		select {
		case p.bell <- struct{}{}:
		default:
		}
	}
}

func (p *poller) alarmIn(d time.Duration) { time.AfterFunc(d, p.wake) }

func (p *poller) takeWake() bool { return p.woken.Load() && p.woken.Swap(false) }

func (p *poller) wait(block bool) {
	if !block || p.woken.Load() {
		select {
		case <-p.bell:
		case <-p.ticker.C:
			p.loop.ticked = true
		default:
		}
		return
	}
	select {
	case <-p.bell:
	case <-p.ticker.C:
		p.loop.ticked = true
	}
}

// waitsLong is false because this poller does not measure its waits.
func (p *poller) waitsLong() bool { return false }

// This poller never reads an Input.
func (p *poller) keepsThread() bool           { return false }
func (p *poller) watchInput(sharedInput) bool { return false }
func (p *poller) unwatchInput(sharedInput)    {}

func (p *poller) serve() {}

// send has nothing to gain here.
func (p *poller) send([]*Conn) {}

func (c *Conn) plain() bool { return false }

func (p *poller) writeVector(*Conn, int) (n, size int, err error) {
	panic("server: vectored write without a descriptor")
}

func (p *poller) close() { p.ticker.Stop() }

// acceptor is a listener with a goroutine that accepts from it.
// Guarded by Server.mu.
type acceptor struct {
	nl    net.Listener
	muted bool
	start func() // starts the goroutine for nl
}

func newAcceptor(nl net.Listener, _ int) (acceptor, error) { return acceptor{nl: nl}, nil }

func (a *acceptor) close() { a.nl.Close() }

func (l *Loop) serve(ln *listener) {
	ln.start = func() { go l.accept(ln, ln.nl) }
	ln.start()
}

func (l *Loop) accept(ln *listener, nl net.Listener) {
	for {
		nc, err := nl.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			l.srv.Stats.AcceptFails.Inc()
			l.srv.opts.Events(AcceptFailed{Listener: ln.name(), Err: err})
			time.Sleep(acceptPause)
			continue
		}
		if tc, ok := nc.(*net.TCPConn); ok {
			idle := time.Duration(l.srv.settings.Load().TCPKeepAlive) * time.Second
			tc.SetKeepAliveConfig(net.KeepAliveConfig{Enable: idle > 0, Idle: idle, Interval: idle / 3, Count: 3})
		}
		if ln.tls {
			l.srv.secure(nc, nc.RemoteAddr().String(), ln.name(), ln.endpoint)
		} else {
			l.srv.admitStream(nc, descriptor(nc), ln.endpoint)
		}
	}
}

// mute frees the address of a TCP listener.
func (a *acceptor) mute() error {
	a.muted = true
	return a.nl.Close()
}

// unmute listens on the address again.
func (a *acceptor) unmute(int) error {
	if !a.muted {
		return nil
	}
	addr, network := a.nl.Addr().(*net.TCPAddr), "tcp6"
	if addr.IP.To4() != nil {
		network = "tcp4"
	}
	nl, err := net.ListenTCP(network, addr)
	if err != nil {
		return err
	}
	a.nl, a.muted = nl, false
	a.start()
	return nil
}

func (l *Loop) unserve(ln *listener) { ln.close() }

func systemClock() (nowMs, mono int64) {
	return time.Now().UnixMilli(), monoclock.Now()
}

// setAside and takeUp have nothing to do: there are no events in a batch.
func (p *poller) setAside() {}
func (p *poller) takeUp()   {}
