package endpoint

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/sextantdb/sextant/cluster/membership/peers"
)

// The heartbeat of a link is TCP keepalive. A request could not serve as one, because it would wait behind a blocked command.

// heartbeatProbes is the number of unanswered probes after which the kernel closes an idle link.
const heartbeatProbes = 2

// heartbeatInterval is in whole seconds, within the kernel's limits.
func heartbeatInterval(nodeTimeout time.Duration) time.Duration {
	return max(nodeTimeout/(heartbeatProbes+1), time.Second).Truncate(time.Second)
}

// startHeartbeat makes the kernel close a link whose peer has been silent for the node timeout. It ignores sockets other than TCP.
func startHeartbeat(fd int, nodeTimeout time.Duration) {
	seconds := int(heartbeatInterval(nodeTimeout).Seconds())
	unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1)
	unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, seconds)
	unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, seconds)
	unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, heartbeatProbes)
}

// peerIsSilent applies the same limit while data is waiting, when the kernel sends no keepalive. TCP_USER_TIMEOUT would also close the
// link to a live node that has stopped reading, as during a long script.
func peerIsSilent(fd int, nodeTimeout time.Duration) bool {
	return peers.Silence(fd) > (heartbeatProbes+1)*heartbeatInterval(nodeTimeout)
}
