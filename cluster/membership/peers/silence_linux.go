package peers

import (
	"time"

	"golang.org/x/sys/unix"
)

// Silence returns for how long the peer's kernel has not answered on a TCP socket. It is 0 until two retransmissions or probes have been
// sent in vain, so a process that is only slow, or has stopped reading, is never silent.
func Silence(fd int) time.Duration {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || max(info.Retransmits, info.Probes) < 2 {
		return 0
	}
	return time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
}
