package fdwait

import (
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Alarm is a timer that can be set and postponed without waking a thread, which Go's timers cannot. It rings on time only while a thread
// waits in Go's poller; see ReplacePoller. All fields are immutable.
type Alarm struct {
	fd   int
	file *os.File // owns fd
}

// NewAlarm returns an Alarm that is off.
func NewAlarm() (*Alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	return &Alarm{fd: fd, file: os.NewFile(uintptr(fd), "alarm")}, nil
}

// Set replaces the time of the alarm, and 0 turns it off. REQUIRES: Close has not been called.
func (a *Alarm) Set(in time.Duration) {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(in))}
	_, _, _ = unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, uintptr(a.fd), 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0) //nolint:gosec // a raw call does not wake the runtime's monitor thread
}

// Wait returns true when the alarm rings, and false after Close.
func (a *Alarm) Wait() bool {
	var count [8]byte
	_, err := a.file.Read(count[:])
	return err == nil
}

// Close ends a running Wait.
func (a *Alarm) Close() { _ = a.file.Close() }
