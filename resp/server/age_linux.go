package server

import (
	"time"

	"golang.org/x/sys/unix"
)

// inputAge returns how long ago the kernel last received data on a TCP socket, or 0 for another kind of socket.
func inputAge(fd int) time.Duration {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return time.Duration(info.Last_data_recv) * time.Millisecond
}
