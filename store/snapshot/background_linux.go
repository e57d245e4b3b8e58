package snapshot

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// niceIncrement halves the weight of a thread, so the two threads of a snapshot together count as one event loop. A much lower
// priority would stop a snapshot on an overloaded machine, and all who wait for a stripe that it holds.
const niceIncrement = 3

// yield gives the calling goroutine a thread of its own with a lower scheduling priority. The thread ends with the goroutine.
func yield() {
	runtime.LockOSThread()
	if priority, err := unix.Getpriority(unix.PRIO_PROCESS, unix.Gettid()); err == nil {
		nice := 20 - priority                                                      // as the system call encodes it
		_ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), nice+niceIncrement) // without it the work is only less considerate
	}
}

// giveWay lets whoever waits for this processor have it.
func giveWay() { _, _, _ = unix.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0) }
