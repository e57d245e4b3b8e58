//go:build !portable

package server

import (
	"os"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// watchdogStep is the resolution of a watchdog.
const watchdogStep = 5 * time.Millisecond

// watchdog runs a check every watchdogStep once it has not been fed for separateAfter. It wakes no thread while it is fed.
// It blocks on a kernel timer, because the stuck goroutine may occupy the thread that served Go's timers and poller.
type watchdog struct {
	fd      int           // immutable
	feedAt  time.Duration // the uptime from which feed sets the timer again; owned by the watched goroutine
	stopped atomic.Bool
	running sync.WaitGroup
}

// startWatchdog returns a disarmed watchdog. It does not call check again after check has returned true.
func startWatchdog(check func() bool) (*watchdog, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	w := &watchdog{fd: fd}
	w.running.Go(func() {
		var expirations [8]byte
		for !w.stopped.Load() && !check() {
			_, _ = unix.Read(fd, expirations[:]) // an interrupted read only checks early
		}
	})
	return w, nil
}

func (w *watchdog) feed(now time.Duration) {
	if now >= w.feedAt {
		w.feedAt = now + watchdogStep
		w.set(separateAfter)
	}
}

func (w *watchdog) disarm() {
	w.feedAt = 0
	w.set(0)
}

func (w *watchdog) stop() {
	w.stopped.Store(true)
	w.set(time.Nanosecond)
	w.running.Wait()
	unix.Close(w.fd)
}

// set uses a raw system call, which does not wake the runtime's monitor thread.
func (w *watchdog) set(after time.Duration) {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(after)), Interval: unix.NsecToTimespec(int64(watchdogStep))}
	if _, _, errno := unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, uintptr(w.fd), 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0); errno != 0 {
		panic("server: timerfd_settime: " + errno.Error())
	}
}
