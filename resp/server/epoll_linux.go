//go:build !portable

package server

import (
	"os"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// epoll is an epoll descriptor and the way to wait for it.
//
// A loop with nothing to do sleeps in one of two ways. If Options.Brisk allows it, and while its sleeps are short on average, it waits
// inside epoll_wait, keeping its thread and its processor of Go's scheduler: what comes is served on the spot, with a warm
// cache. Otherwise it parks like any goroutine that waits for a socket: another epoll descriptor, which Go's poller
// knows, watches this one meanwhile. It watches only then, for every event would wake a thread that waits in Go's poller.
type epoll struct {
	// Immutable after open.
	epfd    int
	brisk   bool     // Options.Brisk
	outer   *os.File // owns outerfd, the epoll descriptor that Go's poller knows
	outerfd int
	raw     syscall.RawConn    // of outer
	again   func(uintptr) bool // polls once more; made once, so that parking allocates nothing

	// Owned by the goroutine that waits.
	brief       bool // the last wait was brief
	events      [pollEvents]unix.EpollEvent
	n           int
	averageWait time.Duration // exponential moving average
	sliceBegan  time.Time     // see renewSlice
}

func (p *epoll) open(brisk bool) (err error) {
	p.brisk = brisk
	p.again = func(uintptr) bool {
		p.poll(0)
		return p.n > 0
	}
	if p.epfd, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return os.NewSyscallError("epoll_create1", err)
	}
	if p.outerfd, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		unix.Close(p.epfd)
		return os.NewSyscallError("epoll_create1", err)
	}
	if err = unix.SetNonblock(p.outerfd, true); err == nil { // else NewFile would not tell Go's poller
		p.outer = os.NewFile(uintptr(p.outerfd), "epoll")
		p.raw, err = p.outer.SyscallConn()
	}
	if err == nil {
		err = unix.EpollCtl(p.outerfd, unix.EPOLL_CTL_ADD, p.epfd, &unix.EpollEvent{})
	}
	if err != nil {
		p.close()
	}
	return err
}

func (p *epoll) close() {
	if p.outer != nil {
		p.outer.Close()
	} else {
		unix.Close(p.outerfd)
	}
	unix.Close(p.epfd)
}

// Bounds of how a loop sleeps.
const (
	// briskWaitMs bounds one wait with its thread. A timeout that ends before the next scheduler tick
	// makes the kernel reprogram the hardware timer for every wait, which is expensive in a virtual machine.
	briskWaitMs = 10
	// briskBelow is the average wait below which keeping the thread is cheaper than parking. A parked process also stops the
	// runtime's monitor thread, which the next file write wakes for several more context switches.
	briskBelow = briskWaitMs * time.Millisecond / 2
	briefWait  = 20 * time.Microsecond // after one that was shorter the loop looks once more before it waits: clients pay for waking it
)

// wait polls, and if nothing is there and block is true sleeps until something is. It may return without an event.
func (p *epoll) wait(block bool) {
	brisk := block && p.keepsThread()
	if !brisk || p.brief {
		p.poll(0)
		if p.n > 0 || !block {
			return
		}
	}
	began := time.Now()
	if brisk {
		p.renewSlice(began)
		p.poll(briskWaitMs)
	} else {
		p.park()
	}
	waited := time.Since(began)
	p.brief = waited < briefWait
	p.averageWait += (min(waited, briskWaitMs*time.Millisecond) - p.averageWait) / 8
	if !brisk && p.keepsThread() {
		// The loop may have resumed on the thread that was waiting in Go's poller, and the runtime does not replace that
		// thread. Yielding starts another, which serves timers, parked loops and the sockets of other goroutines.
		runtime.Gosched()
	}
}

// sliceRenewal is well below the 10 ms after which the runtime preempts a goroutine.
const sliceRenewal = 3 * time.Millisecond

// renewSlice starts a new scheduler time slice. The runtime counts a raw wait as running time, so it would otherwise preempt
// a mostly idle loop 50 times a second, each time with a signal and a change of threads.
func (p *epoll) renewSlice(now time.Time) {
	if now.Sub(p.sliceBegan) >= sliceRenewal {
		p.sliceBegan = now
		goyield()
	}
}

// goyield is runtime.Gosched without waking another thread. The runtime keeps it available; see go.dev/issue/67401.
//
//go:linkname goyield runtime.goyield
func goyield()

// keepsThread reports whether the next blocking wait is inside epoll_wait.
func (p *epoll) keepsThread() bool { return p.brisk && p.averageWait < briskBelow }

// waitsLong reports whether the loop usually waits for longer than it takes to send a few replies.
func (p *epoll) waitsLong() bool { return p.averageWait > 5*briefWait }

// park waits for an event in Go's poller.
func (p *epoll) park() {
	p.show(unix.EPOLLIN)
	// Read polls before it parks, in the order that misses no event.
	if err := p.raw.Read(p.again); err != nil {
		panic("server: epoll descriptor lost: " + err.Error())
	}
	p.show(0)
}

// show has the outer descriptor report these events of ours.
func (p *epoll) show(events uint32) {
	ev := unix.EpollEvent{Events: events}
	_, _, errno := unix.RawSyscall6(unix.SYS_EPOLL_CTL, uintptr(p.outerfd), unix.EPOLL_CTL_MOD, uintptr(p.epfd), uintptr(unsafe.Pointer(&ev)), 0, 0)
	if errno != 0 {
		panic("server: epoll_ctl: " + errno.Error())
	}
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
