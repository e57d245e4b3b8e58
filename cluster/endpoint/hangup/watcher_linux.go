package hangup

import (
	"os"

	"golang.org/x/sys/unix"
)

// watcher is an epoll descriptor that reports only the end of a socket's input. It waits in Go's poller. Immutable.
type watcher struct {
	fd   int
	file *os.File // owns fd
	done chan struct{}
}

// startWatcher returns nil if the process is out of descriptors.
func startWatcher(hungUp func(fd int)) *watcher {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil
	}
	_ = unix.SetNonblock(fd, true) // it cannot fail for an open descriptor, and neither can SyscallConn
	w := &watcher{fd: fd, file: os.NewFile(uintptr(fd), "hangups"), done: make(chan struct{})}
	raw, _ := w.file.SyscallConn()
	go func() {
		defer close(w.done)
		_ = raw.Read(func(uintptr) bool { // it returns after close
			w.report(hungUp)
			return false
		})
	}()
	return w
}

func (w *watcher) report(hungUp func(fd int)) {
	var events [64]unix.EpollEvent
	for {
		n, err := unix.EpollWait(w.fd, events[:], 0) // without a wait, no signal interrupts it
		if err != nil || n == 0 {
			return
		}
		for _, event := range events[:n] {
			hungUp(int(event.Fd))
		}
	}
}

func (w *watcher) add(fd int) bool {
	return unix.EpollCtl(w.fd, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLRDHUP | unix.EPOLLONESHOT, Fd: int32(fd)}) == nil
}

func (w *watcher) close() {
	_ = w.file.Close()
	<-w.done
}
