//go:build !portable

package server

import (
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/sextantdb/sextant/store/fdwait"
)

// epoll is an epoll descriptor and the way to wait for it.
//
// A loop with nothing to do sleeps in one of two ways. If Options.Brisk allows it, and while its sleeps are short on average, it waits
// inside epoll_wait, keeping its thread and its processor of Go's scheduler: what comes is served on the spot, with a warm
// cache. Otherwise it parks like any goroutine that waits for a socket.
type epoll struct {
	// Immutable after open.
	epfd  int
	gate  *fdwait.Gate
	again func(uintptr) bool // polls once more; made once, so that parking allocates nothing

	// Owned by the goroutine that waits.
	brief  bool // the last wait was brief
	events [pollEvents]unix.EpollEvent
	n      int
	pacer  fdwait.Pacer
}

func (p *epoll) open(brisk bool) (err error) {
	p.pacer.Allowed = brisk
	p.again = func(uintptr) bool {
		p.poll(0)
		return p.n > 0
	}
	if p.epfd, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return os.NewSyscallError("epoll_create1", err)
	}
	if p.gate, err = fdwait.NewGate(p.epfd); err != nil {
		unix.Close(p.epfd)
	}
	return err
}

func (p *epoll) close() {
	p.gate.Close()
	unix.Close(p.epfd)
}

// After a wait shorter than briefWait the loop looks once more before it waits: clients pay for waking it.
const briefWait = 20 * time.Microsecond

// wait polls, and if nothing is there and block is true sleeps until something is. It may return without an event.
func (p *epoll) wait(block bool) {
	if !block || !p.keepsThread() || p.brief {
		p.poll(0)
		if p.n > 0 || !block {
			return
		}
	}
	p.brief = p.pacer.Wait(func() { p.poll(int(fdwait.ThreadWait / time.Millisecond)) }, p.park) < briefWait
}

// keepsThread reports whether the next blocking wait is inside epoll_wait.
func (p *epoll) keepsThread() bool { return p.pacer.KeepsThread() }

// waitsLong reports whether the loop usually waits for longer than it takes to send a few replies.
func (p *epoll) waitsLong() bool { return p.pacer.Average() > 5*briefWait }

// park waits for an event in Go's poller.
func (p *epoll) park() {
	p.gate.Show(unix.EPOLLIN)
	// Until polls before it parks, in the order that misses no event.
	if err := p.gate.Until(p.again); err != nil {
		panic("server: epoll descriptor lost: " + err.Error())
	}
	p.gate.Show(0)
}

// poll takes what there is, or waits for it up to ms milliseconds, with the thread. A signal, by which the runtime stops
// a goroutine, ends the wait.
func (p *epoll) poll(ms int) {
	n, _, errno := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(p.epfd), uintptr(unsafe.Pointer(&p.events[0])),
		pollEvents, uintptr(ms), 0, 0)
	if errno != 0 {
		if errno != unix.EINTR {
			panic("server: epoll_wait: " + errno.Error())
		}
		n = 0
	}
	p.n = int(n)
}
